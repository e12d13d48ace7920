package redlock_test

import (
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

var lockOrPermit = map[string]way{"lock": locking, "permit": acquiring(1)}

// distance puts all embedded nodes d away.
func (f *fleet) distance(d time.Duration) {
	for _, n := range f.embedded.Nodes() {
		n.Delay(d)
	}
}

// queued counts the places in the queues of x, on all nodes.
func (f *fleet) queued() (places int64) {
	for _, n := range f.embedded.Nodes() {
		places += n.Client().ZCount(background, node.QueueKey("x"), "0", "+inf").Val()
	}
	return places
}

// However a wait ends, it leaves no place in a queue, no key and no subscription. That is also so if the
// lock or the permit comes free at that moment. The next waiter for a permit is then told of it.
func TestNothingIsLeftOfAWaiter(t *testing.T) {
	const wait = 500 * ms
	for _, end := range []error{canceled, ErrClosed, ErrHeld} {
		for _, before := range []time.Duration{-100 * ms, 0, ms, 3 * ms, 5 * ms, 7 * ms, 9 * ms, 12 * ms} { // the unlock comes so much earlier
			each(t, scripted(3), []string{"lock", "permit"}, func(holder *client, kind string) {
				take, c, opt := lockOrPermit[kind], holder.client(), map[error]LockOption{ErrHeld: Wait(wait)}[end]
				first := c.get(take)
				held := holder.queue(take).after(first) // now it listens
				c.start()
				w, unlocked := c.queue(take, opt), beginAfter(wait-100*ms-before, held.Unlock)
				var next *waiter
				if kind == "permit" {
					next = c.client().ask(take)
				}
				if time.Sleep(wait - c.elapsed()); end == canceled {
					w.cancel()
				} else if end == ErrClosed {
					c.ok(c.Close())
				}
				err := w.err()
				c.that(errors.Is(err, end) || err == nil && before >= 0, "%v after the unlock: error %v, want %v", before, err, end)
				c.within(0, wait+50*ms)
				_ = w.k.Unlock(background) // if it has come just in time
				c.ok(unlocked())
				if next != nil {
					c.unlock(next.lock())
					c.within(0, wait-before+100*ms)
				}
				c.clean()
				time.Sleep(4 * sec)
				for _, c := range c.clients {
					c.listens(0)
				}
				c.same("channels", c.embedded.Node(0).Client().PubSubChannels(background, "*").Val(), "[]")
			})
		}
	}
}

// Waiters get the lock or the permits of a holder that has died, was removed by force, or has closed.
func TestHolderThatGoes(t *testing.T) {
	const lease = 3400 * ms // between two heartbeats
	type row struct {
		goes func(holder *client)
		by   time.Duration
	}
	table := map[string]row{
		"it dies": {func(h *client) { h.set(hung) }, lease + 100*ms},
		"Close":   {func(h *client) { h.ok(h.Close()) }, 300 * ms},
		"ForceUnlock": {func(h *client) {
			h.ok(h.ForceUnlock(background, "x"))
			h.ok(h.Semaphore("x", 2).ForceUnlock(background))
		}, 300 * ms},
	}
	for _, opt := range []LockOption{nil, Fair()} {
		rows(t, scripted(5), table, func(holder *client, r row) {
			holder.holdPermits(2, Lease(lease))
			holder.hold(Lease(lease))
			c := holder.client()
			waiters := []*waiter{c.ask(locking, opt), c.ask(acquiring(2), opt), c.ask(acquiring(2), opt)}
			time.Sleep(200 * ms)
			r.goes(holder)
			locks := []*Lock{waiters[0].lock(), waiters[1].lock(), waiters[2].lock()}
			c.within(0, r.by)
			c.ok(holder.Close())
			c.done(locks...)
		})
	}
}

// If the first waiter was cut off, the next one waits until its time in the queues is over; only briefly
// for a permit without Fair. If its process has ended or it has given up, nobody waits for it.
func TestDeadHead(t *testing.T) {
	cutOff := func(c *client, _ *waiter) {
		c.set(func(w *weather) { w.hung, w.post = true, func(node.Message, func()) {} })
	}
	type row struct {
		take way
		die  func(*client, *waiter)
		most time.Duration
	}
	rows(t, scripted(5), map[string]row{
		"cut off":              {fairly, cutOff, 4*heartbeat + nodeTimeout},
		"cut off, permit":      {acquiring(1), cutOff, 2*heartbeat + 100*ms},
		"cut off, fair permit": {acquiring(1).with(Fair()), cutOff, 5 * heartbeat},
		"cancelled":            {fairly, func(_ *client, w *waiter) { w.cancel() }, 100 * ms},
		"gone": {fairly, func(c *client, _ *waiter) {
			c.set(hung)
			for _, n := range c.links {
				n.redis.Close()
			}
		}, 100 * ms},
	}, func(c *client, r row) {
		held, head := c.client().get(r.take, Wait(0)), c.client() // it does not listen, and so hands nothing over
		first, next := head.queue(r.take), c.queue(r.take)
		r.die(head, first)
		time.Sleep(10 * ms)
		next.after(held)
		c.within(0, r.most)
	})
}

// The last request of a waiter to stay in the queues arrives after it has left them. Its Locker does not
// hand the lock over to it, and takes it out.
func TestStaysAfterItHasLeft(t *testing.T) {
	scripted(5).play(t, func(c *client) {
		held := c.get(locking)
		c.is(c.err(locking, Wait(50*ms)), ErrHeld)
		c.repeatLast(node.Enter)
		c.same("places in the queues", c.queued(), 0)
		c.done(held)
		c.same("hand-overs", c.asked(node.Pass), 0)
	})
}

// repeatLast has a request arrive once more.
func (c *client) repeatLast(op node.Op, which ...int) {
	all := c.sent(op, 0)
	for _, n := range pick(c.links, which) {
		n.to.Send(*all[len(all)-1].Request, func(node.Reply) {})
	}
	time.Sleep(50 * ms)
}

// A Lock has ended, but could not leave the queue. When it is its turn, its Locker is told once, and gives
// up the place. Then the next waiter is told.
func TestTurnOfOneWhoIsGone(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b, held, waits := a.behind()
		a.unlock(waits.after(held))
		k := a.client().get(locking) // by one who hears nothing
		waits = a.queue(locking)
		for _, n := range a.embedded.Nodes() {
			n.Client().ZAdd(background, node.QueueKey("x"), redis.Z{Score: 1, Member: node.Waiter(held.Value()[:node.LockerID]+"gone", 2*sec)})
		}
		before := b.asked(node.Leave)
		k = waits.after(k)
		a.within(0, 100*ms)
		a.done(k)
		b.same("leaves", b.asked(node.Leave)-before, 1)
	})
}

