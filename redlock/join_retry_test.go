package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// joinWithHeldSecondName joins the free lock "a" on c with the lock "x" on another fleet, where a foreign client holds it for heldFor. The second Locker waits for backoff before each retry.
func joinWithHeldSecondName(c *client, heldFor, backoff time.Duration) *multilock.Set {
	second := modelNodes(len(c.links), retryEvery(backoff), withoutObserver).build(c.T)
	second.plantForeignLock(heldFor)
	return multilock.Join(multilock.On(c.Locker, "a"), multilock.On(second.Locker, "x"))
}

// Each retry of a Join returns its share of the admission limit, so Joins can retry more often than
// the limit admits rounds concurrently.
func TestJoinRetriesDoNotUseUpTheAdmissionLimit(t *testing.T) {
	const calls, backoff = 150, 10 * ms
	modelNodes(1, withoutObserver).run(t, func(c *client) {
		const fourRetries = 4 * (backoff + 4*ms) // An attempt takes two round trips of 2 ms.
		joined := joinWithHeldSecondName(c, calls*fourRetries+sec, backoff)
		for range calls {
			c.assertErrorIs(errOf(joined.Lock(background, redlock.Wait(fourRetries+ms))), redlock.ErrHeld)
		}
		set, err := joined.Lock(background, redlock.Wait(3*sec))
		if err != nil {
			c.Fatal(err)
		}
		c.assertNoError(set.Unlock(background))
	})
}

// If the context is cancelled in the middle of a retry, the error still says why the Join had to wait.
func TestJoinThatGivesUpInARetryReportsTheLastRefusal(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.setLinksAfter(500*ms, latency(100*ms, 100*ms))
		_, err := set.Lock(c.ctxWithTimeout(1100 * ms))
		c.assertErrorIs(err, context.DeadlineExceeded, redlock.ErrHeld)
		c.assertEqual("rounds for the first name", len(c.roundTimes()), 2)
	})
}

// An attempt that begins when Wait is over could not get beyond its first part.
func TestJoinSendsNothingOnceWaitIsOver(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.assertErrorIs(errOf(set.Lock(background, redlock.Wait(500*ms))), redlock.ErrHeld)
		c.assertEqual("rounds for the first name", len(c.roundTimes()), 1)
	})
}

// joinOfNewLockers returns count Lockers that have a node each, in the order in which multi-locks acquire them, and the multi-lock of
// the name "x" at all of them.
func joinOfNewLockers(t *testing.T, count int) ([]*client, *multilock.Set) {
	var lockers []*client
	var members []multilock.Member
	for range count {
		locker := modelNodes(1, withoutObserver).build(t)
		lockers = append(lockers, locker)
		members = append(members, multilock.On(locker.Locker, "x"))
	}
	return lockers, multilock.Join(members...)
}

// After a few attempts, the Join waits for the contended lock alone instead of repeatedly acquiring the free ones.
func TestJoinLeavesItsOtherLocksAloneWhileOneIsHeld(t *testing.T) {
	forEachValue(t, modelNodes(1), []int{1, 2}, func(c *client, busy int) {
		lockers, joined := joinOfNewLockers(c.T, 3)
		lockers[busy].plantForeignLock(3 * sec)
		set, err := joined.Lock(background, redlock.Wait(4*sec))
		if err != nil {
			c.Fatal(err)
		}
		c.assertEqual("rounds for the first name", len(lockers[0].roundTimes()), 5)
		c.assertNoError(set.Unlock(background))
	})
}

func TestJoinLeavesItsOtherLocksAloneWhileALockerIsDown(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].setLinks(refuseConnections)
		c.assertErrorIs(errOf(joined.Lock(background, redlock.Wait(3*sec))), redlock.ErrNoQuorum)
		c.assertEqual("rounds for the first name", len(lockers[0].roundTimes()), 4)
	})
}

func TestJoinWithFailOnNoQuorumLeavesItsFreeLockAloneToo(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].plantForeignLock(time.Hour)
		c.assertErrorIs(errOf(joined.Lock(background, redlock.FailOnNoQuorum(), redlock.Wait(3*sec))), redlock.ErrHeld)
		c.assertEqual("rounds for the first name", len(lockers[0].roundTimes()), 4)
	})
}

func TestJoinTryLockKeepsItsOrderWhileItWaitsForNodes(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].setLinks(refuseConnections)
		time.AfterFunc(sec, func() { lockers[0].plantForeignLock(time.Hour) })
		c.assertErrorIs(errOf(joined.TryLock(background, redlock.WaitForNodes(2*sec), redlock.MinHold(8*sec))), redlock.ErrHeld)
	})
}
