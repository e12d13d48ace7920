package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Released needs a majority of the nodes and no more, and never returns true with an error.
func TestReleasedNeedsExactlyAMajority(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.hold()
		c.done(k)

		c.set(dead, 0)
		released, err := k.Released(background)
		c.ok(err)
		c.same("Released with two of three nodes", released, true)

		c.set(dead, 1)
		released, err = k.Released(background)
		c.is(err, redlock.ErrNoQuorum)
		c.same("Released with one of three nodes", released, false)

		c.ok(c.Close())
		released, err = k.Released(background)
		c.is(err, redlock.ErrClosed)
		c.same("Released after Close", released, false)
	})
}

// The keys of a lost lock stay until every handle is unlocked, however often one handle is unlocked.
func TestRepeatedUnlockOfALostNestedHandleCountsOnce(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		outer := c.hold()
		inner := c.must(c.Lock(outer.Context(), "x", redlock.Reentrant()))
		c.seize(0, 0, 1)
		c.is(outer.Extend(background), redlock.ErrLost)

		c.is(inner.Unlock(background), redlock.ErrLost)
		c.is(inner.Unlock(background), redlock.ErrLost)
		time.Sleep(20 * ms)
		c.same("nodes with the value", c.have(outer.Value()), "[2]")

		c.is(outer.Unlock(background), redlock.ErrLost)
		c.clean()
	})
}

// Close repeats a failed release at once, since there is no later chance to repeat it.
func TestCloseRepeatsAFailedRelease(t *testing.T) {
	scripted(3).play(t, func(fleet *client) {
		c := fleet.plain(redlock.WithNodeTimeout(nodeTimeout))
		k := c.hold()
		time.Sleep(100 * ms)
		c.embedded.Node(2).Cut()
		c.unlock(k)
		time.Sleep(nodeTimeout + 10*ms) // The release has timed out, and its repetition is not due yet.
		c.embedded.Node(2).ResetConnections()
		c.embedded.Node(2).Mend()
		c.same("nodes with the value before Close", c.have(k.Value()), "[2]")
		c.ok(c.Close())
		c.empty()
	})
}

// List leaves out a key that is on too few nodes to be a lock, even if every silent node has it too.
func TestListShowsOnlyNamesThatMayBeHeld(t *testing.T) {
	scripted(5).play(t, func(c *client) {
		c.hold(redlock.Lease(ttl))
		c.set(dead, 4)

		c.del("x", 2, 3)
		states, err := c.List(background, "")
		c.ok(err)
		c.same("names listed with the key on two nodes and one node silent", len(states), 1)

		c.del("x", 1)
		states, err = c.List(background, "")
		c.ok(err)
		c.same("names listed with the key on one node and one node silent", len(states), 0)
	})
}
