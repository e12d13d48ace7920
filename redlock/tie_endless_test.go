package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// This file tests how long a try stays in a tie that does not end.

func TestTieThatNeverEndsIsGivenUp(t *testing.T) {
	tries := map[string]tryKind{"a name": tryName, "a set": trySet("b", "a"), "a permit": tryPermit}
	rows(t, modelled(3), tries, func(direct *client, try tryKind) {
		c := inEndlessTie(direct)
		err := errOf(try(c, "job"))
		c.is(err, redlock.ErrNoQuorum)
		c.says(err, "split the vote")
		c.within(2*nodeTimeout, 3*nodeTimeout)
		c.clean()
	})
}

func TestWaitForNodesOutlastsATie(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.setAfter(2*sec, well, 2)
		c.done(c.get(trying, redlock.WaitForNodes(time.Minute)))
	})
}

// A rival may win at any time, even if a minority is in quarantine. A later lock could repeat its run.
func TestJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(well, 2)
		direct.set(faulty(node.ErrQuarantine), 2)
		err := c.err(trying, redlock.WaitForNodes(time.Minute), redlock.MinHold(2*sec))
		c.is(err, redlock.ErrNoQuorum)
		c.says(err, "vote was split")
		c.within(sec, sec+250*ms)
	})
}

// Each attempt of a Join makes new inner calls, which must not count the time anew.
func TestJoinedJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(dead, 1)
		direct.setAfter(800*ms, well, 1)
		direct.setAfter(sec+50*ms, well, 2)
		joined := multilock.Join(multilock.On(c.Locker, "a"), multilock.On(direct.Locker, "b"))
		c.is(errOf(joined.TryLock(background, redlock.WaitForNodes(time.Minute), redlock.MinHold(2*sec))), redlock.ErrNoQuorum)
	})
}

func TestTryWithoutAVoteLeavesTheTieToItsRivals(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		c.seize(ttl, 1)
		c.is(c.err(trying), redlock.ErrHeld)
		c.same("rounds", direct.count(node.Acquire, 1), 1)
	})
}

// The Wait ends the wait for each roll-back before the client has learned of its grant.
func TestTryWhoseVoteIsLateStaysInATieForFiveRounds(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(takes(ms, 3*nodeTimeout), 1)
		direct.set(func(w *weather) { w.timeout = sec }, 1)
		c.is(c.err(trying, redlock.Wait(ms)), redlock.ErrNoQuorum)
		c.same("rounds", direct.count(node.Acquire, 1), 5)
	})
}

func TestTryThatLacksVotesBesideARivalAsksOnceMoreWithinItsWait(t *testing.T) {
	for wait, rounds := range map[time.Duration]int{nodeTimeout + 20*ms: 1, time.Minute: 2} {
		modelled(3).play(t, func(direct *client) {
			c := inEndlessTie(direct)
			direct.set(hung, 1)
			c.is(c.err(trying, redlock.Wait(wait)), redlock.ErrNoQuorum)
			c.same("rounds", direct.count(node.Acquire, 1), rounds)
		})
	}
}
