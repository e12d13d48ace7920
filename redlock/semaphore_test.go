package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// A permit costs one round trip if the Locker knows a free slot, and two otherwise. It takes one to find
// out that none is free.
func TestTryAcquireRoundTrips(t *testing.T) {
	modelled(5).play(t, func(c *client) {
		other := c.client()
		costs := func(looks, rounds int, want ...error) *Lock {
			c.Helper()
			looks, rounds = c.count(node.Slots)+5*looks, c.count(node.Acquire)+5*rounds
			k, err := c.Semaphore("x", 2).TryAcquire(background)
			c.is(err, want...)
			c.same("looks and acquires", []int{c.count(node.Slots), c.count(node.Acquire)}, []int{looks, rounds})
			return k
		}
		a, b := costs(1, 1), costs(1, 1)
		c.same("name", a.Name(), "x")
		costs(1, 0, ErrHeld)
		c.unlock(a)
		c.start()
		again := costs(0, 1)
		c.took(6 * ms)
		c.rises(a, b, again)
		c.unlock(again)
		quicker := other.get(tryAcquiring(2))
		costs(1, 1, ErrHeld)
		costs(1, 0, ErrHeld) // now it knows
		c.unlock(b, quicker)
		c.unlock(c.holdPermits(2)...)
		both := other.holdPermits(2) // all that it knows of
		costs(1, 1, ErrHeld)
		costs(1, 0, ErrHeld)
		c.done(both...)
	})
}

// Acquire costs as many round trips as TryAcquire.
func TestAcquireRoundTrips(t *testing.T) {
	scripted(5).play(t, func(c *client) {
		for i := range 3 {
			c.unlock(c.get(acquiring(4)))
			c.same("looks and rounds", []int{c.asked(node.Slots), c.asked(node.Acquire)}, []int{1, i + 1})
		}
		c.clean()
	})
}

// A semaphore is independent of a lock on the same name, and of semaphores on other names. A slot is a lock
// with a name of its own.
func TestSemaphoreIsNoLock(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k, p, other := c.get(trying), c.get(tryAcquiring(1)), c.must(c.Semaphore("y", 1).TryAcquire(background))
		c.refused(errOf(p.Detach()))
		state, err := c.Inspect(background, "x:{x}:permit:0")
		c.that(err == nil && state.Value == p.Value(), "%+v, %v", state, err)
		c.unlock(c.must(c.TryLock(background, "x:{x}:permit:20261220172300000000000"))) // no slot, so none is freed
		c.is(c.err(tryAcquiring(1)), ErrHeld)
		c.done(k, p, other)
	})
}

// Too few nodes, a context that ends, and Close have the same errors as for a lock.
func TestTryAcquireFails(t *testing.T) {
	modelled(5).play(t, func(c *client) {
		take := tryAcquiring(3)
		c.set(dead, 1, 2, 4)
		err := c.err(take)
		c.is(err, ErrNoQuorum)
		c.blames(err, 1, 2, 4)
		c.set(well)
		c.set(hung, 3, 4)
		c.start()
		c.get(take)
		c.took(12 * ms) // nobody waits for a minority
		c.set(hung)
		c.is(errOf(take(c, c.ending(50*ms))), expired)
		later(20*ms, func() { _ = c.Close() })
		c.is(c.err(take), ErrClosed)
		c.clean()
	})
}

// If the nodes cannot send messages, Acquire polls. It gets a permit that is released, and one that expires.
func TestAcquirePolls(t *testing.T) {
	modelled(5, every(70*ms)).play(t, func(c *client) {
		take, other := acquiring(2), c.client()
		leased, held := other.get(take, Lease(3*sec)), other.get(take)
		c.is(c.err(take, Wait(200*ms)), ErrHeld)
		c.is(c.err(take, Wait(0)), ErrHeld)
		c.is(errOf(take(c, c.ending(200*ms), Fair())), ErrHeld, expired)
		c.at(sec)
		unlocked := beginAfter(500*ms, held.Unlock)
		first := c.get(take)
		c.within(1500*ms, 1610*ms)
		second := c.get(take)
		c.within(valid-7*sec, 3130*ms)
		c.ok(unlocked())
		c.is(leased.Unlock(background), ErrLost)
		c.done(first, second)
	})
}

