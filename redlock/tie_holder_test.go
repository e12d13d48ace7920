package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// The following tests check how a non-blocking call distinguishes a holder's key from a competitor's key in a tie.

// A holder is not mistaken for a tie, even if its keys are fresh, so the call does not wait for the unresponsive node.
func TestTryLockOnAHeldLockCostsOneRoundTrip(t *testing.T) {
	forEachCase(t, modelNodes(3), competingCallPairs, func(a *client, r competingCalls) {
		b := a.newClient()
		b.setLinks(dropRequests, node2)
		held, err := r.first(a, "job")
		a.assertNoError(err)
		time.Sleep(20 * ms)
		b.resetStopwatch()
		b.assertErrorIs(errOf(r.second(b, "job")), redlock.ErrHeld)
		b.assertElapsed(time.Duration(1+r.uncontendedRounds) * 4 * ms)
		b.assertEqual("requests", b.broadcastCount(node.Acquire)+b.broadcastCount(node.AcquireAll)+b.broadcastCount(node.Slots), 1+r.uncontendedRounds)
		a.assertNoError(held.Unlock(background))
	})
}

func TestContextThatEndsInATieDoesNotReportAHolder(t *testing.T) {
	moments := map[string]time.Duration{"in the rollback": 5 * ms, "in a pause": 50 * ms}
	forEachCase(t, modelNodes(3), moments, func(direct *client, d time.Duration) {
		c := newClientInEndlessTie(direct)
		c.assertErrorIs(errOf(tryLock(c, c.ctxWithTimeout(d))), context.DeadlineExceeded, redlock.ErrNoQuorum)
	})
}

func TestKeyOfACompetitorIsNotAHolderIfTooFewNodesVote(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(dropRequests, node1)
		err := c.acquireErr(tryLock, redlock.Wait(ms))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorNamesNodes(err, node1, node2)
	})
}

// The holder has a bare majority, of which one node is dead. Its TTL is longer, so its key never looks old.
func TestKeyThatOutlastsARoundIsAHolder(t *testing.T) {
	forEachValue(t, modelNodes(3), []int{0, 1}, func(c *client, i int) {
		c.setLinks(refuseConnections, node2)
		c.plantForeignLock(defaultTTL, i)
		c.assertErrorIs(c.acquireErr(tryLock, redlock.TTL(defaultTTL/2), redlock.WaitForNodes(time.Minute)), redlock.ErrHeld)
		c.assertElapsedBetween(nodeTimeout, 2*nodeTimeout)
	})
}

func TestKeyOfASlowCompetitorIsNotAHolder(t *testing.T) {
	forEachValue(t, modelNodes(3), []int{0, 1}, func(c *client, i int) {
		c.setLinks(refuseConnections, node2)
		c.plantForeignLock(defaultTTL, i)
		runAfter(nodeTimeout/2, func() { c.deleteKey("x", i) })
		c.unlockAndAssertClean(c.mustAcquire(tryLock))
	})
}

// The holder's other node is down, so its fresh key looks like a tie at first.
func TestMultiLockNamesTheHeldLockAfterWhatLookedLikeATie(t *testing.T) {
	modelNodes(3, retryEvery(4*ms)).run(t, func(c *client) {
		for i := range 2 { // One of the two is the tie-breaking node.
			c.setLinks(refuseConnections, node2)
			c.servers[i].put("jobb", foreignValue, defaultTTL)
			err := errOf(tryMultiLock("a", "b")(c, "job"))
			c.assertErrorIs(err, redlock.ErrHeld)
			c.assertErrorContains(err, `["jobb"]`)
			c.healAndAssertClean()
			c.deleteKey("jobb")
		}
	})
}

// Several rounds meet the same key within a moment. The wait for the hung node after that says nothing about the key's age.
func TestWaitForAHungNodeDoesNotMakeACompetitorAHolder(t *testing.T) {
	forEachValue(t, modelNodes(3, retryEvery(4*ms)), []int{0, 1}, func(c *client, i int) {
		c.setLinks(refuseConnections, node2)
		c.plantForeignLock(defaultTTL, i)
		runAfter(20*ms, func() {
			c.setLinks(healthy, node2)
			c.setLinks(dropRequests, node2)
		})
		runAfter(nodeTimeout/2, func() { c.deleteKey("x", i) })
		c.unlockAndAssertClean(c.mustAcquire(tryLock))
	})
}
