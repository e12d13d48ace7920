package main

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/load"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// roundTrip is what the network of a testbed adds to each request.
const roundTrip = 6 * time.Millisecond

// layout has the round trip of each of four Lockers. With 0 there is no proxy.
type layout [4]time.Duration

var (
	loopback   = layout{}
	apart      = layout{roundTrip, roundTrip, roundTrip, roundTrip}
	oneDistant = layout{2 * roundTrip, roundTrip, roundTrip, roundTrip}
)

// testbed is three servers and four Lockers. Each measurement has its own, so that it
// meets no queue and no opinion of a node that an earlier one has left.
type testbed struct {
	fleet   *redlocktest.Fleet
	lockers []*redlock.Locker
}

// locker spreads callers over the Lockers.
func (b testbed) locker(caller int) *redlock.Locker { return b.lockers[caller%len(b.lockers)] }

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
	if l == loopback {
		return measure(b)
	}
	var n numbers
	trips := pingDuring(b.fleet.Node(0).Addr(), func() { n = measure(b) })
	maps.Copy(n, numbers{"trip_p50": trips["p50"], "trip_p99": trips["p99"]})
	return n
}

// pingDuring returns the times of PINGs through a delay of one round trip, while f runs.
func pingDuring(addr string, f func()) numbers {
	proxy := delayed(addr, roundTrip)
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
