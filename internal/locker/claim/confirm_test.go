package claim_test

import (
	"fmt"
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
//	S  sent, but timed out (with the error "silent")
//	P  permission denied
//	W  wrong password, so the request was not sent
//
// assertSent lists the new requests of each node, with "|" between nodes and "-" for none.

// A successful acquire must be confirmed within its TTL or the 10 s quarantine, whichever is shorter, less the drift
// allowance of 1% plus 2 ms.
//
// Replies: G = granted.
func TestWonBidIsUsableWithinItsValidityAndTheQuarantine(t *testing.T) {
	const drift = 102 * time.Millisecond
	for ttl, usableFor := range map[time.Duration]time.Duration{time.Second: 988 * time.Millisecond, longTTL: shortTTL - drift} {
		runWithNodes(t, ttl.String(), 1, func(f *fixture) {
			bid := f.sendBid(protocol.Acquire{TTL: ttl}.Request())
			f.answer("G")
			time.Sleep(usableFor - 1)
			require.NoError(f, bid.Confirm(f.await))
			time.Sleep(time.Nanosecond)
			require.ErrorIs(f, claim.AsRefusal(bid.Confirm(f.await)).Err, errs.ErrNoQuorum)
		})
	}
}

// A node that times out or rejects the password is unusable. A node that denies only this request is not.
//
// Replies, one per node: G = granted, R = refused, S = timed out, P = permission denied, W = wrong password.
func TestOutageRequiresAMajorityOfUnusableNodes(t *testing.T) {
	for replies, want := range map[string]bool{"SSG": true, "WWG": true, "PPS": false, "RGS": false} {
		runWithNodes(t, replies, 3, func(f *fixture) {
			bid := f.sendBid(protocol.Acquire{TTL: shortTTL}.Request())
			f.answer(replies)
			require.Equal(f, "outage", claim.AsRefusal(bid.Confirm(f.await)).Outage(), want)
		})
	}
	if new(claim.Refusal).Outage() {
		t.Error("an attempt without a round counts as an outage")
	}
}

func TestMultiLockRefusalNamesEachHeldLockOnce(t *testing.T) {
	runWithNodes(t, "sorted", 5, func(f *fixture) {
		bid := f.sendBid(protocol.Acquire{TTL: shortTTL}.Request())
		tally := f.group.TallyOf([]protocol.Reply{
			{Vote: quorum.Refused, Key: "b"}, {Vote: quorum.Refused, Key: "a"}, {Vote: quorum.Refused, Key: "b"},
			{Vote: quorum.Refused}, {Vote: quorum.Granted, Key: "c"},
		})
		tally.Outcome = quorum.Held
		require.Equal(f, "error", fmt.Sprint(bid.Explain(tally)), errs.ErrHeld.Error()+` (lock "a", "b")`)
		tally.Outcome = quorum.NoQuorum
		require.ErrorIs(f, bid.Explain(tally), errs.ErrNoQuorum)
	})
}

// Three nodes grant with different tokens, so Confirm writes the highest one back with a fence request. It skips the
// node that refused. It also skips node 0, which has the token, unless a node timeout has passed.
//
// Replies, one per node: G = granted, R = refused, S = timed out, "." = no reply yet. Sent requests are listed as
// "node 0 | node 1 | ...", with "-" for none.
func TestWriteBackAsksOnlyNodesThatMayNeedTheToken(t *testing.T) {
	const nodeTimeout = 250 * time.Millisecond
	for after, want := range map[time.Duration]string{
		nodeTimeout:     "- | fence | fence | - | fence",
		nodeTimeout + 1: "fence | fence | fence | - | fence",
	} {
		runWithNodes(t, after.String(), 5, func(f *fixture) {
			bid := f.sendBid(protocol.Acquire{TTL: time.Minute}.Request())
			for i, token := range []uint64{9, 7, 7} {
				f.nodes[i].answer(protocol.Reply{Vote: quorum.Granted, Sent: true, Token: token})
			}
			f.answer("...RS")
			time.Sleep(after)
			result := startCall(func() error { return bid.Confirm(f.await) })
			fence := f.nodes[1].unseen[0]
			require.Equal(f, "token and TTL", fmt.Sprint(fence.Token, fence.TTL), "9 1m0s")
			require.Equal(f, "stall timeout since the acquire", fence.StallTimeout.Limit+after, 3*time.Second)
			f.assertSent(want)
			f.answer("GGG.G")
			require.NoError(f, <-result)
			c := bid.Claims[0]
			require.Equal(f, "token for repairs", c.NewExtensionLocked(shortTTL, 0, true, time.Now()).Request.Token, 9)
		})
	}
}

// The next acquire would otherwise need a write-back again.
func TestLaterProposalsExceedAGrantedToken(t *testing.T) {
	runWithNodes(t, "ahead of the clock", 1, func(f *fixture) {
		const token = 1 << 60
		bid := f.sendBid(protocol.Acquire{TTL: shortTTL}.Request())
		f.nodes[0].answer(protocol.Reply{Vote: quorum.Granted, Token: token})
		require.NoError(f, bid.Confirm(f.await))
		require.Equal(f, "proposal", f.HandoffRequest(protocol.Release{}, claim.Successor{}).Token, token+1)
	})
}
