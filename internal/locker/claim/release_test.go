package claim_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// Replies are written with one letter per node, or a dot for no reply yet:
//
//	G  granted
//	R  refused
//	A  refused when the request was sent again
//	E  refused by a node that has lost its data (empty)
//	S  sent, but timed out (with the error "silent")
//	D  down, so the request was not sent
//
// assertSent lists the new requests of each node, with "|" between nodes and "-" for none.
// A duration is the TTL in the request. It is omitted for a release with shortTTL.

// A long value has a TTL above the MaxTTL, so it is copied to nodes that restart.
//
// Replies, one per node: G = granted, R = refused, A = refused after a resend, S = timed out, D = down, "." = no reply
// yet. Sent requests are listed as "node 0 | node 1 | ...", with "-" for none.
func TestReleaseGoesWhereTheValueMayBe(t *testing.T) {
	for title, row := range map[string]struct {
		ttl           time.Duration
		acquire, want string
	}{
		"a refusal or an unsent acquire leaves nothing":      {shortTTL, "GRD", "release | - | -"},
		"a lost or missing reply may hide a grant":           {shortTTL, "S.R", "release | release | -"},
		"the refusal of a repeated acquire may hide a grant": {shortTTL, "ARR", "release | - | -"},
		"a long value may have been copied":                  {longTTL, "RDG", "release 1h0m0s | release 1h0m0s | release 1h0m0s"},
		"a long value that no node had needs no release":     {longTTL, "RDD", "- | - | -"},
	} {
		runWithNodes(t, title, 3, func(f *fixture) {
			f.attempt(row.ttl, row.acquire).Release(nil)
			f.assertSent(row.want)
		})
	}
	runWithNodes(t, "the refusal of a second round of a Downgrade does not rule out the first", 1, func(f *fixture) {
		first := f.holdOnAllNodes(shortTTL).NewDowngradeLocked(shortTTL, time.Now())
		first.SendDowngrade()
		f.answer("S")
		first.NextDowngradeRoundLocked(shortTTL/2, time.Now()).SendDowngrade()
		require.Equal(f, "TTL of the second round", f.nodes[0].takeRequests()[1].TTL, 5*time.Second)
		f.answer("R")
		first.Claims[0].Release(nil)
		f.assertSent("release")
	})
}

// A value whose TTL has ever exceeded the MaxTTL may be in the nodes' lists of long locks.
func TestValueStaysLongWhenTheMaxTTLChanges(t *testing.T) {
	setMaxTTL := func(f *fixture, d time.Duration) {
		f.group.Settings.MaxTTL = d
		f.group.Settings.MinQuarantine = d
	}
	for title, row := range map[string]struct {
		ttl, extension, newMaxTTL time.Duration
		want                      bool
	}{
		"acquired long, then raised": {longTTL, shortTTL, longTTL, true},
		"extended long, then raised": {shortTTL, longTTL, longTTL, true},
		"short, then lowered":        {shortTTL, shortTTL, shortTTL - 1, true},
		"always short":               {shortTTL, shortTTL, longTTL, false},
	} {
		runWithNodes(t, title, 1, func(f *fixture) {
			c := f.holdOnAllNodes(row.ttl)
			c.NewExtensionLocked(row.ttl, row.extension, false, time.Now())
			setMaxTTL(f, row.newMaxTTL)
			require.Equal(f, "may be listed", c.MayBeListedLocked(), row.want)
		})
	}
	runWithNodes(t, "nothing is long without the guard", 1, func(f *fixture) {
		f.group.Settings.RestartGuard = false
		require.Equal(f, "may be listed", f.holdOnAllNodes(longTTL).MayBeListedLocked(), false)
	})
}

// Replies: D = down.
func TestOnlyAFailedResumePutsTheOldValueBack(t *testing.T) {
	for title, row := range map[string]struct {
		prepare func(*claim.Claim)
		want    string
	}{
		"failed":          {func(*claim.Claim) {}, "restore"},
		"held":            {(*claim.Claim).BecomeLockLocked, "release"},
		"after a handoff": {(*claim.Claim).MarkAsReplacingGrant, "release"},
	} {
		runWithNodes(t, title, 1, func(f *fixture) {
			c := f.sendBid(protocol.Resume{Key: "x", Value: "new", OldValue: "old", TTL: shortTTL}.Request()).Claims[0]
			f.answer("D")
			row.prepare(c)
			c.Release(nil)
			f.assertSent(row.want)
		})
	}
}

