package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// behindListeningHolder returns a lock that will be handed over, and a call of c that waits for it. If permits is not 0, the
// lock is the only one of so many permits that no stranger has.
func (c *client) behindListeningHolder(permits int) (held *redlock.Lock, take way, waits *waiter) {
	take = locking
	if permits > 0 {
		take = acquiring(permits)
	}
	for slot := 1; slot < permits; slot++ {
		for _, s := range c.servers {
			s.put(keyspace.Slot("x:{x}:permit", slot), "stranger", time.Hour)
		}
	}
	first := c.get(take)
	held = c.client().queue(take).after(first)
	return held, take, c.queue(take)
}

// The waiter's Locker is cut off during the hand-over, and its call gives up before it is back.
func TestKeyHandedToADepartedWaiterIsFound(t *testing.T) {
	for _, permits := range []int{0, 2, 101} {
		for _, anotherWaits := range []bool{false, true} {
			scripted(1).run(t, fmt.Sprint(permits, " permits, another call waits: ", anotherWaits), func(c *client) {
				held, take, waits := c.behindListeningHolder(permits)
				var next *waiter
				if anotherWaits {
					next = c.queue(take)
				} else {
					next = c.client().queue(take)
				}
				c.set(deaf)
				c.set(hung)
				c.unlock(held)
				waits.cancel()
				time.Sleep(5 * sec)
				next.still()
				c.set(well)
				c.start()
				next.lock()
				c.within(0, 1500*ms)
			})
		}
	}
}

// One node hands the key over, and the waiter gives that back. The others follow only then, and their messages are lost.
func TestKeyHandedOverAfterItsReturnIsReleasedAgain(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		holder, held, waits := c.behind()
		holder.set(takes(100*ms, 0), 1, 2)
		c.set(ignores(node.Granted), 1, 2)
		waits.after(held)
		c.within(0, 1500*ms)
	})
}

func TestSubscriptionOutlastsAStall(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		first := c.get(locking)
		held := c.plain().queue(locking).after(first)
		waits := c.plain().queue(locking)
		c.embedded.Node(0).Pause()
		time.Sleep(1400 * ms)
		c.embedded.Node(0).Resume()
		time.Sleep(10 * ms)
		waits.after(held)
		c.took(2 * ms)
	})
}