// The number of permits may change while some are held. There are never more holders than the largest
// number in use.
func TestChangedPermits(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		free := func(permits, n int) {
			c.Helper()
			for range n {
				c.get(tryAcquiring(permits))
			}
			c.is(c.err(tryAcquiring(permits)), ErrHeld)
		}
		free(3, 3)
		free(7, 4)
		free(2, 0)
		c.unlock(c.kept...)
		free(2, 2)
		free(3, 1)
	})
}

// A waiter is told of a release, and makes one round.
func TestAcquireIsWoken(t *testing.T) {
	rows(t, scripted(5), map[string]LockOption{"plain": nil, "Fair": Fair()}, func(c *client, opt LockOption) {
		held, waits := c.client().holdPermits(3), c.queue(acquiring(3), opt)
		looks := c.asked(node.Slots)
		k := waits.after(held[1])
		c.within(0, 30*ms) // the first use of a script takes another round trip
		c.same("rounds and looks", []int{c.asked(node.Acquire), c.asked(node.Slots)}, []int{1, looks})
		c.rises(held[2], k)
		c.done(k, held[0], held[2])
	})
}

// If several slots are freed at the same moment, each waiter that leaves wakes the next one. First come,
// first served.
func TestSlotsFreedAtOnce(t *testing.T) {
	scripted(5).play(t, func(c *client) {
		held := c.holdPermits(3)
		var waiters []*waiter
		for range 6 {
			waiters = append(waiters, c.client().queue(acquiring(3), Fair()))
		}
		c.start()
		for _, k := range held {
			begin(k.Unlock)
		}
		for i, w := range waiters[:3] {
			held[i] = w.lock()
			c.within(0, time.Duration(i+1)*25*ms)
		}
		for i, w := range waiters[3:] {
			held[i] = w.after(held[i])
		}
		c.done(held...)
	})
}

// While others wait, an Acquire does not take a free slot, not even one that its Locker has just released.
func TestAcquireDoesNotPushIn(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b := a.client()
		held := b.get(tryAcquiring(1))
		time.Sleep(sec)
		waits := a.queue(acquiring(1))
		a.set(toldLate(50 * ms)) // a moment in which a newcomer could take it
		b.ok(held.Unlock(cancelled(0)))
		again := b.ask(acquiring(1))
		time.Sleep(heartbeat)
		again.still()
		a.inOrder(waits.lock(), again)
	})
}

// A client that uses fewer permits does not keep others from the slots that it cannot use.
func TestPermitsOfDifferentNumbers(t *testing.T) {
	scripted(5).play(t, func(c *client) {
		first, one := c.client().get(tryAcquiring(1)), c.client().queue(acquiring(1), Fair())
		c.start()
		second := c.get(acquiring(2), Fair())
		c.within(0, 200*ms)
		second = c.queue(acquiring(2), Fair()).after(second)
		c.within(0, 50*ms)
		c.unlock(second)
		c.done(one.after(first))
	})
}

// What a waiter for a permit makes of messages that are not as usual. Its slots are deleted without a word.
func TestMessagesAboutSlots(t *testing.T) {
	const family, future = "x:{x}:permit", "9999999999999999"
	type row struct {
		tell   func(c *client, value string)
		served bool
	}
	rows(t, scripted(3), map[string]row{
		"older than its last look": {func(c *client, value string) {
			c.publish(value, message("1", "free", family+":0", value, "0", ""))
		}, false},
		"something is free, but not what": {func(c *client, value string) {
			c.publish(value, message(future, "free", family, value, "0", ""))
		}, true},
		"each node names another slot": {func(c *client, value string) {
			for i := range 3 {
				c.publish(value, message(fmt.Sprint(time.Now().UnixMicro()), "free", node.SlotKey(family, i), value, "0", ""), i)
			}
		}, true},
		"a hand-over, as by a lock on the name of a slot, is released": {func(c *client, value string) {
			for _, key := range []string{family, family + ":7", "y"} {
				for _, s := range c.servers {
					s.put(key, value, time.Hour)
				}
				c.publish(value, message(future, "granted", key, value, "7", ""))
			}
		}, false},
	}, func(c *client, r row) {
		holder := c.client()
		holder.holdPermits(3)
		waits, looks := c.queue(acquiring(3)), c.sent(node.Slots)
		for slot := range 3 {
			c.del(node.SlotKey(family, slot))
		}
		r.tell(c, looks[len(looks)-1].Value)
		time.Sleep(100 * ms)
		c.same("it has made a round", c.asked(node.Acquire) > 0, r.served)
		k := waits.lock()
		c.ok(holder.Close())
		c.done(k)
	})
}
