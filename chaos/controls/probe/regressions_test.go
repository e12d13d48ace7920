package probe

import (
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
)

// regressions are the schedules that have no control. They are variants of other schedules, and minimal
// reproductions of bugs that random plans found in the library.
var regressions = schedules{
	"sleep of a reader": suspendedHolder(shared, plain),
	"sleep of a permit": suspendedHolder(permit(1), permit(1)),
	"sleep of a Lease":  suspendedHolder(lease, plain),
	"sleep of a set":    suspendedHolder(workload.How{With: []string{"other"}}, plain),
	// The machine of b is suspended before the message about its grant arrives. Meanwhile the keys expire, and
	// c takes the lock.
	"sleep in a queue": func(w *world) {
		first, b, c := w.prepareHandOver()
		b.Waits(plain)
		b.cut()
		b.mute()
		first.Unlock()
		w.suspend(2 * ttl)
		c.Gets(plain)
		b.deliverHeldBack()
		b.mend()
		time.Sleep(timeout)
	},
	// The node's clock is set back by as much as the message is late, so the hand-over seems to follow the
	// last poll.
	"a clock step hides a late message": lateMessage(7 * ttl / 10),
	// The keys that were handed over to b are deleted by force, and c takes the lock. Client b polls before
	// the messages about the hand-over arrive.
	"late message after ForceUnlock": func(w *world) {
		first, b, c := w.prepareHandOver()
		b.Waits(plain)
		b.mute()
		first.Unlock()
		time.Sleep(time.Millisecond)
		w.Check(c.locker.ForceUnlock(w.Ctx, name))
		c.Gets(plain)
		time.Sleep(ttl / 8)
		b.deliverHeldBack()
		time.Sleep(timeout)
	},
	// Client b extends its lease on nodes 3 to 5, and detaches the lock. The messages about the hand-over from
	// nodes 4 and 5 arrive when the original lease would have ended.
	"Detach after ExtendFor": func(w *world) {
		first, b, c := w.prepareHandOver()
		got := b.Waits(workload.How{Lease: ttl / 4})
		b.mute(4, 5)
		first.Unlock()
		second := got()
		b.cut(1, 2)
		w.Check(second.Held.(*redlock.Lock).ExtendFor(w.Ctx, ttl))
		_, err := freezeUntil(second).Detach()
		w.Check(err)
		time.Sleep(ttl/4 + timeout)
		b.deliverHeldBack()
		time.Sleep(timeout / 10)
		c.Within(2 * ttl).Gets(plain).Unlock()
		time.Sleep(time.Until(second.Held.Until()))
	},
	"Lock pauses while a minority votes":    backsOff(plain, name),
	"Fair pauses while a minority votes":    backsOff(fair, name),
	"RLock pauses while a minority votes":   backsOff(shared, name),
	"Acquire pauses while a minority votes": backsOff(permit(1), name+":{"+name+"}:permit:0"),
	// The lock is handed over when nodes 4 and 5 have the queue entry of b, and nodes 2 and 3 do not yet. So b
	// gets grants from two nodes, and the key is free on three. Client b must release those grants before its
	// next round.
	"a waiter is not in its own way": func(w *world) {
		first, b, _ := w.prepareHandOver()
		w.flush(1)
		b.configure(func(l *link) { l.requestDelay = timeout * 9 / 10 }, 2, 3)
		got := b.Waits(plain)
		first.Unlock()
		if free := time.Now(); got() == nil || time.Since(free) > ttl/2 {
			w.t.Errorf("a free name was had after %v", time.Since(free))
		}
	},
	// Node 1 is in quarantine and takes no part in the hand-over, so it keeps the queue entry of b. Detach
	// must remove that entry as Unlock does, or later waiters would queue behind an entry without a waiter.
	"Detach leaves the queues": func(w *world) {
		first, b, _ := w.prepareHandOver()
		w.flush(1)
		got := b.Waits(plain)
		first.Unlock()
		_, err := got().Held.(*redlock.Lock).Detach()
		w.Check(err)
		time.Sleep(timeout / 10)
		if n := w.db(1).ZCount(w.Ctx, keyspace.Queue(name), "0", "+inf").Val(); n > 0 {
			w.t.Errorf("%d wait on node 1, and nobody does", n)
		}
	},
}

// backsOff returns a schedule with two nodes in quarantine, and the key of a dead client on a third. A waiter
// must back off between its rounds until a quarantine ends or the key expires.
func backsOff(how workload.How, key string) func(*world) {
	return func(w *world) {
		w.subscribes = true
		a := w.client()
		a.configure(func(l *link) { l.requestDelay = time.Millisecond })
		w.Check(w.db(3).Set(w.Ctx, key, "of a dead client", ttl).Err())
		w.flush(4, 5)
		a.Within(3 * ttl).Try(how).Unlock()
		for i, l := range a.links {
			if n := l.sent.Load(); n > 200 { // The limit allows ten polls per TTL, and some rounds.
				w.t.Errorf("node %d got %d requests within %v", i+1, n, w.Log.Now())
			}
		}
	}
}
