package fleet

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestBootstrapErrorSuggestsForceOnlyWhereItHelps(t *testing.T) {
	for state, c := range map[protocol.State]struct {
		wantText    string
		offersForce bool
	}{
		protocol.StateEpoch:   {"node1: has been used before", true},
		protocol.StateKeys:    {"node1: contains keys", true},
		protocol.StateEvicted: {"node1: has evicted keys", true},
		protocol.StateReplica: {"node1: is a replica", false},
		protocol.StateValid:   {"1 of 3 nodes are already voting", false},
	} {
		runInVirtualTime(t, string(state), func(t *testing.T) {
			f := newStubFleet(3)
			f.nodes[1].state = state
			err := f.Bootstrap(t.Context())
			requireErrorIsAndContains(t, err, errs.ErrConfig, c.wantText)
			require.Equal(t, "offers --force", strings.Contains(err.Error(), "--force"), c.offersForce)
			require.Equal(t, "mentions voting nodes", strings.Contains(err.Error(), "already voting"), state == protocol.StateValid)
			require.Equal(t, "Vouch requests", f.countReceived(protocol.OpVouch), 0)
		})
	}
}

// Bootstrap reads the state of each node (Survey), and then lets the node vote without a quarantine (Vouch). The Vouch
// request carries the node's identity, a token floor above the fastest clock, and a deadline. allowance is the expected
// time from the start of the call to that deadline.
func TestVouchRequestIsDerivedFromTheSurvey(t *testing.T) {
	for name, c := range map[string]struct {
		force                 bool
		surveyTime, allowance time.Duration
	}{
		"a quick survey":        {false, time.Second, 1500 * time.Millisecond},
		"a slow survey":         {false, time.Minute, time.Minute + 500*time.Millisecond},
		"a quick forced survey": {true, time.Second, 1500 * time.Millisecond},
		"a slow forced survey":  {true, time.Minute, quarantine},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newStubFleet(3)
			f.nodes[1].clockAhead = time.Hour
			f.beforeReply = func(n *stubNode, req protocol.Request) {
				if n == f.nodes[2] && req.Op == protocol.OpSurvey && len(n.received(protocol.OpSurvey)) == 1 {
					time.Sleep(c.surveyTime)
				}
			}
			wanted := protocol.Vouch{
				Identity: f.nodes[0].identity,
				Floor:    microsFromNow(time.Hour + maxTokenLeadOverClock + bootstrapMargin),
				Deadline: microsFromNow(c.allowance),
				MaxTTL:   quarantine,
				Force:    c.force,
			}
			if c.force {
				require.NoError(t, ForceBootstrap(t.Context(), f.Admin))
			} else {
				require.NoError(t, f.Bootstrap(t.Context()))
			}
			require.Equal(t, "vouch", protocol.ParametersOf[protocol.Vouch](&f.nodes[0].received(protocol.OpVouch)[0]), wanted)
			require.Equal(t, "next proposal", f.tokens.Propose(), wanted.Floor+1)
		})
	}
}

// Bootstrap reads the node's clock twice. Only the delay of the faster reply is deducted from the 1.5 s for which the
// Vouch request is valid.
func TestVouchDeadlineUsesTheFasterClockReading(t *testing.T) {
	const quick, slow = 1200 * time.Millisecond, 2 * time.Second
	for name, delays := range map[string][]time.Duration{"first": {quick, slow}, "second": {slow, quick}} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newStubFleet(1)
			f.nodes[0].replyDelays = delays
			require.NoError(t, f.Bootstrap(t.Context()))
			vouch := protocol.ParametersOf[protocol.Vouch](&f.nodes[0].received(protocol.OpVouch)[0])
			require.Equal(t, "deadline", vouch.Deadline, microsFromNow(1500*time.Millisecond-quick))
		})
	}
}

// Bootstrap reads the node's clock with two Survey requests, and the clock is set back an hour in between. The Vouch
// request, which lets the node vote, must expire 1.5 s after the second reading.
func TestClockStepBackDoesNotExtendVouchDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newStubFleet(1)
		f.nodes[0].replyDelays = []time.Duration{2 * time.Second}
		f.beforeReply = func(n *stubNode, _ protocol.Request) {
			if len(n.received(protocol.OpSurvey)) > 1 {
				n.clockAhead = -time.Hour
			}
		}
		require.NoError(t, f.Bootstrap(t.Context()))
		vouch := protocol.ParametersOf[protocol.Vouch](&f.nodes[0].received(protocol.OpVouch)[0])
		require.Equal(t, "deadline", vouch.Deadline, microsFromNow(1500*time.Millisecond-time.Hour))
	})
}

