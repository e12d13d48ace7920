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

// This file contains the turns suite's measurements with many hosts, and with hosts that run redsync.

// These constants describe an overloaded lock. Several calls time out in each round trip, and each of manyHosts has
// only a few of the waiting calls. The long round trip achieves that at a rate that two cores can serve.
const (
	fewHosts       = 3
	manyHosts      = 50
	backlogTrip    = 40 * time.Millisecond
	backlogMeanGap = 6 * time.Millisecond
	backlogLimit   = time.Second
)

// redsyncHold is how long a redsync host holds the lock that another host is waiting for.
const redsyncHold = 20 * time.Millisecond

// limitedByWait and limitedByDeadline are the two ways in which a caller gives up after backlogLimit.
func limitedByWait(l *redlock.Locker) acquireFunc {
	return acquireWith(l.Lock, redlock.Wait(backlogLimit))
}
func limitedByDeadline(l *redlock.Locker) acquireFunc {
	return withBacklogDeadline(acquireWith(l.Lock))
}

func withBacklogDeadline(lock acquireFunc) acquireFunc {
	return func(ctx context.Context, name string) (unlocker, error) {
		ctx, cancel := context.WithTimeout(ctx, backlogLimit)
		defer cancel()
		return lock(ctx, name)
	}
}

// manyHostsAgainstFew compares the throughput of an overloaded lock when the same load comes from many Lockers and from
// few. It also measures manyHosts redsync hosts, which always use deadlines because redsync has no other time limit.
func manyHostsAgainstFew(limited func(*redlock.Locker) acquireFunc) func(time.Duration) numbers {
	return func(duration time.Duration) numbers {
		window := 5 * duration // A grant takes a long round trip, so a shorter window would count too few.
		serveLockers := func(b testbed) numbers {
			var hosts []acquireFunc
			for _, l := range b.lockers[1:] {
				hosts = append(hosts, limited(l))
			}
			return serveRandomBacklog(acquireWith(b.lockers[0].Lock), hosts, window)
		}
		// The extra Locker is the first holder.
		few := distantLockers(1 + fewHosts).run(serveLockers)
		n := distantLockers(1 + manyHosts).run(func(b testbed) numbers { return compareRates(serveLockers(b), few) })
		redsyncResult := distantLockers(1).run(func(b testbed) numbers { return b.serveRedsyncHosts(window) })
		n["redsync"] = redsyncResult.get("rate")
		return n
	}
}

func distantLockers(count int) layout { return slices.Repeat(layout{backlogTrip}, count) }

// serveRedsyncHosts is serveRandomBacklog for manyHosts that run redsync.
func (b testbed) serveRedsyncHosts(window time.Duration) numbers {
	addrs, closeProxies := startDelayProxies(b.fleet, backlogTrip)
	defer closeProxies()
	var hosts []acquireFunc
	var connecting sync.WaitGroup
	for range 1 + manyHosts {
		host := defaultRedsync(addrs)
		defer host.close()
		hosts = append(hosts, withBacklogDeadline(host.lock))
		connecting.Go(func() { _ = host.lockAndUnlock(context.Background()) }) // It only opens the connections, so it may fail.
	}
	connecting.Wait()
	return serveRandomBacklog(hosts[0], hosts[1:], window)
}

// serveRandomBacklog starts calls on random hosts as a Poisson process. firstHolder holds the lock until the oldest
// calls have timed out, and the window begins when it releases the lock. Errors from waiting calls do not count as
// failures.
func serveRandomBacklog(firstHolder acquireFunc, hosts []acquireFunc, window time.Duration) numbers {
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
				m.hold(func() { simulateWork(holdTime) }, unlock)
			}
		})
		next = next.Add(time.Duration(rand.ExpFloat64() * float64(backlogMeanGap)))
	}
	calls.Wait()
	return m.numbers()
}

// behindRedsync measures the longest wait for a lock that a redsync host holds briefly and releases without a
// notification. The waiter alternates between a Locker with the given options and a second redsync host.
func behindRedsync(opts ...redlock.Option) func(time.Duration) numbers {
	return func(duration time.Duration) numbers {
		return nearLockers(1).run(func(b testbed) numbers {
			addrs, closeProxies := startDelayProxies(b.fleet, shortTrip)
			defer closeProxies()
			holder := defaultRedsync(addrs)
			defer holder.close()
			other := defaultRedsync(addrs)
			defer other.close()
			abortOnError(other.lockAndUnlock(context.Background())) // The Locker does not have to connect during its wait either.

			m := &meter{capacity: 1} // Without a window, the meter counts only failures and violations.
			var longest, longestOfRedsync time.Duration
			for began := time.Now(); time.Since(began) < 3*duration; {
				longest = max(longest, waitBehind(m, holder.lock, acquireWith(b.lockers[0].Lock)))
				longestOfRedsync = max(longestOfRedsync, waitBehind(m, holder.lock, other.lock))
			}
			return numbers{
				"longest":     ms(longest),
				"redsync":     ms(longestOfRedsync),
				"failed":      float64(m.failed.Load()),
				violationsKey: float64(m.violations.Load()),
			}
		}, opts...)
	}
}

// waitBehind returns how long waiter takes to acquire a lock that holder has just acquired and holds for redsyncHold.
func waitBehind(m *meter, holder, waiter acquireFunc) time.Duration {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	name := uniqueName()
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

// defaultRedsync returns a host with its own clients and the default redsync and go-redis options.
func defaultRedsync(addrs []string) subject {
	var clients []redis.UniversalClient
	for _, addr := range addrs {
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr}))
	}
	return newRedsyncSubject(clients)
}
