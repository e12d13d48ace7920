package probe

import (
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// tokens are the schedules about fencing tokens, which must rise even after a client whose clock is ahead has
// proposed one.
var tokens = schedules{
	// Client a pauses for longer than its lease, and then writes without checking its lock.
	"unfenced store": func(w *world) {
		w.Store.Checks = !w.controlActive
		a, b := w.two()
		read := a.Read(w.Ctx, name, a.Gets(lease).Held.Token())
		time.Sleep(ttl)
		second := b.Within(ttl).Gets(plain)
		b.Write(w.Ctx, b.Read(w.Ctx, name, second.Held.Token()))
		second.Unlock()
		a.Write(w.Ctx, read)
	},
	// Client a raises the counter of node 1 only, so that the nodes that grant the lock to b report different
	// tokens.
	"no write-back": func(w *world) {
		a, b, c := w.three()
		a.cut(2, 3, 4, 5)
		a.configure(func(l *link) { l.clientClockLead = 30 * time.Second })
		a.Fails(plain)
		time.Sleep(timeout) // Client a rolls back during this time.
		b.onThree(plain).Unlock()
		c.cut(1)
		c.Gets(plain)
	},
	// Node 5 loses its data. After the quarantine, client a reads the tokens of the other nodes, but its
	// request to store the token floor is held back. Client b completes the catch-up instead, and c locks on
	// nodes 1, 2 and 5. Node 5 loses its data again, and the request of a arrives after the second quarantine.
	// Then d locks on nodes 3 to 5.
	"early floor": func(w *world) {
		a, b, c := w.three()
		d := w.client()
		use := func(c client) {
			other := c.On("other").Gets(plain)
			time.Sleep(timeout) // The slowest node replies during this time.
			other.Unlock()
			time.Sleep(timeout)
		}
		forget := func(admits client) {
			w.flush(5)
			use(admits)
			time.Sleep(ttl + timeout)
		}
		a.configure(func(l *link) { l.blockAt = op(node.Settle) }, 5)
		forget(a)
		use(a)
		use(b)
		w.Given(len(a.links[4].heldBack) > 0, "client 1 settles node 5")
		c.cut(3, 4)
		c.configure(func(l *link) { l.clientClockLead = 30 * time.Second })
		c.Gets(plain).Unlock()
		time.Sleep(timeout)
		forget(b)
		a.deliverHeldBack()
		time.Sleep(timeout)
		d.drop(op(node.Acquire), 1, 2)
		d.Within(ttl).Gets(plain)
	},
	"floor without a lead": func(w *world) {
		a, b := w.two()
		a.configure(func(l *link) { l.clientClockLead = 50 * time.Second })
		a.onThree(plain).Unlock()
		w.flush(3)
		b.cut(1, 2)
		b.Within(3 * ttl).Gets(plain)
	},
	"Bootstrap without a lead": func(w *world) {
		a := w.client()
		a.configure(func(l *link) { l.clientClockLead = 50 * time.Second })
		a.Gets(plain).Unlock()
		time.Sleep(timeout) // The release reaches all nodes.
		w.Check(a.locker.Close())
		w.restart(allNodes...)
		b := w.client()
		w.Bootstrap(b.locker)
		b.Gets(plain)
	},
	// The nodes restart one at a time, each after the previous node has regained its vote.
	"floor of its own": func(w *world) {
		a, b := w.two()
		a.configure(func(l *link) { l.clientClockLead = 50 * time.Second })
		a.Gets(plain).Unlock()
		for _, n := range allNodes {
			w.restart(n)
			for range 4 { // These locks start the node's quarantine, and later its catch-up.
				b.On("other").Gets(plain).Unlock()
				time.Sleep(ttl / 2)
			}
		}
		b.Gets(plain)
	},
	// A clock was ten minutes ahead when the fleet was set up, so all tokens are ten minutes ahead.
	"settled alone": func(w *world) {
		a, b, c := w.three()
		w.shiftEpoch(floor, (10 * time.Minute).Microseconds(), allNodes...)
		for range 3 {
			a.onThree(plain).Unlock()
		}
		w.flush(3)
		b.cut(1, 2, 4, 5)
		b.Within(2 * ttl).Fails(plain)
		c.cut(1, 2)
		c.Within(3 * ttl).Gets(plain)
	},
	"hand-over without a token": func(w *world) {
		w.subscribes, w.Fencing = true, false
		// With Fair, the holder subscribes to messages, and so hands the lock over.
		first, err := w.client().locker.Lock(w.Ctx, name, redlock.Fair())
		w.Check(err)
		w.Fencing = true
		w.client().Within(ttl).Waits(plain)
		w.Check(first.Unlock(w.Ctx))
	},
}