// A scan of the node takes 30 pages. ForceBootstrap accepts existing keys, so it does not need the scan.
func TestLargeDatabaseIsScannedOnlyForLocks(t *testing.T) {
	const pages = 30
	newLargeFleet := func() *stubFleet {
		f := newStubFleet(1)
		f.beforeReply = func(n *stubNode, _ protocol.Request) {
			time.Sleep(200 * time.Millisecond)
			n.state = protocol.StateMore
			if len(n.received(protocol.OpSurvey))%pages == 0 {
				n.state = protocol.StateBlank
			}
		}
		return f
	}
	runInVirtualTime(t, "Bootstrap scans once, and then reads the clock", func(t *testing.T) {
		f := newLargeFleet()
		require.NoError(t, f.Bootstrap(t.Context()))
		require.Equal(t, "pages", f.countReceived(protocol.OpSurvey), pages+1)
	})
	runInVirtualTime(t, "ForceBootstrap reads one page", func(t *testing.T) {
		f := newLargeFleet()
		require.NoError(t, ForceBootstrap(t.Context(), f.Admin))
		require.Equal(t, "pages", f.countReceived(protocol.OpSurvey), 1)
	})
}

// Node 2 refuses the first Bootstrap, which succeeds on the other nodes. A later call may finish the job only if it
// comes soon and node 2 is unchanged.
func TestPartialBootstrapResumesOnlyIfNoNodeCanHaveVoted(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(ctx context.Context, f *stubFleet)
		resumes   bool
	}{
		"just in time":         {func(context.Context, *stubFleet) { time.Sleep(quarantine/2 - 1) }, true},
		"after half a MaxTTL":  {func(context.Context, *stubFleet) { time.Sleep(quarantine / 2) }, false},
		"a node has restarted": {func(_ context.Context, f *stubFleet) { f.nodes[2].identity = "other" }, false},
		"a node has keys":      {func(_ context.Context, f *stubFleet) { f.nodes[2].state = protocol.StateKeys }, false},
		"a node is flushed after the second call": {func(ctx context.Context, f *stubFleet) {
			_ = f.Bootstrap(ctx)
			f.nodes[2].state = protocol.StateBlank
		}, false},
		"a node is flushed after all were seen to vote": {func(ctx context.Context, f *stubFleet) {
			f.nodes[2].startVoting()
			_ = f.Bootstrap(ctx)
			f.nodes[2].state = protocol.StateBlank
		}, false},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newStubFleet(3)
			f.nodes[2].replyByOp[protocol.OpVouch] = refused
			requireErrorIsAndContains(t, f.Bootstrap(t.Context()), errs.ErrVouchRefused, "wait 10s")
			clear(f.nodes[2].replyByOp)
			c.meanwhile(t.Context(), f)
			err := f.Bootstrap(t.Context())
			if c.resumes {
				require.NoError(t, err)
			} else {
				requireErrorIsAndContains(t, err, errs.ErrConfig, "2 of 3 nodes are already voting")
			}
			require.Equal(t, "Vouch requests for a node that votes", len(f.nodes[0].received(protocol.OpVouch)), 1)
		})
	}
}

func TestForceBootstrapChangesNothingIfALockMayBeHeld(t *testing.T) {
	withList := func(reply protocol.Reply) func(*stubNode) {
		return func(n *stubNode) {
			n.mark.LongLockTTL = time.Hour
			n.replyByOp[protocol.OpReadLongLocks] = reply
		}
	}
	for name, c := range map[string]struct {
		change   func(*stubNode)
		sentinel error
		wantText string
	}{
		"a replica":                        {func(n *stubNode) { n.state = protocol.StateReplica }, errs.ErrConfig, "node0: is a replica"},
		"a voter":                          {(*stubNode).startVoting, errs.ErrConfig, "1 of 3 nodes are already voting"},
		"a long lock":                      {func(n *stubNode) { n.addLongLock("k", time.Minute) }, errs.ErrConfig, `node0: lock "k" is held for another 1m0s`},
		"reading the long locks is denied": {withList(denied), errs.ErrConfig, "all lock keys"},
		"reading the long locks times out": {withList(timedOut), errs.ErrNoQuorum, "node0: no answer"},
		"a failed handshake":               {withList(handshakeFailed), errs.ErrNoQuorum, "node0: NOPERM"},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			first, second := newStubFleet(3), newStubFleet(3)
			c.change(second.nodes[0])
			requireErrorIsAndContains(t, ForceBootstrap(t.Context(), first.Admin, second.Admin), c.sentinel, c.wantText)
			require.Equal(t, "Vouch requests", first.countReceived(protocol.OpVouch)+second.countReceived(protocol.OpVouch), 0)
		})
	}
}

