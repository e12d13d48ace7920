package probe

import (
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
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
		if n := w.db(1).ZCount(w.Ctx, node.QueueKey(name), "0", "+inf").Val(); n > 0 {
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
