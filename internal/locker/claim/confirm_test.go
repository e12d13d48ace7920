package claim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

func TestWonBidIsUsableWithinItsValidityAndTheQuarantine(t *testing.T) {
	const drift = 102 * time.Millisecond
	for ttl, usableFor := range map[time.Duration]time.Duration{time.Second: 988 * time.Millisecond, long: short - drift} {
		play(t, ttl.String(), 1, func(f *fixture) {
			bid := f.bid(protocol.Acquire{TTL: ttl}.Request())
			f.answer("G")
			time.Sleep(usableFor - 1)
			f.wantError(bid.Confirm(f.Context(), nil), nil)
			time.Sleep(time.Nanosecond)
			f.wantError(claim.AsRefusal(bid.Confirm(f.Context(), nil)).Err, errs.ErrNoQuorum)
		})
	}
}

func TestOutageIsAMajorityThatDoesNotWork(t *testing.T) {
	for replies, want := range map[string]string{"SSG": "true", "WWG": "true", "PPS": "false", "RGS": "false"} {
		play(t, replies, 3, func(f *fixture) {
			bid := f.bid(protocol.Acquire{TTL: short}.Request())
			f.answer(replies)
			f.want("outage", claim.AsRefusal(bid.Confirm(f.Context(), nil)).Outage(), want)
		})
	}
	if new(claim.Refusal).Outage() {
		t.Error("an attempt without a round counts as an outage")
	}
}

func TestRefusalOfASetNamesEachHeldLockOnce(t *testing.T) {
	play(t, "sorted", 5, func(f *fixture) {
		bid := f.bid(protocol.Acquire{TTL: short}.Request())
		tally := f.group.TallyOf([]node.Reply{
			{Vote: quorum.Refused, Key: "b"}, {Vote: quorum.Refused, Key: "a"}, {Vote: quorum.Refused, Key: "b"},
			{Vote: quorum.Refused}, {Vote: quorum.Granted, Key: "c"},
		})
		tally.Outcome = quorum.Held
		f.want("error", bid.Explain(tally), errs.ErrHeld.Error()+`: ["a" "b"]`)
		tally.Outcome = quorum.NoQuorum
		f.wantError(bid.Explain(tally), errs.ErrNoQuorum)
	})
}

func TestWriteBackAsksOnlyNodesThatMayNeedTheToken(t *testing.T) {
	const nodeTimeout = 250 * time.Millisecond
	for after, want := range map[time.Duration]string{
		nodeTimeout:     "- | fence | fence | - | fence",
		nodeTimeout + 1: "fence | fence | fence | - | fence",
	} {
		play(t, after.String(), 5, func(f *fixture) {
			bid := f.bid(protocol.Acquire{TTL: time.Minute}.Request())
			for i, token := range []uint64{9, 7, 7} {
				f.nodes[i].answer(node.Reply{Vote: quorum.Granted, Sent: true, Token: token})
			}
			f.answer("...RS")
			time.Sleep(after)
			result := begin(func() error { return bid.Confirm(f.Context(), nil) })
			fence := f.nodes[1].unseen[0]
			f.want("token and TTL", fmt.Sprint(fence.Token, fence.TTL), "9 1m0s")
			f.want("patience since the acquire", protocol.PatienceOf(&fence).Limit+after, "3s")
			f.wantSent(want)
			f.answer("GGG.G")
			f.wantError(<-result, nil)
			c := bid.Claims[0]
			f.want("token for repairs", c.NewExtensionLocked(short, 0, true, time.Now()).Request.Token, "9")
		})
	}
}

// The next acquire would otherwise need a write-back again.
func TestLaterProposalsExceedAGrantedToken(t *testing.T) {
	play(t, "ahead of the clock", 1, func(f *fixture) {
		const token = 1 << 60
		bid := f.bid(protocol.Acquire{TTL: short}.Request())
		f.nodes[0].answer(node.Reply{Vote: quorum.Granted, Token: token})
		f.wantError(bid.Confirm(f.Context(), nil), nil)
		f.want("proposal", f.HandOverRequest(protocol.Release{}, claim.Successor{}).Token, fmt.Sprint(token+1))
	})
}
