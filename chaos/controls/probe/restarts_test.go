package probe

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// restarts is about nodes that have forgotten: when their quarantine begins, how long it is, and that it ends.
var restarts = schedules{
	"no restart guard": func(w *world) {
		w.Guard = !w.on
		a, b := w.two()
		a.onThree(lease)
		w.restart(3)
		b.Try(plain)
	},
	// b has 4 and 5 already, and its request to 3 is on the way when 4 is flushed. a extends: on 3 it cannot,
	// on 4 its value is missing. Then its key on 3 runs out, and b arrives there.
	"unguarded repair": func(w *world) {
		a, b := w.two()
		first := a.onThree(workload.How{Lease: 4 * timeout})
		a.cut(3)
		time.Sleep(4*timeout - timeout*9/10)
		b.to(func(l *link) { l.there = timeout * 19 / 20 }, 3)
		time.AfterFunc(timeout/20, func() {
			w.flush(4)
			for range 2 { // the first repairs, the second counts
				ctx, stop := context.WithTimeout(w.Ctx, timeout/10)
				_ = first.Held.(*redlock.Lock).Extend(ctx)
				stop()
			}
		})
		b.Within(ttl).Gets(plain)
	},
	// b is a service that calls Bootstrap at every start.
	"naive Bootstrap": func(w *world) {
		a, b := w.two()
		a.onThree(lease)
		w.flush(3)
		_ = b.locker.Bootstrap(w.Ctx) // refused
		b.Try(plain)
	},
	"TTL beyond MaxTTL": func(w *world) {
		w.MaxTTL = 4 * ttl
		a := w.client()
		a.cut(4, 5)
		a.Try(workload.How{Lease: 4 * ttl})
		w.flush(3)
		w.MaxTTL = ttl
		w.client().Within(2 * ttl).Gets(plain)
	},
	"MaxTTL not learnt": func(w *world) {
		w.MinQuarantine, w.Fencing = short, false
		w.client().onThree(lease)
		w.flush(3)
		w.newcomer()
	},
	"no least quarantine": func(w *world) {
		w.client().onThree(lease)
		w.flush(every...)
		w.newcomer()
	},
	"longer locks forgotten": func(w *world) {
		w.MinQuarantine = short
		a := w.client()
		a.onThree(lease)
		_, err := a.locker.SetMaxTTL(w.Ctx, short)
		w.Check(err)
		w.flush(3)
		w.newcomer()
	},
	"longer locks forgotten by clients": func(w *world) {
		w.MinQuarantine = short
		a, b := w.two()
		a.onThree(lease)
		_, err := a.locker.SetMaxTTL(w.Ctx, short)
		w.Check(err)
		time.Sleep(ttl/8 + timeout) // All clients hear of the new MaxTTL.
		w.flush(every...)
		b.Within(2 * ttl).Gets(workload.How{Lease: short})
	},
	"renewal beside a double": besideDouble,
	"least quarantine only":   oldSnapshots,
	"settings forgotten":      oldSnapshots,
	"clock set forward": func(w *world) {
		a, b := w.two()
		a.onThree(lease)
		w.flush(3)
		b.Fails(plain) // and sees it
		w.epoch(admitted, -time.Hour.Milliseconds(), 3)
		b.Within(ttl / 2).Try(plain)
	},
	"clock set back": func(w *world) {
		a := w.client()
		w.flush(every...)
		a.Fails(plain) // the quarantines begin
		w.epoch(admitted, time.Minute.Milliseconds(), every...)
		a.Needs(plain, 2*w.Bound())
	},
	// Only clients come that make one try, as from cron: ten in a TTL.
	"quarantine without end": func(w *world) {
		w.flush(every...)
		_, err := w.visit()
		w.Given(err != nil, "nodes that forgot do not vote")
		time.Sleep(ttl)
		w.Actor(taker(func(ctx context.Context) (*redlock.Lock, error) {
			for ; ; time.Sleep(ttl / 10) {
				if k, err := w.visit(); err == nil || ctx.Err() != nil {
					return k, err
				}
			}
		})).Needs(plain, w.Bound())
	},
	"restart unseen": func(w *world) {
		w.claims.Progress = true
		a := w.client()
		a.Gets(plain).Unlock()
		w.restart(every...)
		time.Sleep(2 * ttl) // in which nobody wants anything
		a.Within(2 * ttl).Gets(plain)
	},
	// All nodes are copied at the same time, which gives their data another master_replid.
	"backup for a restart": func(w *world) {
		w.claims.Progress = true
		a := w.client()
		a.Gets(plain).Unlock()
		for _, n := range every {
			w.Check((&procs.Nodes{Fleet: w.fleet}).Begin(w.Ctx, fault.Fault{Kind: fault.Backup}, n))
		}
		a.Within(2 * ttl).Gets(plain)
	},
}

// short is the TTL of a newcomer.
const short = ttl / 4

// newcomer starts a client that knows nothing of the fleet, and has it wait for most of a lease.
func (w *world) newcomer() {
	w.MaxTTL = short
	w.client().Within(ttl * 3 / 4).Try(plain)
}

// oldSnapshots has all nodes come back with a snapshot from before the lock.
func oldSnapshots(w *world) {
	w.MinQuarantine = short
	w.client().onThree(lease)
	w.epoch(identity, 0, every...)
	for _, n := range every {
		w.Check(w.db(n).Del(w.Ctx, name).Err())
	}
	w.newcomer()
}

// visit is a client that lives for one try, unless it gets the lock.
func (w *world) visit() (*redlock.Lock, error) {
	l, err := redlock.New(w.fleet.Clients(), redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(timeout))
	w.Check(err)
	w.Defer(func() { _ = l.Close() })
	k, err := l.TryLock(w.Ctx, name)
	if err != nil {
		_ = l.Close()
	}
	return k, err
}
