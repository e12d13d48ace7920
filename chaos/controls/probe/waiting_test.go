package probe

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/scene"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
)

// prepareHandOver has client 1 hold the lock after waiting for it. That client is therefore subscribed to
// messages, and hands the lock over if b waits. Client c does not subscribe, and only retries.
func (w *world) prepareHandOver() (first *scene.Hold, b, c client) {
	w.subscribes = true
	a, b := w.two()
	w.subscribes = false
	before := b.Gets(plain)
	got := a.Waits(plain)
	// Without a delay, the request of client 1 could overtake the release on some nodes. These would lack its key,
	// and so hand nothing over.
	a.configure(func(l *link) { l.requestDelay = time.Microsecond })
	before.Unlock()
	first = got()
	a.configure(func(l *link) { l.requestDelay = 0 })
	time.Sleep(time.Microsecond) // The call has returned with a majority, and the other nodes follow.
	w.Given(first != nil, "client 1 gets the lock")
	w.Given(len(w.fleet.Keys(name)[name]) == nodes, "all nodes have the key of client 1")
	b.Patience = 4 * ttl
	return first, b, w.client()
}

// lateMessage returns a schedule in which b is cut off until the keys that were handed over to it have
// expired, and c has the lock. Then the clocks of the nodes are set back by setBack. The messages about the
// hand-over reach b after the replies to its next poll.
func lateMessage(setBack time.Duration) func(*world) {
	return func(w *world) {
		first, b, c := w.prepareHandOver()
		b.Waits(brief)
		b.cut()
		b.mute()
		first.Unlock()
		time.Sleep(ttl / 2)
		c.Gets(plain)
		b.configure(func(l *link) { l.nodeClockStep = -setBack })
		b.mend()
		time.Sleep(ttl / 5)
		b.drop(op(node.Extend)) // An extension would reveal that the keys are gone.
		b.deliverHeldBack()
		time.Sleep(timeout)
	}
}

