package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// The following tests check how long a non-blocking call keeps retrying in a tie that never resolves.

func TestTieThatNeverEndsIsGivenUp(t *testing.T) {
	tries := map[string]tryFunc{"a single lock": trySingleLock, "a multi-lock": tryMultiLock("b", "a"), "a permit": tryPermit}
	forEachCase(t, modelNodes(3), tries, func(direct *client, try tryFunc) {
		c := newClientInEndlessTie(direct)
		err := errOf(try(c, "job"))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "split the vote")
		c.assertElapsedBetween(2*nodeTimeout, 3*nodeTimeout)
		c.healAndAssertClean()
	})
}

func TestWaitForNodesOutlastsATie(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinksAfter(2*sec, healthy, node2)
		c.unlockAndAssertClean(c.mustAcquire(tryLock, redlock.WaitForNodes(time.Minute)))
	})
}

// A competitor may win at any time, even if a minority is in quarantine. A later lock could repeat its run.
func TestJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(healthy, node2)
		direct.setLinks(temporaryError(node.ErrQuarantine), node2)
		err := c.acquireErr(tryLock, redlock.WaitForNodes(time.Minute), redlock.MinHold(2*sec))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "vote was split")
		c.assertElapsedBetween(sec, sec+250*ms)
	})
}

// Each attempt of a Join makes new inner calls, which must not count the time anew.
func TestJoinedJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(refuseConnections, node1)
		direct.setLinksAfter(800*ms, healthy, node1)
		direct.setLinksAfter(sec+50*ms, healthy, node2)
		joined := multilock.Join(multilock.On(c.Locker, "a"), multilock.On(direct.Locker, "b"))
		c.assertErrorIs(errOf(joined.TryLock(background, redlock.WaitForNodes(time.Minute), redlock.MinHold(2*sec))), redlock.ErrNoQuorum)
	})
}

func TestTryLockWithoutAVoteLeavesTheTieToItsCompetitors(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		c.plantForeignLock(defaultTTL, node1)
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
		c.assertEqual("rounds", direct.requestCount(node.Acquire, node1), 1)
	})
}

// The Wait ends the wait for each rollback before the client has learned of its grant.
func TestTryLockWhoseVoteIsLateStaysInATieForFiveRounds(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(latency(ms, 3*nodeTimeout), node1)
		direct.setLinks(func(w *linkState) { w.timeout = sec }, node1)
		c.assertErrorIs(c.acquireErr(tryLock, redlock.Wait(ms)), redlock.ErrNoQuorum)
		c.assertEqual("rounds", direct.requestCount(node.Acquire, node1), 5)
	})
}

func TestContendedTryLockWithoutQuorumRetriesOnceWithinItsWait(t *testing.T) {
	for wait, rounds := range map[time.Duration]int{nodeTimeout + 20*ms: 1, time.Minute: 2} {
		modelNodes(3).run(t, func(direct *client) {
			c := newClientInEndlessTie(direct)
			direct.setLinks(dropRequests, node1)
			c.assertErrorIs(c.acquireErr(tryLock, redlock.Wait(wait)), redlock.ErrNoQuorum)
			c.assertEqual("rounds", direct.requestCount(node.Acquire, node1), rounds)
		})
	}
}