// Replies, one per node: G = granted, R = refused, S = timed out, "." = no reply yet. Sent requests are listed as
// "node 0 | node 1 | ...", with "-" for none.
func TestReleaseIsRepeatedIfAGrantMayFollowIt(t *testing.T) {
	runWithNodes(t, "a handoff is not given out twice", 3, func(f *fixture) {
		f.hold(longTTL, "GG.").Release(&claim.Successor{Waiter: "next"})
		f.takeSent()
		f.answer("..S")
		f.assertSent("- | - | release 1h0m0s")
	})
	runWithNodes(t, "a MinHold is repeated until it is withdrawn", 4, func(f *fixture) {
		c := f.hold(shortTTL, "GG..")
		minHold := claim.NewMinHoldLocked(time.Minute, c)
		c.Release(nil)
		f.takeSent()
		f.answer("GGS.")
		f.assertSent("- | - | placeholder 1m0s | -")
		go minHold.Withdraw()
		f.assertSent(strings.Repeat("release, release 1m0s | ", 3) + "release, release 1m0s")
		f.answer("...S")
		f.assertSent("- | - | - | release")
		for range 4 {
			f.answer("GGGG")
		}
	})
	for reply, want := range map[string]string{"G": "-", "S": "release"} {
		runWithNodes(t, "nodes preserve request order, so only a timeout needs a second release: "+reply, 1, func(f *fixture) {
			f.attempt(shortTTL, ".").Release(nil)
			f.takeSent()
			f.answer(reply)
			f.assertSent(want)
		})
	}
	runWithNodes(t, "a repair that is sent after the release is released again", 3, func(f *fixture) {
		c := f.hold(shortTTL, "GGR")
		repair := c.NewExtensionLocked(shortTTL, 0, true, time.Now())
		c.Release(nil)
		repair.SendExtension()
		f.assertSent("release, extend | release, extend | release, repair, release")
		f.answer("GGG")
		f.answer("GGG")
		f.assertSent("- | - | release")
	})
}

// Replies: R = refused.
func TestEarlyUnlockWaitsForTheReleaseOfAStoredValue(t *testing.T) {
	runWithNodes(t, "lost", 1, func(f *fixture) {
		f.group.Settings.EarlyUnlock = true
		result := startCall(func() error { return f.ReleaseStored(f.Context(), "x", "value") })
		f.answer("R")
		require.ErrorIs(f, <-result, errs.ErrLost)
	})
}

// In a direct send, the calling goroutine does the round trip itself instead of queuing the request.
//
// Replies: G = granted, S = timed out, "." = no reply yet.
func TestOnlyAnAwaitedPlainReleaseIsSentDirectly(t *testing.T) {
	for title, row := range map[string]struct {
		isAwaited, isEarly bool
		successor          *claim.Successor
		want               bool
	}{
		"awaited":         {true, false, nil, true},
		"not awaited":     {false, false, nil, false},
		"WithEarlyUnlock": {true, true, nil, false},
		"a handoff":       {true, false, new(claim.Successor), false},
	} {
		runWithNodes(t, title, 1, func(f *fixture) {
			f.group.Settings.EarlyUnlock = row.isEarly
			c := f.holdOnAllNodes(shortTTL)
			if row.isAwaited {
				c.MarkReleaseAsAwaitedLocked()
			}
			c.Release(row.successor)
			req := f.nodes[0].takeRequests()[0]
			require.Equal(f, "direct", req.AllowsDirectSend, row.want)
		})
	}
	runWithNodes(t, "a repeated release", 1, func(f *fixture) {
		c := f.attempt(shortTTL, ".")
		c.MarkReleaseAsAwaitedLocked()
		c.Release(nil)
		f.takeSent()
		f.answer("S")
		require.Equal(f, "direct", f.nodes[0].takeRequests()[0].AllowsDirectSend, false)
	})
	runWithNodes(t, "several nodes", 3, func(f *fixture) {
		c := f.holdOnAllNodes(shortTTL)
		c.MarkReleaseAsAwaitedLocked()
		c.Release(nil)
		require.Equal(f, "direct", f.nodes[0].takeRequests()[0].AllowsDirectSend, false)
	})
	runWithNodes(t, "a stored value", 1, func(f *fixture) {
		startCall(func() error { return f.ReleaseStored(f.Context(), "x", "value") })
		require.Equal(f, "direct", f.nodes[0].takeRequests()[0].AllowsDirectSend, true)
		f.answer("G")
	})
}

