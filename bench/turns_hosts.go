package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// The measurements of turns that are about many hosts, and about hosts that run redsync.

// These constants describe an overloaded name. Several calls give up in each round trip, and each of manyHosts has only a
// few of the waiting calls. The long round trip achieves that at a rate that two cores can serve.
const (
	fewHosts       = 3
	manyHosts      = 50
	backlogTrip    = 40 * time.Millisecond
	backlogMeanGap = 6 * time.Millisecond
	backlogLimit   = time.Second
)

// redsyncHold is how long a redsync host holds the name for which another host waits.
const redsyncHold = 20 * time.Millisecond

// limitedByWait and limitedByDeadline are the two ways in which a caller gives up after backlogLimit.
func limitedByWait(l *redlock.Locker) take     { return by(l.Lock, redlock.Wait(backlogLimit)) }
func limitedByDeadline(l *redlock.Locker) take { return withBacklogDeadline(by(l.Lock)) }

func withBacklogDeadline(lock take) take {
	return func(ctx context.Context, name string) (unlocker, error) {
		ctx, cancel := context.WithTimeout(ctx, backlogLimit)
		defer cancel()
		return lock(ctx, name)
	}
}

// manyHostsAgainstFew compares the rates of an overloaded name when the same load comes from many Lockers and from few.
// It adds the rate of as many redsync hosts. Those always have deadlines, since redsync has no other time limit.
func manyHostsAgainstFew(limited func(*redlock.Locker) take) func(time.Duration) numbers {
	return func(each time.Duration) numbers {
		window := 5 * each // A grant takes a long round trip, so a shorter window would count too few.
		serveLockers := func(b testbed) numbers {
			var hosts []take
			for _, l := range b.lockers[1:] {
				hosts = append(hosts, limited(l))
			}
			return serveRandomBacklog(by(b.lockers[0].Lock), hosts, window)
		}
		// The extra Locker is the first holder.
		few := distantLockers(1 + fewHosts).run(serveLockers)
		n := distantLockers(1 + manyHosts).run(func(b testbed) numbers { return against(serveLockers(b), few) })
		rival := distantLockers(1).run(func(b testbed) numbers { return b.serveRedsyncHosts(window) })
		n["redsync"] = rival.get("rate")
		return n
	}
}

func distantLockers(count int) layout { return slices.Repeat(layout{backlogTrip}, count) }

// serveRedsyncHosts is serveRandomBacklog for manyHosts that run redsync.
func (b testbed) serveRedsyncHosts(window time.Duration) numbers {
	addrs, closeProxies := delayedAddrs(b.fleet, backlogTrip)
	defer closeProxies()
	var hosts []take
	var connecting sync.WaitGroup
	for range 1 + manyHosts {
		host := defaultRedsync(addrs)
		defer host.close()
		hosts = append(hosts, withBacklogDeadline(host.lock))
		connecting.Go(func() { _ = host.pair(context.Background()) }) // It only opens the connections, so it may fail.
	}
	connecting.Wait()
	return serveRandomBacklog(hosts[0], hosts[1:], window)
}

// serveRandomBacklog starts calls on random hosts as a Poisson process. A first holder keeps the name until the oldest
// calls have reached their limit, and the window begins with its release. No error of a call counts as a failure.
func serveRandomBacklog(firstHolder take, hosts []take, window time.Duration) numbers {
	const heldFor = backlogLimit + backlogLimit/3
	release := must(firstHolder(context.Background(), nameA))
	m, ctx := newMeter(1, heldFor, window)
	var calls sync.WaitGroup
	calls.Go(func() {
		time.Sleep(heldFor)
		if release(context.Background()) != nil {
			m.failed.Add(1)
		}
	})
	for next := time.Now(); ctx.Err() == nil; time.Sleep(time.Until(next)) {
		lock := hosts[rand.N(len(hosts))]
		calls.Go(func() {
			if unlock, err := lock(ctx, nameA); err == nil {
				m.hold(func() { use(holdTime) }, unlock)
			}
		})
		next = next.Add(time.Duration(rand.ExpFloat64() * float64(backlogMeanGap)))
	}
	calls.Wait()
	return m.numbers()
}

// behindRedsync measures the longest wait for a name that a redsync host holds briefly, and whose release sends no
// message. A Locker with these options and a second redsync host take turns as the waiter.
func behindRedsync(opts ...redlock.Option) func(time.Duration) numbers {
	return func(each time.Duration) numbers {
		return nearLockers(1).run(func(b testbed) numbers {
			addrs, closeProxies := delayedAddrs(b.fleet, shortTrip)
			defer closeProxies()
			holder := defaultRedsync(addrs)
			defer holder.close()
			other := defaultRedsync(addrs)
			defer other.close()
			check(other.pair(context.Background())) // The Locker does not have to connect during its wait either.

			m := &meter{room: 1} // It counts only failures, and a holder too many.
			var longest, longestOfRedsync time.Duration
			for began := time.Now(); time.Since(began) < 3*each; {
				longest = max(longest, waitBehind(m, holder.lock, by(b.lockers[0].Lock)))
				longestOfRedsync = max(longestOfRedsync, waitBehind(m, holder.lock, other.lock))
			}
			return numbers{
				"longest":  ms(longest),
				"redsync":  ms(longestOfRedsync),
				"failed":   float64(m.failed.Load()),
				surplusKey: float64(m.surplus.Load()),
			}
		}, opts...)
	}
}

// waitBehind returns how long a waiter needs for a new name that a holder has just taken for redsyncHold.
func waitBehind(m *meter, holder, waiter take) time.Duration {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	name := freshName()
	release := must(holder(ctx, name))
	var holding sync.WaitGroup
	defer holding.Wait()
	holding.Go(func() { m.hold(func() { time.Sleep(redsyncHold) }, release) })

	began := time.Now()
	unlock, err := waiter(ctx, name)
	waited := time.Since(began)
	if err != nil {
		m.failed.Add(1)
		return waited
	}
	m.hold(func() {}, unlock)
	return waited
}

// defaultRedsync is a host with clients of its own, and with the default options of redsync and go-redis.
func defaultRedsync(addrs []string) subject {
	var clients []redis.UniversalClient
	for _, addr := range addrs {
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr}))
	}
	return redsyncOn(clients)
}