// The answers to a look from before a lost round cause no further round.
func TestLookFromBeforeARound(t *testing.T) {
	scripted(3).play(t, func(a *client) {
		b := a.client()
		held, waits := b.get(locking), a.queue(locking)
		var free box
		a.set(posts(free.keep))
		a.set(takes(0, 100*ms))
		b.unlock(held)
		a.nextLook()
		b.get(trying)
		rounds := a.asked(node.Acquire)
		free.open()
		time.Sleep(900 * ms)
		waits.still()
		a.same("rounds", a.asked(node.Acquire)-rounds, 1)
	})
}

// The clocks of the nodes are set back by minutes while somebody waits, who is still served within two looks.
func TestWaiterAndClocksSetBack(t *testing.T) {
	rows(t, scripted(5), lockOrPermit, func(c *client, take way) {
		held, waits := c.client().get(take), c.ask(take)
		time.Sleep(3 * sec)
		c.set(func(w *weather) { w.ahead = -2 * time.Minute })
		time.Sleep(sec)
		waits.after(held)
		c.within(0, 2*heartbeat)
	})
}

// A free name is taken at once, even if somebody waits for a name that differs only by braces, or by the
// number of a permit.
func TestNamesHaveTheirOwnQueues(t *testing.T) {
	each(t, scripted(3), [][2]string{
		{"x", "{x}"}, {"{x}", "x"}, {"{acme}:permit:4711", "{acme}:permit:4712"}, {"{acme}:permit:6", "{acme}:permit:7"},
		{"{a}:permit", "{a}:permit:100"},
	}, func(c *client, names [2]string) {
		wanted, free := on(names[0], (*Locker).Lock), on(names[1], (*Locker).Lock)
		held, waits := c.client().get(wanted), c.queue(wanted)
		for _, take := range []way{free, free.with(Fair()), on(names[1], (*Locker).RLock)} {
			c.unlock(c.get(take, Wait(sec)))
		}
		c.done(waits.after(held))
	})
	// Neither do a lock and a semaphore wait for each other, if the lock has the name that the permits share.
	scripted(3).run(t, "permits", func(a *client) {
		b, family := a.client(), on("x:{x}:permit", (*Locker).Lock).with(Fair())
		permit, next := a.get(tryAcquiring(1)), b.queue(acquiring(1))
		k, waits := b.get(family, Wait(sec)), a.queue(family)
		a.unlock(waits.after(k), permit)
		a.unlock(next.lock())
		a.within(0, 100*ms)
	})
	// A waiter is not handed the lock on the other name. It would believe that it has its own.
	scripted(5).run(t, "a hand-over", func(a *client) {
		b, held, waits := a.behind()
		braced := on("{x}", (*Locker).Lock)
		other := b.get(braced)
		a.is(a.client().err(braced, Wait(sec)), ErrHeld) // when it leaves, the holder is told who is first
		time.Sleep(100 * ms)
		b.unlock(other)
		time.Sleep(500 * ms)
		a.done(waits.after(held))
	})
}