// One group already votes, and the other does not. Only the second gets Vouch requests, which let a node vote. They
// carry a floor above the highest fencing counter, and the longest MaxTTL of both groups.
func TestForceBootstrapKeepsTheHighestCounterAndTheLongestMaxTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		voting, waiting := newVotingFleet(3), newStubFleet(3)
		voting.nodes[1].mark.MaxTTL = time.Minute
		waiting.nodes[0].endQuarantine()
		waiting.nodes[1].mark.TokenBound = microsFromNow(time.Hour)
		waiting.nodes[2].addLongLock("gone", 0)
		require.NoError(t, ForceBootstrap(t.Context(), voting.Admin, waiting.Admin))
		require.Equal(t, "Vouch requests in the group that votes", voting.countReceived(protocol.OpVouch), 0)
		require.Equal(t, "Vouch requests in the other", waiting.countReceived(protocol.OpVouch), 3)
		require.Equal(t, "lists read", waiting.countReceived(protocol.OpReadLongLocks), 1)
		vouch := protocol.ParametersOf[protocol.Vouch](&waiting.nodes[0].received(protocol.OpVouch)[0])
		require.Equal(t, "floor", vouch.Floor, microsFromNow(time.Hour+maxTokenLeadOverClock))
		require.Equal(t, "MaxTTL", vouch.MaxTTL, time.Minute)
		requireErrorIsAndContains(t, ForceBootstrap(t.Context(), voting.Admin, waiting.Admin), errs.ErrConfig, "all nodes are already voting")
	})
}

// Node 0 needs to catch up, node 1 votes and has a long lock, and node 2 is unresponsive. The catch-up may be forced
// only if the unresponsive node is what blocks it. caughtUp lists the nodes on which it was forced.
func TestEndWaitsForSilentNodes(t *testing.T) {
	for name, c := range map[string]struct {
		size     int
		change   func(f *stubFleet)
		caughtUp string
	}{
		"too few sources":              {3, func(*stubFleet) {}, "node0"},
		"all nodes answer":             {3, func(f *stubFleet) { f.nodes[2].failure = nil }, ""},
		"enough nodes vote":            {5, func(*stubFleet) {}, ""},
		"there are no long locks":      {3, func(f *stubFleet) { f.nodes[1].mark.LongLockTTL = 0 }, ""},
		"the node stops":               {3, func(f *stubFleet) { f.nodes[0].replyByOp[protocol.OpSurvey] = timedOut }, ""},
		"the catch-up request is lost": {3, func(f *stubFleet) { f.nodes[0].replyByOp[protocol.OpCatchUp] = timedOut }, ""},
		"the quarantine continues":     {3, func(f *stubFleet) { f.nodes[0].replyByOp[protocol.OpCatchUp] = refused }, ""},
		"the Locker is closed meanwhile": {3, func(f *stubFleet) {
			f.nodes[0].replyByOp[protocol.OpCatchUp] = refused
			time.AfterFunc(time.Millisecond, func() { close(f.closing) })
		}, ""},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newVotingFleet(c.size)
			f.nodes[0].endQuarantine()
			f.nodes[1].addLongLock("k", time.Hour)
			f.nodes[2].endQuarantine()
			f.nodes[2].failure = &timedOut
			c.change(f)
			began := time.Now()
			require.Equal(t, "caught up", strings.Join(EndWaitsForSilentNodes(t.Context(), f.Admin), " "), c.caughtUp)
			if c.caughtUp != "" {
				require.Equal(t, "time taken", time.Since(began), 0)
				require.Equal(t, "copied locks", len(copiedPages(f.nodes[0])), 1)
			}
		})
	}
}
