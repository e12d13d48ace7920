package broadcast_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

func TestBroadcastSignals(t *testing.T) {
	for title, row := range map[string]struct {
		replies                          replies
		majorityVoted, decided, complete bool
	}{
		"one vote":                   {replies{granted, pending, pending}, false, false, false},
		"one vote and a failure":     {replies{refused, silent, pending, pending, pending}, false, false, false},
		"a majority that disagrees":  {replies{granted, refused, pending}, true, false, false},
		"a majority that agrees":     {replies{granted, granted, pending}, true, true, false},
		"a majority that has failed": {replies{silent, unsent, pending}, true, true, false},
		"all nodes":                  {replies{granted, refused, granted}, true, true, true},
	} {
		b := newBroadcast(protocol.OpAcquire, len(row.replies))
		requestedEarly := b.MajorityVoted()
		b.TrackCompletion(make(chan struct{}))
		recordReplies(b, row.replies)
		require.Equal(t, title+": MajorityVoted", isClosed(requestedEarly), row.majorityVoted)
		require.Equal(t, title+": the requests wait out a stall", b.Request.StallTimeout.Lasts(), !row.majorityVoted)
		require.Equal(t, title+": Decided", isClosed(b.Decided()), row.decided)
		require.Equal(t, title+": the nodes may drop the request", isClosed(b.Request.Decided), row.decided)
		require.Equal(t, title+": Complete", isClosed(b.Complete()), row.complete)
	}
}

// The same split vote fails an acquire as Held. For an existing lock, Held would mean that it is lost, so the outcome
// is only NoQuorum.
func TestOnlyAMajorityOfRefusalsLosesAnExistingLock(t *testing.T) {
	split := replies{granted, refused, silent}
	require.Equal(t, "acquire", recordReplies(newBroadcast(protocol.OpAcquire, 3), split).Outcome, quorum.Held)
	for _, op := range []protocol.Op{protocol.OpExtend, protocol.OpRelease, protocol.OpHandoff, protocol.OpExpire, protocol.OpResume} {
		require.Equal(t, op.String(), recordReplies(newBroadcast(op, 3), split).Outcome, quorum.NoQuorum)
	}
}

// The columns are the outcomes of an extension by default, with ExcuseDataLoss, and with IgnoreDataLoss.
func TestRefusalsAfterDataLoss(t *testing.T) {
	grantedWhileEmptied := protocol.Reply{Vote: quorum.Granted, State: protocol.StateBlank}
	for title, row := range map[string]struct {
		replies                 replies
		plain, excused, ignored quorum.Outcome
	}{
		"half lost their data":     {replies{granted, granted, lostData, lostData}, quorum.Held, quorum.NoQuorum, quorum.NoQuorum},
		"a majority lost its data": {replies{granted, lostData, lostData}, quorum.Held, quorum.Held, quorum.NoQuorum},
		"half have refused":        {replies{granted, granted, refused, refused}, quorum.Held, quorum.Held, quorum.Held},
		"a grant always counts":    {replies{grantedWhileEmptied}, quorum.Won, quorum.Won, quorum.Won},
	} {
		outcomeWith := func(configure func(*broadcast.Broadcast)) quorum.Outcome {
			b := newBroadcast(protocol.OpExtend, len(row.replies))
			configure(b)
			return recordReplies(b, row.replies).Outcome
		}
		require.Equal(t, title, outcomeWith(func(*broadcast.Broadcast) {}), row.plain)
		require.Equal(t, title+", excused", outcomeWith((*broadcast.Broadcast).ExcuseDataLoss), row.excused)
		require.Equal(t, title+", ignored", outcomeWith((*broadcast.Broadcast).IgnoreDataLoss), row.ignored)
	}
}

func TestDropPlainGrantsKeepsRepliesNeededForErrors(t *testing.T) {
	for title, row := range map[string]struct {
		replies   replies
		keepsLast bool
	}{
		"a grant":                       {replies{granted, granted, granted}, false},
		"a withdrawal after the win":    {replies{granted, granted, withdrawn}, false},
		"a withdrawal before the win":   {replies{granted, pending, withdrawn}, true},
		"a failure, even after the win": {replies{granted, granted, silent}, true},
	} {
		b := newBroadcast(protocol.OpAcquire, 3)
		b.DropPlainGrants()
		require.Equal(t, title+" is kept", recordReplies(b, row.replies).Replies[2].Vote != quorum.Pending, row.keepsLast)
	}
}

