package probe

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/scene"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
)

// handing has client 1 hold the lock and listen to the nodes, as one does who had to wait. So it hands
// the lock over to b, if that waits. c only asks.
func (w *world) handing() (first *scene.Hold, b, c client) {
	w.tells = true
	a, b := w.two()
	w.tells = false
	before := b.Gets(plain)
	got := a.Waits(plain)
	before.Unlock()
	first = got()
	w.Given(first != nil, "client 1 gets the lock")
	b.Patience = 4 * ttl
	return first, b, w.client()
}

// hearsLate has b cut off until the keys that it was handed have run out, and c has them. Then the clocks
// of the nodes are set back. What b was told arrives after an answer to what it asks then.
func hearsLate(setBack time.Duration) func(*world) {
	return func(w *world) {
		first, b, c := w.handing()
		b.Waits(brief)
		b.cut()
		b.mute()
		first.Unlock()
		time.Sleep(ttl / 2)
		c.Gets(plain)
		b.to(func(l *link) { l.forward = -setBack })
		b.mend()
		time.Sleep(ttl / 5)
		b.drop(op(node.Extend)) // which would show it
		b.let()
		time.Sleep(timeout)
	}
}

// waiting is about locks that are handed over (R13), and about progress (C3) and cost (C4) of who waits.
var waiting = schedules{
	// b hears of its lock half a TTL later, and gets no answer to what it asks meanwhile.
	"validity from the message": func(w *world) {
		first, b, c := w.handing()
		got := b.Waits(lease)
		b.to(func(l *link) { l.cut, l.late = op(node.Poll), ttl/2 })
		first.Unlock()
		got()
		b.to(func(l *link) { l.cut, l.late = nil, 0 })
		c.Within(2 * ttl).Gets(plain)
	},
	"late message":                  hearsLate(0),
	"hand-over across a clock step": hearsLate(time.Hour),
	// b stands in the queues of nodes 1 and 2 alone: the others have lost its place.
	"hand-over by a minority": func(w *world) {
		first, b, c := w.handing()
		b.Waits(plain)
		for _, n := range []int{3, 4, 5} {
			w.Check(w.db(n).Del(w.Ctx, keyspace.Queue(name)).Err())
		}
		b.cut(3, 4, 5)
		first.Unlock()
		third := c.Gets(plain)
		time.Sleep(timeout)
		third.Unlock()
		b.mend()
	},
	// Two calls of b's Locker wait. Nodes 4 and 5 tell of the hand-over when the first call has the lock.
	"value given out twice": func(w *world) {
		first, b, _ := w.handing()
		time.Sleep(ttl / 2) // for a renewal, so that there are keys on all nodes to hand over
		got := b.Waits(plain)
		w.Actor(b.Locker).Within(ttl).Waits(plain)
		b.to(func(l *link) { l.late = timeout / 10 }, 4, 5)
		first.Unlock()
		second := got()
		time.Sleep(timeout)
		second.Unlock()
	},
	// a has waited for its permit, so it hands that over to c. It proposes a token by its own clock, and
	// has not seen that of b, whose clock is ahead.
	"permit below its floor": func(w *world) {
		w.tells = true
		a, b, c := w.three()
		one, other := b.Gets(permit(2)), b.Gets(permit(2))
		got := a.Waits(permit(2))
		one.Unlock()
		first := got()
		other.Unlock()
		time.Sleep(timeout) // for the last look of a
		b.to(func(l *link) { l.ahead = 30 * time.Second })
		b.Gets(permit(2))
		time.Sleep(timeout)
		got = c.Within(ttl).Waits(permit(2))
		first.Unlock()
		w.Given(got() != nil, "client 3 gets a permit")
	},
	// b hears of its lock late from nodes 4 and 5, and loses sight of node 1. When the key has run out there,
	// it detaches the lock, for another process that knows its Until; and then it hears.
	"detached and forgotten": func(w *world) {
		first, b, c := w.handing()
		time.Sleep(ttl / 2) // for a renewal, so that there are keys on all nodes to hand over
		got := b.Waits(plain)
		b.mute(4, 5)
		first.Unlock()
		second := got()
		b.cut(1)
		time.Sleep(ttl)
		_, err := relies(second).Detach()
		w.Check(err)
		b.let()
		time.Sleep(timeout / 10)
		c.Within(2 * ttl).Gets(plain).Unlock()
		time.Sleep(time.Until(second.Held.Until()))
	},
	// a does not know who is next as it lets go, and c comes before b has heard of that. b has waited so
	// briefly that the nodes let a newcomer overtake it.
	"Fair unheeded": func(w *world) {
		w.tells = true
		a, b, c := w.three()
		first := a.Gets(plain)
		w.Beside.Go(func() { b.Needs(fair, w.Bound()) })
		time.Sleep(timeout / 10)
		b.to(func(l *link) { l.late = timeout / 10 })
		first.Unlock()
		c.Gets(fair)
		time.Sleep(w.Bound()) // longer than b may have to wait
	},
	// c has read the clocks of the nodes, which are then set forward. It comes after b.
	"old clocks": func(w *world) {
		w.tells, w.claims.Progress = true, true
		a, b, c := w.three()
		c.On("other").Gets(fair).Unlock()
		time.Sleep(ttl / 4)
		c.to(func(l *link) { l.forward = time.Hour })
		first := a.Gets(plain)
		w.Go(func() { b.Needs(fair, w.Bound()) })
		got := c.Within(2 * w.Bound()).Waits(fair)
		first.Unlock()
		got()
		time.Sleep(w.Bound())
	},
	// c only tries, since a call that waits would pass over the place of b after a while.
	"one queue for two names": func(w *world) {
		w.tells, w.claims.Progress = true, true
		a, b, c := w.three()
		a.Gets(plain)
		b.Within(4 * ttl).Waits(plain)
		for range 20 {
			c.On("{" + name + "}").Try(workload.How{Try: true}).Unlock()
			time.Sleep(timeout)
		}
	},
	"deaf waiter": func(w *world) {
		w.tells, w.claims.Progress = true, true
		a, b := w.two()
		a.Gets(plain)
		b.Within(2*ttl + timeout).Waits(plain)
	},
	"fast looks": func(w *world) {
		w.tells = true
		a, b := w.two()
		a.Gets(plain)
		b.Within(4 * ttl).Waits(plain)
		time.Sleep(ttl / 2)
		w.loads()
	},
	"wait without a pause": func(w *world) {
		a := w.client()
		a.to(func(l *link) { l.there = time.Millisecond }) // or no time would pass
		w.flush(every...)
		a.Within(3 * ttl).Gets(plain)
		w.loads()
	},
	// 50 clients of one Locker sit out an outage.
	"no gate": func(w *world) {
		a := w.client()
		a.cut(1, 2, 3)
		time.AfterFunc(4*ttl, func() { a.mend() })
		for i := range 50 {
			one := w.Actor(a.Locker).On(fmt.Sprint(name, i)).Within(5 * ttl)
			w.Beside.Go(func() { one.Gets(plain).Unlock() })
		}
		w.loads()
	},
}
