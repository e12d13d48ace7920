package transport

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R18: how a hash slot follows its quarantine. Package servercheck tests what the members are asked.

// clusterLag is the failover lag of a fakeServer in a cluster.
const clusterLag = 5 * time.Second

// lagging puts the hash slot in quarantine, and prepares the states in which the roll call finds it.
func (f *fake) lagging(states ...wire.RollCallState) {
	var replies []any
	for _, state := range states {
		replies = append(replies, rollCallReply(state))
	}
	f.master.answer("admit", abstains("quarantine", "9000"))
	f.master.answer("watch", abstains("quarantine", "9000"))
	f.master.answer("look", rollCallReply(wire.RollCallLags))
	f.master.answer("begin", replies...)
	f.master.answer("end", rollCallReply(wire.RollCallProven))
}

func TestQuarantineOfAHashSlotIsFollowedToItsEnd(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"guard client=slot", "guard client=slot mute"} {
		faked(t, settings, func(f *fake) {
			f.lagging(wire.RollCallLags, wire.RollCallTurn, wire.RollCallProven, wire.RollCallBehind, wire.RollCallVotes)
			f.do("2x check -> none") // The second handshake finds that the quarantine is being followed.
			require.Equal(f.t, "the expected lag", f.ExpectedLag(), 0)
			f.do("sleep 10s")
			const owner = "me@127.0.0.1:1"
			require.Equal(f.t, "the server and the known owner at first", fmt.Sprint(f.take("look")[0].words[5:7]), "["+owner+" ]")
			f.wantTimes("begin", "0s 500ms 1s 1.5s 2s")
			f.wantCount("needs catch-up", countIf(f.options.OnNeedsCatchUp != nil))
			f.wantTimes("hang up", "2s")

			ends := f.take("end")
			require.Equal(f.t, "reports", len(ends), 1)
			rules := *f.facts.Rules()
			rules.Lag = clusterLag
			report := wire.RollCall{Step: wire.RollCallEnd, Server: owner, Quarantine: "quarantine 1", LatestClock: f.began}
			require.Equal(f.t, "the report", fmt.Sprint(ends[0].words[2:]), fmt.Sprint(report.Command(&rules, wire.NoReceipt)[2:]))
			f.do("check -> none")
			require.Equal(f.t, "the known owner in the end", f.take("look")[0].words[6], owner)
		})
	}
}

func TestRollCallThatFailsIsTakenUpByThePeriodicCheck(t *testing.T) {
	t.Parallel()
	const withSilentMember = onlyMember + "\nother 127.0.0.1:3@4 slave me 0 0 1 connected"
	turn := rollCallReply(wire.RollCallTurn)
	for _, c := range []struct {
		step            string
		answers         []any
		begins, reports int
		expectedLag     time.Duration
	}{
		{"cluster nodes", []any{onlyMember, io.EOF, onlyMember}, 0, 0, 0},
		{"begin", []any{errNoPermission, turn}, 1, 0, 0},
		{"cluster nodes", []any{onlyMember, onlyMember, errNoPermission, onlyMember}, 1, 0, clusterLag},
		{"info server", []any{"run_id:first", io.EOF, "run_id:first"}, 1, 0, clusterLag},
		{"cluster nodes", []any{onlyMember, onlyMember, withSilentMember, onlyMember}, 1, 0, clusterLag},
		{"end", []any{io.EOF, rollCallReply(wire.RollCallProven)}, 1, 1, clusterLag},
		{"info server", []any{"run_id:first", errNoPermission}, 2, 2, 0}, // A roll call does without the run_id.
	} {
		faked(t, "guard client=slot watching", func(f *fake) {
			f.lagging(wire.RollCallTurn)
			f.master.answer(c.step, c.answers...)
			f.do("check -> none")
			f.do("sleep 900ms")
			f.wantCount("begin", c.begins)
			f.wantCount("end", c.reports)
			require.Equal(f.t, c.step+": the expected lag", f.ExpectedLag(), c.expectedLag)
			f.do("sleep 200ms")
			f.wantTimes("end", "1s")
			require.Equal(f.t, "the expected lag after a success", f.ExpectedLag(), 0)
		})
	}
}

func TestLagIsExpectedWhereNoRollCanBeCalled(t *testing.T) {
	t.Parallel()
	for settings, state := range map[string]wire.RollCallState{
		"guard client=loneslot": wire.RollCallLags,
		"guard client=slot":     wire.RollCallOff,
		"client=slot lag=5s":    wire.RollCallLags,
		"guard lag=5s":          wire.RollCallLags,
	} {
		faked(t, settings+" watching", func(f *fake) {
			f.lagging(state)
			f.master.answer("look", rollCallReply(state))
			f.do("check -> none")
			f.do("sleep 3s")
			f.wantCount("begin", 0)
			require.Equal(f.t, "the expected lag", f.ExpectedLag(), clusterLag)
		})
	}
}

func TestOwnerOfAHashSlotThatVotesIsRecordedOnce(t *testing.T) {
	t.Parallel()
	faked(t, "guard client=slot watching", func(f *fake) {
		f.master.answer("look", rollCallReply(wire.RollCallNoEpoch))
		f.master.answer("begin", rollCallReply(wire.RollCallVotes))
		f.master.answer("watch", []any{"evicted"}, votesWithFloor(7))
		f.do("check -> none")
		f.do("sleep 4500ms")
		f.wantTimes("begin", "2s")
		f.master.answer("watch", abstains("quarantine", "9000"), votesWithFloor(8))
		f.do("sleep 3s")
		f.wantTimes("begin", "5s")
	})
}
