package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// roundTrip is the latency that most layouts add to each request.
	roundTrip = 6 * time.Millisecond
	// shortTrip is the latency that nearLockers adds.
	shortTrip = 2 * time.Millisecond
)

// layout lists the round-trip time from each Locker to the nodes. A Locker with 0 connects without a proxy.
type layout []time.Duration

var (
	loopback    = layout{0, 0, 0, 0}
	equidistant = layout{roundTrip, roundTrip, roundTrip, roundTrip}
	oneDistant  = layout{2 * roundTrip, roundTrip, roundTrip, roundTrip}
)

func nearLockers(count int) layout { return slices.Repeat(layout{shortTrip}, count) }

// testbed consists of three servers and several Lockers. Each measurement gets a new testbed, so that it inherits no
// wait queues or node health state from an earlier one.
type testbed struct {
	fleet   *redlocktest.Fleet
	lockers []*redlock.Locker
}

// locker spreads callers over the Lockers.
func (b testbed) locker(caller int) *redlock.Locker { return b.lockers[caller%len(b.lockers)] }

// queueOnce warms up each Locker by making it join a wait queue. A Locker's first wait can be served out of order,
// because the Locker must first subscribe and read the nodes' clocks.
func (b testbed) queueOnce() {
	failed := runConcurrently(len(b.lockers), drainTimeout, func(ctx context.Context, i int) error {
		lock, err := b.lockers[i].Lock(ctx, uniqueName(), redlock.Fair())
		if err != nil {
			return err
		}
		return lock.Unlock(ctx)
	})
	if failed > 0 {
		abortOnError(errors.New("failed to acquire and release a free lock during warmup"))
	}
}

// run calls measure on a new testbed. If the layout adds latency, the result includes the PING latency observed during
// the measurement.
func (l layout) run(measure func(testbed) numbers, opts ...redlock.Option) numbers {
	b := testbed{fleet: startFleet(3), lockers: make([]*redlock.Locker, len(l))}
	defer b.fleet.Close()
	bootstrapAMinuteAgo(b.fleet, opts)
	errs := make([]error, len(l))
	var opening sync.WaitGroup
	for i, trip := range l {
		urls := b.fleet.URLs()
		if trip > 0 {
			for j, n := range b.fleet.Nodes() {
				proxy := startDelayProxy(n.Addr(), trip)
				defer proxy.Close()
				urls[j] = "redis://" + proxy.Addr().String()
			}
		}
		opening.Go(func() { b.lockers[i], errs[i] = redlock.Open(urls, opts...) })
	}
	opening.Wait()
	for _, locker := range b.lockers {
		if locker != nil {
			defer locker.Close()
		}
	}
	abortOnError(errors.Join(errs...))
	shortest := slices.Min(l)
	if shortest == 0 {
		return measure(b)
	}
	var n numbers
	trips := pingDuring(b.fleet.Node(0).Addr(), shortest, func() { n = measure(b) })
	maps.Copy(n, numbers{"trip_p50": trips.get("p50"), "trip_p99": trips.get("p99")})
	return n
}

// pingDuring returns the latency quantiles of PINGs sent through a delay proxy while f runs.
func pingDuring(addr string, trip time.Duration, f func()) numbers {
	proxy := startDelayProxy(addr, trip)
	defer proxy.Close()
	client := redis.NewClient(&redis.Options{Addr: proxy.Addr().String()})
	defer client.Close()
	abortOnError(client.Ping(context.Background()).Err()) // The first one also connects.
	var trips load.Sample
	sampleDuring(roundTrip, func() {
		began := time.Now()
		if client.Ping(context.Background()).Err() == nil {
			trips.Took = append(trips.Took, time.Since(began))
		}
	}, f)
	return quantiles(trips)
}
