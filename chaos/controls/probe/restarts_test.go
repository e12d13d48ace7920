package probe

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// restarts are the schedules about nodes that have lost their data: when their quarantine begins, how long it
// lasts, and that it ends.
var restarts = schedules{
	"no restart guard": func(w *world) {
		w.Guard = !w.controlActive
		a, b := w.two()
		a.onThree(lease)
		w.restart(3)
		b.Try(plain)
	},
	// Client b has nodes 4 and 5, and its request to node 3 is in transit when node 4 is flushed. Client a
	// extends its lock: node 3 is out of reach, and node 4 lacks the value. Then the key of a expires on node
	// 3, and the request of b arrives there.
	"unguarded repair": func(w *world) {
		a, b := w.two()
		first := a.onThree(workload.How{Lease: 4 * timeout})
		a.cut(3)
		time.Sleep(4*timeout - timeout*9/10)
		b.configure(func(l *link) { l.requestDelay = timeout * 19 / 20 }, 3)
		time.AfterFunc(timeout/20, func() {
			w.flush(4)
			for range 2 { // The first extension repairs node 4, and the second counts its vote.
				ctx, stop := context.WithTimeout(w.Ctx, timeout/10)
				_ = first.Held.(*redlock.Lock).Extend(ctx)
				stop()
			}
		})
		b.Within(ttl).Gets(plain)
	},
	// Client b is a service that calls Bootstrap at every start.
	"naive Bootstrap": func(w *world) {
		a, b := w.two()
		a.onThree(lease)
		w.flush(3)
		_ = b.locker.Bootstrap(w.Ctx) // The unchanged library refuses this call.
		b.Try(plain)
	},
	"MaxTTL not learnt": func(w *world) {
		w.MinQuarantine, w.Fencing = short, false
		w.client().onThree(lease)
		w.flush(3)
		w.newcomer()
	},
	"no least quarantine": func(w *world) {
		w.client().onThree(lease)
		w.flush(allNodes...)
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
		time.Sleep(ttl/8 + timeout) // All clients learn the new MaxTTL.
		w.flush(allNodes...)
		b.Within(2 * ttl).Gets(workload.How{Lease: short})
	},
	"renewal beside a double": twoMasters,
	"least quarantine only":   oldSnapshots,
	"settings forgotten":      oldSnapshots,
	"clock set forward": func(w *world) {
		a, b := w.two()
		a.onThree(lease)
		w.flush(3)
		b.Fails(plain) // This attempt starts the quarantine of node 3.
		w.shiftEpoch(admitted, -time.Hour.Milliseconds(), 3)
		b.Within(ttl / 2).Try(plain)
	},
	"clock set back": func(w *world) {
		a := w.client()
		w.flush(allNodes...)
		a.Fails(plain) // This attempt starts the quarantines.
		w.shiftEpoch(admitted, time.Minute.Milliseconds(), allNodes...)
		a.Needs(plain, 2*w.Bound())
	},
	// The only clients are short-lived ones that make one attempt, like cron jobs. Ten of them start per TTL.
	"quarantine without end": func(w *world) {
		w.flush(allNodes...)
		_, err := w.tryWithNewLocker()
		w.Given(err != nil, "nodes that forgot do not vote")
		time.Sleep(ttl)
		w.Actor(lockFunc(func(ctx context.Context) (*redlock.Lock, error) {
			for ; ; time.Sleep(ttl / 10) {
				if k, err := w.tryWithNewLocker(); err == nil || ctx.Err() != nil {
					return k, err
				}
			}
		})).Needs(plain, w.Bound())
	},
	"restart unseen": func(w *world) {
		w.promises.Progress = true
		a := w.client()
		a.Gets(plain).Unlock()
		w.restart(allNodes...)
		time.Sleep(2 * ttl) // No client asks for a lock during this time.
		a.Within(2 * ttl).Gets(plain)
	},
	// A backup is taken of all nodes at once, which gives each a new master_replid.
	"backup for a restart": func(w *world) {
		w.promises.Progress = true
		a := w.client()
		a.Gets(plain).Unlock()
		for _, n := range allNodes {
			w.Check((&procs.Nodes{Fleet: w.fleet}).Begin(w.Ctx, fault.Fault{Kind: fault.Backup}, n))
		}
		a.Within(2 * ttl).Gets(plain)
	},
}

// short is the TTL of a client that is configured differently from the fleet.
const short = ttl / 4

// newcomer starts a client that knows nothing about the fleet, and has it wait for the lock for most of a TTL.
func (w *world) newcomer() {
	w.MaxTTL = short
	w.client().Within(ttl * 3 / 4).Try(plain)
}

// oldSnapshots simulates that all nodes restart from a snapshot that was taken before the lock was acquired.
func oldSnapshots(w *world) {
	w.MinQuarantine = short
	w.client().onThree(lease)
	w.shiftEpoch(identity, 0, allNodes...)
	for _, n := range allNodes {
		w.Check(w.db(n).Del(w.Ctx, name).Err())
	}
	w.newcomer()
}

// lockerWithoutLinks returns a Locker that makes its own connections to the nodes.
func (w *world) lockerWithoutLinks() *redlock.Locker {
	l, err := redlock.New(w.fleet.Clients(), redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(timeout))
	w.Check(err)
	w.Defer(func() { _ = l.Close() })
	return l
}

// tryWithNewLocker makes one attempt with a new Locker, and closes the Locker at once if the attempt fails.
func (w *world) tryWithNewLocker() (*redlock.Lock, error) {
	l := w.lockerWithoutLinks()
	k, err := l.TryLock(w.Ctx, name)
	if err != nil {
		_ = l.Close()
	}
	return k, err
}
