package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// replyEditor is a node that lets a test change each reply before the Locker sees it.
type replyEditor struct {
	node.Node
	edit func(node.Request, *node.Reply)
}

func (e replyEditor) Send(req node.Request, done func(node.Reply)) {
	e.Node.Send(req, func(reply node.Reply) {
		e.edit(req, &reply)
		done(reply)
	})
}

// withEditedReplies returns a Locker on the links of c whose replies all pass through edit.
func (c *client) withEditedReplies(edit func(node.Request, *node.Reply)) *client {
	return c.through(func(_ int, n *link) node.Node { return replyEditor{Node: n, edit: edit} })
}

// Two calls of one Locker never ask for the same slot at once, since they could split its votes.
func TestSlotThatOneCallAsksForIsLeftToIt(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.done(c.get(tryAcquiring(1))) // The next call asks for the released slot without a search.
		roundsBefore := c.asked(node.Acquire)
		c.set(overtaken) // The slot still looks free while the acquire of the first call travels.
		first := c.ask(tryAcquiring(1))
		time.Sleep(ms)
		c.is(c.err(tryAcquiring(1)), ErrHeld)
		c.same("rounds", c.asked(node.Acquire)-roundsBefore, 1)
		c.done(first.lock())
	})
}

// A slot that was released several times is tried without a search only once, so no round is wasted
// on a permit that the Locker holds itself.
func TestReleasedSlotIsRememberedOnce(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		for range 3 {
			c.done(c.get(acquiring(1))) // After a pause, Acquire searches and leaves the remembered slot unused.
		}
		permit := c.get(tryAcquiring(1))
		time.Sleep(20 * ms)
		roundsBefore := c.asked(node.Acquire)
		c.is(c.err(tryAcquiring(1)), ErrHeld)
		c.same("rounds", c.asked(node.Acquire)-roundsBefore, 0)
		c.done(permit)
	})
}

// A waiter without subscriptions has no queue entry, so its turn never comes. It leaves a free permit
// to the queued waiters in its first attempt only, or it would starve.
func TestWaiterOutsideTheQueuesCompetesWhenItRetries(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := direct.withEditedReplies(func(req node.Request, reply *node.Reply) {
			if req.Op == node.Slots {
				reply.First = false // Other waiters are queued for the free slots.
			}
		})
		permit := c.get(acquiring(2), Wait(sec))
		c.same("searches", c.asked(node.Slots), 2)
		c.done(permit)
	})
}
