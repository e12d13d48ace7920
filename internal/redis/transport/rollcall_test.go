package transport

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover R18: how a node that is a hash slot monitors its quarantine. A roll call queries the other cluster
// members so that the failover lag can end early. Its script has the steps "look", "begin" and "end". Package
// servercheck tests the queries to the members.

// clusterLag is the failover lag of a fakeServer in a cluster.
const clusterLag = 5 * time.Second

// stubQuarantine puts the hash slot in quarantine. Successive "begin" steps of the roll call return the given states.
func (f *fakeFixture) stubQuarantine(states ...wire.RollCallState) {
	var replies []any
	for _, state := range states {
		replies = append(replies, rollCallReply(state))
	}
	f.master.stubReplies("admit", abstainingStatus("quarantine", "9000"))
	f.master.stubReplies("watch", abstainingStatus("quarantine", "9000"))
	f.master.stubReplies("look", rollCallReply(wire.RollCallLags))
	f.master.stubReplies("begin", replies...)
	f.master.stubReplies("end", rollCallReply(wire.RollCallProven))
}

// A roll call queries all cluster members so that a hash slot's quarantine need not include the failover lag. The
// stubbed states are the successive replies to "begin". The node polls with "begin" every 500 ms until the slot votes.
// It performs one roll call when its turn comes, and reports the result with "end".
func TestHashSlotQuarantineIsPolledUntilItEnds(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"guard client=slot", "guard client=slot nocallbacks"} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			f.stubQuarantine(wire.RollCallLags, wire.RollCallTurn, wire.RollCallProven, wire.RollCallBehind, wire.RollCallVotes)
			f.run("2x check -> none") // The second handshake must not start a second polling loop.
			require.Equal(f.t, "the expected lag", f.ExpectedLag(), 0)
			f.run("sleep 10s")
			const owner = "me@127.0.0.1:1"
			require.Equal(f.t, "the server and the known owner at first", fmt.Sprint(f.takeEvents("look")[0].words[5:7]), "["+owner+" ]")
			f.requireEventTimes("begin", "0s 500ms 1s 1.5s 2s")
			f.requireEventCount("needs catch-up", oneIf(f.options.OnNeedsCatchUp != nil))
			f.requireEventTimes("close conn", "2s")

			ends := f.takeEvents("end")
			require.Equal(f.t, "reports", len(ends), 1)
			rules := *f.facts.Rules()
			rules.Lag = clusterLag
			report := wire.RollCall{Step: wire.RollCallEnd, Server: owner, Quarantine: "quarantine 1", LatestClock: f.startTime}
			require.Equal(f.t, "the report", fmt.Sprint(ends[0].words[2:]), fmt.Sprint(report.Command(&rules, wire.ReceiptOf(ends[0].words))[2:]))
			f.run("check -> none")
			require.Equal(f.t, "the known owner in the end", f.takeEvents("look")[0].words[6], owner)
		})
	}
}

// A roll call queries all cluster members so that a hash slot's quarantine need not include the failover lag. Its
// script starts it with "begin" and reports success with "end". Each row makes one step of the roll call fail, and
// gives the state after 900 ms. The periodic check at 1 s then completes the roll call.
func TestPeriodicCheckRetriesFailedRollCall(t *testing.T) {
	t.Parallel()
	const withUnreachableMember = singleMemberCluster + "\nother 127.0.0.1:3@4 slave me 0 0 1 connected"
	turn := rollCallReply(wire.RollCallTurn)
	for _, c := range []struct {
		step            string
		answers         []any
		begins, reports int
		expectedLag     time.Duration
	}{
		{"cluster nodes", []any{singleMemberCluster, io.EOF, singleMemberCluster}, 0, 0, 0},
		{"begin", []any{errNoPermission, turn}, 1, 0, 0},
		{"cluster nodes", []any{singleMemberCluster, singleMemberCluster, errNoPermission, singleMemberCluster}, 1, 0, clusterLag},
		{"info server", []any{"run_id:first", io.EOF, "run_id:first"}, 1, 0, clusterLag},
		{"cluster nodes", []any{singleMemberCluster, singleMemberCluster, withUnreachableMember, singleMemberCluster}, 1, 0, clusterLag},
		{"end", []any{io.EOF, rollCallReply(wire.RollCallProven)}, 1, 1, clusterLag},
		{"info server", []any{"run_id:first", errNoPermission}, 2, 2, 0}, // A roll call does not need the run_id.
	} {
		runWithFakes(t, "guard client=slot watching", func(f *fakeFixture) {
			f.stubQuarantine(wire.RollCallTurn)
			f.master.stubReplies(c.step, c.answers...)
			f.run("check -> none")
			f.run("sleep 900ms")
			f.requireEventCount("begin", c.begins)
			f.requireEventCount("end", c.reports)
			require.Equal(f.t, c.step+": the expected lag", f.ExpectedLag(), c.expectedLag)
			f.run("sleep 200ms")
			f.requireEventTimes("end", "1s")
			require.Equal(f.t, "the expected lag after a success", f.ExpectedLag(), 0)
		})
	}
}

// A roll call queries all cluster members so that a hash slot's quarantine need not include the failover lag. No roll
// call begins if the client cannot query the members, the server reports RollCallOff, the restart guard is off, or the
// node is not a hash slot.
func TestFullLagIsExpectedWithoutRollCall(t *testing.T) {
	t.Parallel()
	for settings, state := range map[string]wire.RollCallState{
		"guard client=slot-no-members": wire.RollCallLags,
		"guard client=slot":            wire.RollCallOff,
		"client=slot lag=5s":           wire.RollCallLags,
		"guard lag=5s":                 wire.RollCallLags,
	} {
		runWithFakes(t, settings+" watching", func(f *fakeFixture) {
			f.stubQuarantine(state)
			f.master.stubReplies("look", rollCallReply(state))
			f.run("check -> none")
			f.run("sleep 3s")
			f.requireEventCount("begin", 0)
			require.Equal(f.t, "the expected lag", f.ExpectedLag(), clusterLag)
		})
	}
}

// The "begin" step records which master owns the slot. It runs when a periodic check first finds the slot voting (at 2
// s), and again only for the next quarantine (at 5 s).
func TestOwnerOfAHashSlotThatVotesIsRecordedOnce(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard client=slot watching", func(f *fakeFixture) {
		f.master.stubReplies("look", rollCallReply(wire.RollCallNoEpoch))
		f.master.stubReplies("begin", rollCallReply(wire.RollCallVotes))
		f.master.stubReplies("watch", []any{"evicted"}, votingStatusWithFloor(7))
		f.run("check -> none")
		f.run("sleep 4500ms")
		f.requireEventTimes("begin", "2s")
		f.master.stubReplies("watch", abstainingStatus("quarantine", "9000"), votingStatusWithFloor(8))
		f.run("sleep 3s")
		f.requireEventTimes("begin", "5s")
	})
}
