package probe

import (
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// tokens is about tokens that rise, also where a client whose clock is ahead has proposed them.
var tokens = schedules{
	// a is stopped for longer than its lease, and writes without a look at the lock.
	"unfenced store": func(w *world) {
		w.Store.Checks = !w.on
		a, b := w.two()
		read := a.Read(w.Ctx, name, a.Gets(lease).Held.Token())
		time.Sleep(ttl)
		second := b.Within(ttl).Gets(plain)
		b.Write(w.Ctx, b.Read(w.Ctx, name, second.Held.Token()))
		second.Unlock()
		a.Write(w.Ctx, read)
	},
	// a raises the counter of node 1 alone, so that the nodes of b differ about its token.
	"no write-back": func(w *world) {
		a, b, c := w.three()
		a.cut(2, 3, 4, 5)
		a.to(func(l *link) { l.ahead = 30 * time.Second })
		a.Fails(plain)
		time.Sleep(timeout) // for its roll-back
		b.onThree(plain).Unlock()
		c.cut(1)
		c.Gets(plain)
	},
	// Node 5 forgets, and when its quarantine is over a reads the tokens of the others, but is stopped
	// before it stores the floor. b does it in its place. c locks on nodes 1, 2 and 5. Node 5 forgets
	// again, and after its quarantine a goes on. d locks on nodes 3 to 5.
	"early floor": func(w *world) {
		a, b, c := w.three()
		d := w.client()
		use := func(c client) {
			other := c.On("other").Gets(plain)
			time.Sleep(timeout) // for the slowest node
			other.Unlock()
			time.Sleep(timeout)
		}
		forget := func(admits client) {
			w.flush(5)
			use(admits)
			time.Sleep(ttl + timeout)
		}
		a.to(func(l *link) { l.stop = op(node.Settle) }, 5)
		forget(a)
		use(a)
		use(b)
		w.Given(len(a.links[4].waiting) > 0, "client 1 settles node 5")
		c.cut(3, 4)
		c.to(func(l *link) { l.ahead = 30 * time.Second })
		c.Gets(plain).Unlock()
		time.Sleep(timeout)
		forget(b)
		a.let()
		time.Sleep(timeout)
		d.drop(op(node.Acquire), 1, 2)
		d.Within(ttl).Gets(plain)
	},
	"floor without a lead": func(w *world) {
		a, b := w.two()
		a.to(func(l *link) { l.ahead = 50 * time.Second })
		a.onThree(plain).Unlock()
		w.flush(3)
		b.cut(1, 2)
		b.Within(3 * ttl).Gets(plain)
	},
	"Bootstrap without a lead": func(w *world) {
		a := w.client()
		a.to(func(l *link) { l.ahead = 50 * time.Second })
		a.Gets(plain).Unlock()
		time.Sleep(timeout) // The release reaches all nodes.
		w.Check(a.locker.Close())
		w.restart(every...)
		b := w.client()
		w.Bootstrap(b.locker)
		b.Gets(plain)
	},
	// The nodes restart one after the other, each when the one before votes again.
	"floor of its own": func(w *world) {
		a, b := w.two()
		a.to(func(l *link) { l.ahead = 50 * time.Second })
		a.Gets(plain).Unlock()
		for _, n := range every {
			w.restart(n)
			for range 4 { // to admit it, and when its quarantine is over to have it catch up
				b.On("other").Gets(plain).Unlock()
				time.Sleep(ttl / 2)
			}
		}
		b.Gets(plain)
	},
	// A clock was ten minutes ahead when the fleet began, so all tokens are.
	"settled alone": func(w *world) {
		a, b, c := w.three()
		w.epoch(floor, (10 * time.Minute).Microseconds(), every...)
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
		w.tells, w.Fencing = true, false
		first, err := w.client().locker.Lock(w.Ctx, name, redlock.Fair()) // so it listens
		w.Check(err)
		w.Fencing = true
		w.client().Within(ttl).Waits(plain)
		w.Check(first.Unlock(w.Ctx))
	},
}
