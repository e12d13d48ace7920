package broadcast_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// grantingNode grants every request, unless dropsWhenDecided is set and the other nodes have already decided.
type grantingNode struct {
	dropsWhenDecided bool
}

func (grantingNode) Addr() string { return "granting" }

func (n grantingNode) Send(req protocol.Request, done func(protocol.Reply)) {
	if n.dropsWhenDecided {
		select {
		case <-req.Decided:
			done(protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrWithdrawn})
			return
		default:
		}
	}
	done(protocol.Reply{Vote: quorum.Granted, Sent: true})
}

// newGroupWithSlowLastNode returns three nodes. The last one drops requests that the others have already decided.
func newGroupWithSlowLastNode() *broadcast.Group {
	return &broadcast.Group{
		Nodes:    fakenode.All(grantingNode{}, grantingNode{}, grantingNode{dropsWhenDecided: true}),
		Settings: &settings.Locker{TTL: time.Minute},
		Clock:    bootclock.New(bootclock.System),
	}
}

// A slow node may skip a key listing (Scan) that the other nodes have answered. A Survey reads the state of each
// individual node, so it needs every reply.
func TestSlowNodeMayDropAScanButNotASurvey(t *testing.T) {
	wantVotes := map[protocol.Op]quorum.Vote{protocol.OpScan: quorum.Unknown, protocol.OpSurvey: quorum.Granted}
	for op, want := range wantVotes {
		tally, err := newGroupWithSlowLastNode().GatherPages(t.Context(), func(int) protocol.Request { return protocol.Request{Op: op} })
		if err != nil {
			t.Fatal(err)
		}
		if got := tally.Votes[2]; got != want {
			t.Errorf("%v: the slow node's vote is %v, want %v", op, got, want)
		}
	}
}

func TestDispatchLeavesKnownVotesOnTheStack(t *testing.T) {
	group := newGroupWithSlowLastNode()
	without := testing.AllocsPerRun(100, func() {
		b := group.NewGather(protocol.Request{})
		b.Dispatch(b, nil, quorum.Bid{})
	})
	with := testing.AllocsPerRun(100, func() {
		b := group.NewGather(protocol.Request{})
		b.Dispatch(b, make([]quorum.Vote, 3), quorum.Bid{})
	})
	if with > without {
		t.Errorf("a broadcast makes %v allocations with known votes, and %v without", with, without)
	}
}

// With WaitForMajority, requests keep waiting for slow nodes until a majority has voted or can no longer vote, even if
// the round is already lost.
func TestWaitForMajorityOutlastsALostRound(t *testing.T) {
	for name, test := range map[string]struct {
		replies   replies
		wantWaits bool
	}{
		"half of the nodes refuse":      {replies{refused, refused, pending, pending}, true},
		"one refuses and one is down":   {replies{refused, unsent, pending}, true},
		"a majority has voted":          {replies{refused, refused, granted, pending}, false},
		"a majority can no longer vote": {replies{refused, unsent, unsent, pending}, false},
	} {
		b := newBroadcast(protocol.OpSlots, len(test.replies))
		b.WaitForMajority()
		recordReplies(b, test.replies)
		require.Equal(t, name, b.StallTimeout().Lasts(), test.wantWaits)
	}
}
