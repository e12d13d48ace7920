package probe

import (
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
)

// regressions have no control: variants of a schedule, and faults of the library that random plans
// have found, each in its smallest schedule.
var regressions = schedules{
	"sleep of a reader": sleeps(shared, plain),
	"sleep of a permit": sleeps(permit(1), permit(1)),
	"sleep of a Lease":  sleeps(lease, plain),
	"sleep of a set":    sleeps(workload.How{With: []string{"other"}}, plain),
	// The machine of b is suspended before it hears of its lock, until the keys have run out and c has them.
	"sleep in a queue": func(w *world) {
		first, b, c := w.handing()
		b.Waits(plain)
		b.cut()
		b.mute()
		first.Unlock()
		w.sleep(2 * ttl)
		c.Gets(plain)
		b.let()
		b.mend()
		time.Sleep(timeout)
	},
	// The step back is as long as the message is late, so the message seems to follow the last look.
	"a clock step hides a late message": hearsLate(7 * ttl / 10),
	// The keys that b was handed are deleted by force, and c takes the name. b looks before it hears of them.
	"late message after ForceUnlock": func(w *world) {
		first, b, c := w.handing()
		b.Waits(plain)
		b.mute()
		first.Unlock()
		time.Sleep(time.Millisecond)
		w.Check(c.locker.ForceUnlock(w.Ctx, name))
		c.Gets(plain)
		time.Sleep(ttl / 8)
		b.let()
		time.Sleep(timeout)
	},
	// b extends its Lease on nodes 3 to 5, and detaches it. Nodes 4 and 5 tell of the hand-over when the
	// first Lease would be over.
	"Detach after ExtendFor": func(w *world) {
		first, b, c := w.handing()
		time.Sleep(ttl / 2) // for a renewal, so that there are keys on all nodes to hand over
		got := b.Waits(workload.How{Lease: ttl / 4})
		b.mute(4, 5)
		first.Unlock()
		second := got()
		b.cut(1, 2)
		w.Check(second.Held.(*redlock.Lock).ExtendFor(w.Ctx, ttl))
		_, err := relies(second).Detach()
		w.Check(err)
		time.Sleep(ttl/4 + timeout)
		b.let()
		time.Sleep(timeout / 10)
		c.Within(2 * ttl).Gets(plain).Unlock()
		time.Sleep(time.Until(second.Held.Until()))
	},
	"Lock pauses while a minority votes":    pauses(plain, name),
	"Fair pauses while a minority votes":    pauses(fair, name),
	"RLock pauses while a minority votes":   pauses(shared, name),
	"Acquire pauses while a minority votes": pauses(permit(1), name+":{"+name+"}:permit:0"),
	// The lock is handed over when nodes 4 and 5 know that b waits, and before nodes 2 and 3 do. So b has it on
	// two nodes, and is told that it is free on three. It has to let go of the two before it asks for all.
	"a waiter is not in its own way": func(w *world) {
		first, b, _ := w.handing()
		w.flush(1)
		b.to(func(l *link) { l.there = timeout * 9 / 10 }, 2, 3)
		got := b.Waits(plain)
		first.Unlock()
		if free := time.Now(); got() == nil || time.Since(free) > ttl/2 {
			w.t.Errorf("a free name was had after %v", time.Since(free))
		}
	},
	// Node 1 is in quarantine and has no part in the hand-over, so b still stands in its queue. Detach has to
	// end that as Unlock does, or others wait behind nobody.
	"Detach leaves the queues": func(w *world) {
		first, b, _ := w.handing()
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

// pauses has two nodes in quarantine, and on a third a key that a dead client left. Who waits has to
// pause between its rounds until one of the two is over.
func pauses(how workload.How, key string) func(*world) {
	return func(w *world) {
		w.tells = true
		a := w.client()
		a.to(func(l *link) { l.there = time.Millisecond })
		w.Check(w.db(3).Set(w.Ctx, key, "of a dead client", ttl).Err())
		w.flush(4, 5)
		a.Within(3 * ttl).Try(how).Unlock()
		for i, l := range a.links {
			if n := l.sent.Load(); n > 200 { // ten looks in a TTL, and some rounds
				w.t.Errorf("node %d got %d requests within %v", i+1, n, w.Log.Now())
			}
		}
	}
}
