package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Released needs a majority of the nodes and no more, and never returns true with an error.
func TestReleasedNeedsExactlyAMajority(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustHoldOnAllNodes()
		c.unlockAndAssertClean(lock)

		c.setLinks(refuseConnections, node0)
		released, err := lock.Released(background)
		c.assertNoError(err)
		c.assertEqual("Released with two of three nodes", released, true)

		c.setLinks(refuseConnections, node1)
		released, err = lock.Released(background)
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertEqual("Released with one of three nodes", released, false)

		c.assertNoError(c.Close())
		released, err = lock.Released(background)
		c.assertErrorIs(err, redlock.ErrClosed)
		c.assertEqual("Released after Close", released, false)
	})
}

// The keys of a lost lock stay until every handle is unlocked, however often one handle is unlocked.
func TestRepeatedUnlockOfALostNestedHandleCountsOnce(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustHoldOnAllNodes()
		inner := c.mustLock(c.Lock(outer.Context(), "x", redlock.Reentrant()))
		c.plantForeignLock(noExpiry, node0, node1)
		c.assertErrorIs(outer.Extend(background), redlock.ErrLost)

		c.assertErrorIs(inner.Unlock(background), redlock.ErrLost)
		c.assertErrorIs(inner.Unlock(background), redlock.ErrLost)
		time.Sleep(20 * ms)
		c.assertEqual("nodes with the value", c.nodesWithValue(outer.Value()), "[2]")

		c.assertErrorIs(outer.Unlock(background), redlock.ErrLost)
		c.healAndAssertClean()
	})
}

// Close repeats a failed release immediately, since there is no later chance to repeat it.
func TestCloseRepeatsAFailedRelease(t *testing.T) {
	embeddedNodes(3).run(t, func(fleet *client) {
		c := fleet.newDirectClient(redlock.WithNodeTimeout(nodeTimeout))
		lock := c.mustHoldOnAllNodes()
		time.Sleep(100 * ms)
		c.embedded.Node(2).Cut()
		c.unlock(lock)
		time.Sleep(nodeTimeout + 10*ms) // The release has timed out, and its repetition is not due yet.
		c.embedded.Node(2).ResetConnections()
		c.embedded.Node(2).Mend()
		c.assertEqual("nodes with the value before Close", c.nodesWithValue(lock.Value()), "[2]")
		c.assertNoError(c.Close())
		c.assertNoKeys()
	})
}

// List leaves out a key that is on too few nodes to be a lock, even if every unresponsive node has it too.
func TestListShowsOnlyNamesThatMayBeHeld(t *testing.T) {
	embeddedNodes(5).run(t, func(c *client) {
		c.mustHoldOnAllNodes(redlock.Lease(defaultTTL))
		c.setLinks(refuseConnections, node4)

		c.deleteKey("x", node2, node3)
		states, err := c.List(background, "")
		c.assertNoError(err)
		c.assertEqual("names listed with the key on two nodes and one node down", len(states), 1)

		c.deleteKey("x", node1)
		states, err = c.List(background, "")
		c.assertNoError(err)
		c.assertEqual("names listed with the key on one node and one node down", len(states), 0)
	})
}
