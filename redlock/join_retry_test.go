package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// joinWithHeldSecondName returns a set of the free name "a" on c and the name "x" on other nodes,
// where a stranger holds it for heldFor. The second Locker pauses for backOff before each retry.
func joinWithHeldSecondName(c *client, heldFor, backOff time.Duration) *multilock.Set {
	second := modelled(len(c.links), every(backOff), unobserved).build(c.T)
	second.seize(heldFor)
	return multilock.Join(multilock.On(c.Locker, "a"), multilock.On(second.Locker, "x"))
}

// Each retry of a Join returns its share of the admission limit, so Joins can retry more often than
// the limit admits rounds at once.
func TestJoinRetriesDoNotUseUpTheAdmissionLimit(t *testing.T) {
	const calls, backOff = 150, 10 * ms
	modelled(1, unobserved).play(t, func(c *client) {
		const fourRetries = 4 * (backOff + 4*ms) // An attempt takes two round trips of 2 ms.
		joined := joinWithHeldSecondName(c, calls*fourRetries+sec, backOff)
		for range calls {
			c.is(errOf(joined.Lock(background, redlock.Wait(fourRetries+ms))), redlock.ErrHeld)
		}
		set, err := joined.Lock(background, redlock.Wait(3*sec))
		if err != nil {
			c.Fatal(err)
		}
		c.ok(set.Unlock(background))
	})
}

// If the context ends in the middle of a retry, the error still says why the Join had to wait.
func TestJoinThatGivesUpInARetryReportsTheLastRefusal(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.setAfter(500*ms, takes(100*ms, 100*ms))
		_, err := set.Lock(c.ending(1100 * ms))
		c.is(err, expired, redlock.ErrHeld)
		c.same("rounds for the first name", len(c.rounds()), 2)
	})
}

// An attempt that begins when Wait is over could not get beyond its first part.
func TestJoinSendsNothingOnceWaitIsOver(t *testing.T) {
	modelled(1).play(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.is(errOf(set.Lock(background, redlock.Wait(500*ms))), redlock.ErrHeld)
		c.same("rounds for the first name", len(c.rounds()), 1)
	})
}

// joinOfNewLockers returns count Lockers that have a node each, in the order in which sets take them, and the set of
// the name "x" at all of them.
func joinOfNewLockers(t *testing.T, count int) ([]*client, *multilock.Set) {
	var lockers []*client
	var members []multilock.Member
	for range count {
		locker := modelled(1, unobserved).build(t)
		lockers = append(lockers, locker)
		members = append(members, multilock.On(locker.Locker, "x"))
	}
	return lockers, multilock.Join(members...)
}

func TestJoinLeavesItsOtherNamesAloneWhileOneIsHeld(t *testing.T) {
	each(t, modelled(1), []int{1, 2}, func(c *client, busy int) {
		lockers, joined := joinOfNewLockers(c.T, 3)
		lockers[busy].seize(3 * sec)
		set, err := joined.Lock(background, redlock.Wait(4*sec))
		if err != nil {
			c.Fatal(err)
		}
		c.same("rounds for the first name", len(lockers[0].rounds()), 5)
		c.ok(set.Unlock(background))
	})
}

func TestJoinLeavesItsOtherNamesAloneWhileALockerIsDown(t *testing.T) {
	modelled(1).play(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].set(dead)
		c.is(errOf(joined.Lock(background, redlock.Wait(3*sec))), redlock.ErrNoQuorum)
		c.same("rounds for the first name", len(lockers[0].rounds()), 4)
	})
}

func TestJoinWithFailOnNoQuorumLeavesItsFreeNameAloneToo(t *testing.T) {
	modelled(1).play(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].seize(time.Hour)
		c.is(errOf(joined.Lock(background, redlock.FailOnNoQuorum(), redlock.Wait(3*sec))), redlock.ErrHeld)
		c.same("rounds for the first name", len(lockers[0].rounds()), 4)
	})
}

func TestJoinThatTriesKeepsItsOrderWhileItWaitsForNodes(t *testing.T) {
	modelled(1).play(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].set(dead)
		time.AfterFunc(sec, func() { lockers[0].seize(time.Hour) })
		c.is(errOf(joined.TryLock(background, redlock.WaitForNodes(2*sec), redlock.MinHold(8*sec))), redlock.ErrHeld)
	})
}