func TestClockIsReadOnlyWhileTheOutcomeIsOpen(t *testing.T) {
	b := newBroadcast(protocol.OpAcquire, 5)
	readings := 0
	for i := range 5 {
		b.RecordLocked(i, &granted, func() time.Time {
			readings++
			return b.Start
		})
	}
	require.Equal(t, "readings", readings, 3)
}

// The stall timeout is how long a request may wait for a stalled node. It is at most a third of the TTL.
func TestStallTimeoutIsLimitedByTheTTLTheSettingAndTheSender(t *testing.T) {
	group := groupOf(3, nil)
	limitFor := func(ttl, ofSender time.Duration) time.Duration {
		b := group.New(protocol.Request{TTL: ttl}, time.Now(), new(sync.Mutex))
		b.LimitStallTimeout(ofSender)
		return b.Request.StallTimeout.Limit
	}
	require.Equal(t, "a short TTL", limitFor(3*time.Second, time.Hour), time.Second)
	require.Equal(t, "a long TTL", limitFor(time.Hour, time.Hour), group.Settings.StallTimeout)
	require.Equal(t, "a sender with a lower limit", limitFor(time.Hour, time.Second), time.Second)

	group.Settings.StallTimeout = 0
	require.Equal(t, "without a stall timeout", group.NewGather(protocol.Request{}).Request.StallTimeout, nil)
}

func TestRoundMustEndWithinTheShortestQuarantine(t *testing.T) {
	group := groupOf(3, nil)
	b := group.NewGather(protocol.Request{TTL: time.Hour})
	end := b.Start.Add(group.Settings.MinQuarantine - group.Settings.Drift(group.Settings.MinQuarantine))
	require.Equal(t, "just before the end", b.WithinQuarantine(end.Add(-1)), true)
	require.Equal(t, "at the end", b.WithinQuarantine(end), false)
	group.Settings.RestartGuard = false
	require.Equal(t, "without the guard", b.WithinQuarantine(end), true)
}

// Node 0 is skipped because its vote is known, and only node 2 is asked to repair the key. A direct send requires both
// that the group allows it and that the sender waits for the reply.
func TestSendWithAdaptsRequestToEachNode(t *testing.T) {
	presence := quorum.NewClaim(3)
	presence.Handed(0, 1)
	presence.Handed(1, 1)
	presence.Won(quorum.Bid{})
	repairOfTheLast := presence.Extend(true)

	var sent []string
	group := groupOf(3, func(i int, req protocol.Request, done func(protocol.Reply)) {
		sent = append(sent, fmt.Sprint(i, req.Repair))
		done(granted)
	})
	b := group.NewGather(protocol.Request{})
	b.SendWith(broadcast.Delivery{KnownVotes: []quorum.Vote{quorum.Refused, quorum.Pending, quorum.Pending}, Repairs: repairOfTheLast})
	require.Equal(t, "nodes and repairs", fmt.Sprint(sent), "[1 false 2 true]")
	require.Equal(t, "the known vote", b.Tally().Votes[0], quorum.Refused)
	require.Equal(t, "outcome", b.Outcome(), quorum.Won)
}

func TestDirectSendNeedsASingleNodeAndAWaitingSender(t *testing.T) {
	for _, row := range []struct {
		nodeCount         int
		senderWaits, want bool
	}{{1, true, true}, {1, false, false}, {2, true, false}, {3, true, false}} {
		var isDirect bool
		group := groupOf(row.nodeCount, func(_ int, req protocol.Request, _ func(protocol.Reply)) {
			isDirect = req.AllowsDirectSend
		})
		b := group.NewGather(protocol.Request{})
		if row.senderWaits {
			b.SenderWillWait()
		}
		b.Send()
		require.Equal(t, fmt.Sprintf("%+v", row), isDirect, row.want)
	}
}
