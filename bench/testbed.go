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
	// roundTrip is what the network of most testbeds adds to each request.
	roundTrip = 6 * time.Millisecond
	// shortTrip is what it adds for nearLockers.
	shortTrip = 2 * time.Millisecond
)

// layout has the round trip of each Locker. With 0 there is no proxy.
type layout []time.Duration

var (
	loopback   = layout{0, 0, 0, 0}
	apart      = layout{roundTrip, roundTrip, roundTrip, roundTrip}
	oneDistant = layout{2 * roundTrip, roundTrip, roundTrip, roundTrip}
)

func nearLockers(count int) layout { return slices.Repeat(layout{shortTrip}, count) }

// testbed is three servers and some Lockers. Each measurement has its own, so that it
// meets no queue and no opinion of a node that an earlier one has left.
type testbed struct {
	fleet   *redlocktest.Fleet
	lockers []*redlock.Locker
}

// locker spreads callers over the Lockers.
func (b testbed) locker(caller int) *redlock.Locker { return b.lockers[caller%len(b.lockers)] }

// queueOnce has each Locker join a queue. A Locker's first wait is out of order, because it subscribes and reads the clocks.
func (b testbed) queueOnce() {
	failed := atOnce(len(b.lockers), patience, func(ctx context.Context, i int) error {
		k, err := b.lockers[i].Lock(ctx, freshName(), redlock.Fair())
		if err != nil {
			return err
		}
		return k.Unlock(ctx)
	})
	if failed > 0 {
		check(errors.New("failed to acquire and release a free lock during warmup"))
	}
}

// run measures on a new testbed. Unless that is on loopback, it adds the round trip that a PING had meanwhile.
func (l layout) run(measure func(testbed) numbers, opts ...redlock.Option) numbers {
	b := testbed{fleet: start(3), lockers: make([]*redlock.Locker, len(l))}
	defer b.fleet.Close()
	bootstrapAMinuteAgo(b.fleet, opts)
	errs := make([]error, len(l))
	var opening sync.WaitGroup
	for i, trip := range l {
		urls := b.fleet.URLs()
		if trip > 0 {
			for j, n := range b.fleet.Nodes() {
				proxy := delayed(n.Addr(), trip)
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
	check(errors.Join(errs...))
	shortest := slices.Min(l)
	if shortest == 0 {
		return measure(b)
	}
	var n numbers
	trips := pingDuring(b.fleet.Node(0).Addr(), shortest, func() { n = measure(b) })
	maps.Copy(n, numbers{"trip_p50": trips.get("p50"), "trip_p99": trips.get("p99")})
	return n
}

// pingDuring returns the times of PINGs through a delay of one round trip, while f runs.
func pingDuring(addr string, trip time.Duration, f func()) numbers {
	proxy := delayed(addr, trip)
	defer proxy.Close()
	client := redis.NewClient(&redis.Options{Addr: proxy.Addr().String()})
	defer client.Close()
	check(client.Ping(context.Background()).Err()) // The first one also connects.
	var trips load.Sample
	during(roundTrip, func() {
		began := time.Now()
		if client.Ping(context.Background()).Err() == nil {
			trips.Took = append(trips.Took, time.Since(began))
		}
	}, f)
	return times(trips)
}
