package fleet

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// operatorCall is a call that needs all nodes, with a fleet on which it succeeds.
type operatorCall struct {
	newFleet func(size int) *stubFleet
	run      func(context.Context, *stubFleet) error
}

var operatorCalls = map[string]operatorCall{
	"Bootstrap":      {newStubFleet, func(ctx context.Context, f *stubFleet) error { return f.Bootstrap(ctx) }},
	"ForceBootstrap": {newStubFleet, func(ctx context.Context, f *stubFleet) error { return ForceBootstrap(ctx, f.Admin) }},
	"SetMaxTTL": {newVotingFleet, func(ctx context.Context, f *stubFleet) error {
		_, err := f.SetMaxTTL(ctx, time.Minute)
		return err
	}},
}

// forEachRequest runs test once for each request of each of the operatorCalls. Requests are numbered from 1.
func forEachRequest(t *testing.T, test func(t *testing.T, call operatorCall, number int)) {
	for name, call := range operatorCalls {
		undisturbed := call.newFleet(3)
		require.Equal(t, name, call.run(t.Context(), undisturbed), nil)
		for i := range undisturbed.requestCount {
			runInVirtualTime(t, fmt.Sprint(name, " at request ", i+1), func(t *testing.T) { test(t, call, i+1) })
		}
	}
}

// Each request of Bootstrap, ForceBootstrap and SetMaxTTL times out in turn.
func TestAdminCallsReportEveryLostRequest(t *testing.T) {
	forEachRequest(t, func(t *testing.T, call operatorCall, number int) {
		f := call.newFleet(3)
		f.lostRequest = number
		requireErrorIsAndContains(t, call.run(t.Context(), f), errs.ErrNoQuorum, nodeerror.ErrTimeout.Error())
	})
}

// The Locker is closed during each request of Bootstrap, ForceBootstrap and SetMaxTTL in turn.
func TestAdminCallsInterruptedByCloseReturnErrClosed(t *testing.T) {
	forEachRequest(t, func(t *testing.T, call operatorCall, number int) {
		// A wait that finds both its replies and the Close may choose either, and the result must be the same.
		for range 4 {
			f := call.newFleet(3)
			f.lostRequest = number
			f.beforeReply = func(*stubNode, protocol.Request) {
				if f.requestCount == number {
					close(f.closing)
				}
			}
			require.Equal(t, "error", call.run(t.Context(), f), errs.ErrClosed)
		}
	})
}

func TestBootstrapsSendNothingWithoutTheGuardOrWithAWrongNumberOfGroups(t *testing.T) {
	errGroups := errors.New("another number of groups")
	for _, name := range []string{"Bootstrap", "ForceBootstrap"} {
		f := newStubFleet(3)
		f.group.Settings.Group.ConfirmLayoutOfGroup0 = func(context.Context, time.Duration) error { return errGroups }
		require.Equal(t, name, operatorCalls[name].run(t.Context(), f), errGroups)
		f.group.Settings.RestartGuard = false
		require.Equal(t, name+" without the guard", operatorCalls[name].run(t.Context(), f), nil)
		close(f.closing)
		require.Equal(t, name+" after Close", operatorCalls[name].run(t.Context(), f), errs.ErrClosed)
		require.Equal(t, "requests", f.requestCount, 0)
	}
}

// The nodes start with a MaxTTL equal to quarantine, and store it in whole milliseconds.
func TestSetMaxTTLSaysWhetherItHasChangedANode(t *testing.T) {
	otherLayout := protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrLayout}
	unchanged := protocol.Reply{Vote: quorum.Granted, MaxTTL: time.Minute}
	for name, c := range map[string]struct {
		maxTTL time.Duration
		// replies overrides the replies of the first nodes to OpSetMaxTTL.
		replies  []protocol.Reply
		changed  bool
		sentinel error
	}{
		"another value":               {time.Minute, nil, true, nil},
		"the same value":              {quarantine, nil, false, nil},
		"the same when rounded up":    {quarantine - time.Millisecond + 1, nil, false, nil},
		"another when rounded up":     {quarantine + 1, nil, true, nil},
		"too short":                   {time.Millisecond, nil, false, errs.ErrConfig},
		"one write is lost":           {time.Minute, []protocol.Reply{timedOut}, true, errs.ErrNoQuorum},
		"another operator came first": {time.Minute, []protocol.Reply{timedOut, unchanged, unchanged}, false, errs.ErrNoQuorum},
		"another layout":              {time.Minute, []protocol.Reply{otherLayout, otherLayout, otherLayout}, false, errs.ErrConfig},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newVotingFleet(3)
			for i, reply := range c.replies {
				f.nodes[i].replyByOp[protocol.OpSetMaxTTL] = reply
			}
			changed, err := f.SetMaxTTL(t.Context(), c.maxTTL)
			require.ErrorIs(t, err, c.sentinel)
			require.Equal(t, "a retry may help", errors.Is(err, errs.ErrNoQuorum), c.sentinel == errs.ErrNoQuorum)
			require.Equal(t, "changed", changed, c.changed)
		})
	}
}