// waiting are the schedules about hand-overs (R13), and about the progress (C3) and the cost (C4) of waiters.
var waiting = schedules{
	// The messages about the grant reach b half a TTL late, and the polls of b get no reply meanwhile.
	"validity from the message": func(w *world) {
		first, b, c := w.prepareHandOver()
		got := b.Waits(lease)
		b.configure(func(l *link) { l.drops, l.messageDelay = op(node.Poll), ttl/2 })
		first.Unlock()
		got()
		b.configure(func(l *link) { l.drops, l.messageDelay = nil, 0 })
		c.Within(2 * ttl).Gets(plain)
	},
	"late message":                  lateMessage(0),
	"hand-over across a clock step": lateMessage(time.Hour),
	// Only nodes 1 and 2 have a queue entry for b. The other nodes have lost theirs.
	"hand-over by a minority": func(w *world) {
		first, b, c := w.prepareHandOver()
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
	// Two calls wait in the Locker of b. The messages from nodes 4 and 5 about the hand-over arrive when the
	// first call already has the lock.
	"value given out twice": func(w *world) {
		first, b, _ := w.prepareHandOver()
		got := b.Waits(plain)
		w.Actor(b.Locker).Within(ttl).Waits(plain)
		b.configure(func(l *link) { l.messageDelay = timeout / 10 }, 4, 5)
		first.Unlock()
		second := got()
		time.Sleep(timeout)
		second.Unlock()
	},
	// Client a has waited for its permit, so it hands the permit over to c. Client a proposes a token from its
	// own clock, and has not seen the token of b, whose clock is ahead.
	"permit below its floor": func(w *world) {
		w.subscribes = true
		a, b, c := w.three()
		one, other := b.Gets(permit(2)), b.Gets(permit(2))
		got := a.Waits(permit(2))
		one.Unlock()
		first := got()
		other.Unlock()
		time.Sleep(timeout) // Client a sends its last poll during this time.
		b.configure(func(l *link) { l.clientClockLead = 30 * time.Second })
		b.Gets(permit(2))
		time.Sleep(timeout)
		got = c.Within(ttl).Waits(permit(2))
		first.Unlock()
		w.Given(got() != nil, "client 3 gets a permit")
	},
	// The messages from nodes 4 and 5 about the grant to b are held back, and b is cut off from node 1. After
	// the key has expired on node 1, b detaches the lock for another process, which relies on its Until. Then
	// the messages arrive.
	"detached and forgotten": func(w *world) {
		first, b, c := w.prepareHandOver()
		got := b.Waits(plain)
		b.mute(4, 5)
		first.Unlock()
		second := got()
		b.cut(1)
		time.Sleep(ttl)
		_, err := freezeUntil(second).Detach()
		w.Check(err)
		b.deliverHeldBack()
		time.Sleep(timeout / 10)
		c.Within(2 * ttl).Gets(plain).Unlock()
		time.Sleep(time.Until(second.Held.Until()))
	},
	// Client a releases the lock without knowing the next waiter, and c asks before b gets the message. Client
	// b has waited so briefly that the nodes would let a call without Fair overtake it.
	"Fair unheeded": func(w *world) {
		w.subscribes = true
		a, b, c := w.three()
		first := a.Gets(plain)
		w.Beside.Go(func() { b.Needs(fair, w.Bound()) })
		time.Sleep(timeout / 10)
		b.configure(func(l *link) { l.messageDelay = timeout / 10 })
		first.Unlock()
		c.Gets(fair)
		time.Sleep(w.Bound()) // Client c holds the lock for longer than b may have to wait.
	},
	// Client c has read the clocks of the nodes, which are then set forward. Client c begins to wait after b.
	"old clocks": func(w *world) {
		w.subscribes, w.promises.Progress = true, true
		a, b, c := w.three()
		c.On("other").Gets(fair).Unlock()
		time.Sleep(ttl / 4)
		c.configure(func(l *link) { l.nodeClockStep = time.Hour })
		first := a.Gets(plain)
		w.Go(func() { b.Needs(fair, w.Bound()) })
		got := c.Within(2 * w.Bound()).Waits(fair)
		first.Unlock()
		got()
		time.Sleep(w.Bound())
	},
	// Client c only tries, because a waiting call would skip the queue entry of b after a while.
	"one queue for two names": func(w *world) {
		w.subscribes, w.promises.Progress = true, true
		a, b, c := w.three()
		a.Gets(plain)
		b.Within(4 * ttl).Waits(plain)
		for range 20 {
			c.On("{" + name + "}").Try(workload.How{Try: true}).Unlock()
			time.Sleep(timeout)
		}
	},
	"deaf waiter": func(w *world) {
		w.subscribes, w.promises.Progress = true, true
		a, b := w.two()
		a.Gets(plain)
		b.Within(2*ttl + timeout).Waits(plain)
	},
	"fast looks": func(w *world) {
		w.subscribes = true
		a, b := w.two()
		a.Gets(plain)
		b.Within(4 * ttl).Waits(plain)
		time.Sleep(ttl / 2)
		w.recordLoad()
	},
	"wait without a pause": func(w *world) {
		a := w.client()
		a.configure(func(l *link) { l.requestDelay = time.Millisecond }) // Without a delay, no time would pass in the bubble.
		w.flush(allNodes...)
		a.Within(3 * ttl).Gets(plain)
		w.recordLoad()
	},
	// Fifty calls on one Locker wait through an outage.
	"no gate": func(w *world) {
		a := w.client()
		a.cut(1, 2, 3)
		time.AfterFunc(4*ttl, func() { a.mend() })
		for i := range 50 {
			one := w.Actor(a.Locker).On(fmt.Sprint(name, i)).Within(5 * ttl)
			w.Beside.Go(func() { one.Gets(plain).Unlock() })
		}
		w.recordLoad()
	},
}