// Replies: S = timed out.
func TestCancelledUnlockStopsWaitingForStalledNodes(t *testing.T) {
	runWithNodes(t, "during a Downgrade", 1, func(f *fixture) {
		writer := f.holdOnAllNodes(shortTTL)
		downgrade := writer.NewDowngradeLocked(shortTTL, time.Now())
		downgrade.SendDowngrade()
		f.answer("S")
		f.takeSent()
		writer.Release(nil)
		downgrade.Claims[0].Release(nil)
		ctx, cancel := context.WithCancel(f.Context())
		cancel()
		result := startCall(func() error { return downgrade.Claims[0].AwaitRelease(ctx) })
		for _, req := range f.nodes[0].takeRequests() {
			require.Equal(f, "stall timeout", req.StallTimeout.Lasts(), false)
		}
		f.answer("S")
		f.answer("S")
		err := <-result
		require.ErrorIs(f, err, errs.ErrNoQuorum)
		require.ErrorIs(f, err, context.Canceled)
	})
}

// Replies, one per node: G = granted, "." = no reply yet.
func TestSlowNodeMayDeferAReleaseOnlyWhileTheLockerIsOpen(t *testing.T) {
	for _, closed := range []bool{false, true} {
		runWithNodes(t, fmt.Sprint("closed: ", closed), 3, func(f *fixture) {
			c := f.holdOnAllNodes(shortTTL)
			if closed {
				close(f.closing)
			}
			c.Release(nil)
			f.answer("GG.")
			require.Equal(f, "may be deferred", isClosed(f.nodes[2].takeRequests()[0].Decided), !closed)
			f.answer("..G")
		})
	}
}

// The caller of Lock.Released must not wait for an unresponsive node much longer than the lock itself would.
func TestCheckReleasedWaitsForAStalledNodeByTheTTLOfItsLock(t *testing.T) {
	runWithNodes(t, "a short TTL", 1, func(f *fixture) {
		c := f.holdOnAllNodes(900 * time.Millisecond)
		startCall(func() error {
			_, err := c.CheckReleased(f.Context())
			return err
		})
		require.Equal(f, "stall timeout", f.nodes[0].takeRequests()[0].StallTimeout.Limit, 300*time.Millisecond)
		f.answer("G")
	})
}

// Each key lists the value on each node, with "-" for none and "?" for a timeout. The two expected booleans say whether
// the lock counts as released, and whether the check succeeded.
func TestCheckReleasedCountsTheValueThatAResumeReplaces(t *testing.T) {
	for holders, want := range map[string]string{
		"old old -":   "false true",
		"new old -":   "false true",
		"old - other": "true true",
		"new - -":     "true true",
		"old - ?":     "false false",
	} {
		runWithNodes(t, holders, 3, func(f *fixture) {
			c := f.New(protocol.Resume{Key: "x", Value: "new", OldValue: "old", TTL: shortTTL}.Request(), nil)
			var released bool
			result := startCall(func() (err error) {
				released, err = c.CheckReleased(f.Context())
				return err
			})
			for i, holder := range strings.Fields(holders) {
				reply := protocol.Reply{Vote: protocol.GrantedIf(holder == "new"), Holder: strings.Trim(holder, "-")}
				if holder == "?" {
					reply = replyByLetter['S']
				}
				f.nodes[i].answer(reply)
			}
			isKnown := <-result == nil
			require.Equal(f, "released and known", fmt.Sprint(released, isKnown), want)
		})
	}
}

func TestCheckReleasedRecognisesACutValueThatAResumeReplaces(t *testing.T) {
	old := strings.Repeat("x", 2*protocol.MaxWholeValue)
	runWithNodes(t, "a long value", 1, func(f *fixture) {
		c := f.New(protocol.Resume{Key: "x", Value: "new", OldValue: old, TTL: shortTTL}.Request(), nil)
		var released bool
		result := startCall(func() (err error) {
			released, err = c.CheckReleased(f.Context())
			return err
		})
		f.nodes[0].answer(protocol.Reply{Vote: quorum.Refused, Holder: protocol.CutValue(old)})
		require.NoError(f, <-result)
		require.Equal(f, "released", released, false)
	})
}

// Replies, one per node: G = granted, R = refused, E = refused after data loss. Sent requests are listed as
// "node 0 | node 1 | ...", with "-" for none.
func TestFailedExtendStoredReleasesLeftoverKeyUnlessANodeLostData(t *testing.T) {
	for replies, want := range map[string]string{"GRR": "release | - | -", "GRE": "- | - | -"} {
		runWithNodes(t, replies, 3, func(f *fixture) {
			result := startCall(func() error {
				_, err := f.ExtendStored(f.Context(), "x", "value", shortTTL)
				return err
			})
			f.assertSent("extend | extend | extend")
			f.answer(replies)
			require.ErrorIs(f, <-result, errs.ErrLost)
			f.assertSent(want)
			require.Equal(f, "Close would wait", len(f.Tracked()), strings.Count(want, "release"))
		})
	}
}