// The layout is the client's number of nodes and groups. Node 0 always confirms it and node 2 never does, so the reply
// of node 1 decides. Only a success is cached.
func TestLayoutIsConfirmedByAMajorityWithEpochs(t *testing.T) {
	for name, c := range map[string]struct {
		second   protocol.Reply
		sentinel error
	}{
		"it votes":              {granted, nil},
		"it is in quarantine":   {protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrQuarantine, Left: time.Second}, nil},
		"it must catch up":      {behind, nil},
		"it has no epoch":       {protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrNoValidEpoch}, errs.ErrNoQuorum},
		"it times out":          {timedOut, errs.ErrNoQuorum},
		"it denies the request": {denied, errs.ErrConfig},
		"it has another layout": {protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrLayout}, errs.ErrConfig},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newStubFleet(3)
			f.nodes[1].failure = &c.second
			f.nodes[2].failure = &denied
			err := f.ConfirmLayout(t.Context(), time.Hour)
			require.ErrorIs(t, err, c.sentinel)
			require.Equal(t, "a retry may help", errors.Is(err, errs.ErrNoQuorum), c.sentinel == errs.ErrNoQuorum)
			require.ErrorIs(t, f.ConfirmLayout(t.Context(), time.Hour), c.sentinel)
			require.Equal(t, "one request has served both calls", len(f.nodes[0].requests) == 1, c.sentinel == nil)
		})
	}
}

func TestConfirmLayoutRetriesAFailedFirstRequest(t *testing.T) {
	f := newStubFleet(1)
	f.lostRequest = 1
	require.NoError(t, f.ConfirmLayout(t.Context(), time.Hour))
}

func TestNoLayoutIsAskedForAfterCloseOrWithoutTheGuard(t *testing.T) {
	f := newStubFleet(3)
	close(f.closing)
	require.Equal(t, "after Close", f.ConfirmLayout(t.Context(), time.Hour), errs.ErrClosed)
	f.group.Settings.RestartGuard = false
	require.Equal(t, "without the guard", f.ConfirmLayout(t.Context(), time.Hour), nil)
	require.Equal(t, "requests", f.requestCount, 0)
}

// KnownNotToVote(i, since) reuses the last answer of node i if that request is newer than the given time. Only the
// second of the four calls gets a cached answer.
func TestKnownNotToVoteCachesItsAnswerForEarlierLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newStubFleet(1)
		before := f.group.Clock.Now()
		time.Sleep(time.Millisecond)
		require.Equal(t, "a new node", f.KnownNotToVote(0, before), true)
		f.nodes[0].startVoting()
		require.Equal(t, "the stored answer", f.KnownNotToVote(0, before), true)
		require.Equal(t, "a new answer", f.KnownNotToVote(0, f.group.Clock.Now()), false)
		f.nodes[0].failure = &timedOut
		require.Equal(t, "an unresponsive node", f.KnownNotToVote(0, f.group.Clock.Now()), false)
		require.Equal(t, "requests", f.requestCount, 3)
	})
}

func TestSetMaxTTLWaitsForTheReplicaOfAnIdleMaster(t *testing.T) {
	for name, c := range map[string]struct {
		acknowledgesAfter time.Duration
		takes             time.Duration
		sentinel          error
	}{
		"the replica acknowledges":       {time.Second, time.Second, nil},
		"the replica never acknowledges": {time.Hour, 2 * time.Second, errs.ErrNoQuorum},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newVotingFleet(3)
			f.nodes[1].replyByOp[protocol.OpMark] = protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrReplicaUnconfirmed}
			began := time.Now()
			f.beforeReply = func(n *stubNode, _ protocol.Request) {
				if time.Since(began) >= c.acknowledgesAfter {
					delete(n.replyByOp, protocol.OpMark)
				}
			}
			changed, err := f.SetMaxTTL(t.Context(), time.Minute)
			require.ErrorIs(t, err, c.sentinel)
			require.Equal(t, "changed", changed, c.sentinel == nil)
			require.Equal(t, "time", time.Since(began), c.takes)
		})
	}
}

func TestNodeWithoutAnEpochIsAskedAgainAfterTheStallTimeout(t *testing.T) {
	f := newStubFleet(1)
	f.nodes[0].failure = &protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrNoValidEpoch}
	require.ErrorIs(t, f.ConfirmLayout(t.Context(), 0), errs.ErrNoQuorum)
	require.Equal(t, "requests", len(f.nodes[0].requests), 2)
}
