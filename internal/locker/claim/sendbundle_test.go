package claim_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// extensionsOf prepares a renewal of each claim, with repairs.
func extensionsOf(claims ...*claim.Claim) (bids []*claim.Bid) {
	for _, c := range claims {
		bids = append(bids, c.NewExtensionLocked(short, 0, true, time.Now()))
	}
	return bids
}

func renew(claims ...*claim.Claim) (cost int) {
	return claim.SendBundle(extensionsOf(claims...), func() {})
}

func (f *fixture) holdMany(count int, letters string) (claims []*claim.Claim) {
	for range count {
		claims = append(claims, f.hold(short, letters))
	}
	return claims
}

// ownShards makes each node one of many servers, as with best effort.
func (f *fixture) ownShards() {
	f.group.Settings.BestEffort = true
	f.ownNodesOf(redis.NewRing(&redis.RingOptions{Dialer: refuseToDial}))
}

func TestWhichRenewalsShareARequest(t *testing.T) {
	play(t, "many, at a fraction of the cost", 1, func(f *fixture) {
		f.ownNodes()
		f.want("cost", renew(f.holdMany(8, "G")...), "2")
		f.wantSent("extend ×8")
		f.want("largest bundle", claim.MaxBundleSize(f.group), "256")
	})
	play(t, "not one alone", 1, func(f *fixture) {
		f.ownNodes()
		f.want("cost", renew(f.hold(short, "G")), "1")
		f.wantSent("extend")
	})
	play(t, "no check", 1, func(f *fixture) {
		f.ownNodes()
		check := f.hold(long, "G").NewCheckLocked(long, true, time.Now())
		f.want("cost", claim.SendBundle(append(extensionsOf(f.holdMany(2, "G")...), check), func() {}), "2")
		f.wantSent("extend, extend ×2")
	})
	for title, prepare := range map[string]func(*fixture){"none on a user's nodes": func(*fixture) {}, "none on shards": (*fixture).ownShards} {
		play(t, title, 1, func(f *fixture) {
			prepare(f)
			f.want("cost", renew(f.holdMany(2, "G")...), "2")
			f.wantSent("extend, extend")
			f.want("largest bundle", claim.MaxBundleSize(f.group), "64")
		})
	}
	play(t, "repairs only with each other", 3, func(f *fixture) {
		f.ownNodes()
		renew(f.hold(short, "GGR"), f.hold(short, "GRG"), f.hold(short, "GGR"))
		f.wantSent("extend ×3 | extend ×2, repair ×1 | extend ×1, repair ×2")
	})
}

func TestSharedRepairIsFollowedByTheReleaseThatItHasOvertaken(t *testing.T) {
	play(t, "released", 3, func(f *fixture) {
		f.ownNodes()
		claims := f.holdMany(2, "GGR")
		bids := extensionsOf(claims...)
		claims[0].Release(nil)
		f.takeSent()
		claim.SendBundle(bids, func() {})
		f.wantSent("extend ×2 | extend ×2 | repair ×2, release")
	})
}

func TestSharedRequestBeginsWithTheLongestTTL(t *testing.T) {
	play(t, "sorted", 1, func(f *fixture) {
		f.ownNodes()
		claims := f.holdMany(2, "G")
		bids := []*claim.Bid{
			claims[0].NewExtensionLocked(short/2, 0, false, time.Now()),
			claims[1].NewExtensionLocked(short, 0, false, time.Now()),
		}
		claim.SendBundle(bids, func() {})
		f.want("first entry", f.nodes[0].takeRequests()[0].All[0].Value, claims[1].Value())
	})
}

func TestLocksAreExtendedAloneOnANodeThatHasRejectedThemTogether(t *testing.T) {
	play(t, "until it grants that", 3, func(f *fixture) {
		f.ownNodes()
		f.group.Settings.RestartGuard = false
		claims := f.holdMany(2, "GGG")
		renewWithoutRepair := func() {
			first := claims[0].NewExtensionLocked(short, 0, false, time.Now())
			second := claims[1].NewExtensionLocked(short, 0, false, time.Now())
			claim.SendBundle([]*claim.Bid{first, second}, func() {})
		}
		renewWithoutRepair()
		f.answer("SPW")
		f.takeSent()
		renewWithoutRepair()
		f.wantSent("extend ×2 | extend, extend | extend ×2")
		f.answer("GGG")
		f.answer(".P.")
		renewWithoutRepair()
		f.wantSent("extend ×2 | extend, extend ×1 | extend ×2")
	})
}

func TestBundleIsDecidedWithItsLastLock(t *testing.T) {
	play(t, "and a slow node may then drop it", 3, func(f *fixture) {
		f.ownNodes()
		var calls atomic.Int32
		claim.SendBundle(extensionsOf(f.holdMany(2, "GGG")...), func() { calls.Add(1) })
		mayDrop := f.nodes[2].takeRequests()[0].Decided
		state := func() string { return fmt.Sprint(calls.Load(), isClosed(mayDrop)) }
		refusal := replyByLetter['R']
		f.nodes[0].answer(protocol.ExtendManyReply{Entries: []protocol.Reply{{Vote: quorum.Granted, Sent: true}, refusal}}.Reply())
		f.answer(".G.")
		time.Sleep(time.Second)
		f.want("decided and dropped while one lock is open", state(), "0 false")
		f.answer("..G")
		f.want("decided and dropped at the end", state(), "1 true")
	})
}

func TestBundleStopsWaitingForASilentShard(t *testing.T) {
	for title, row := range map[string]struct {
		prepare func(*fixture)
		want    string
	}{
		"shards": {(*fixture).ownShards, "1"},
		"one server": {func(f *fixture) {
			f.group.Settings.BestEffort = true
		}, "0"},
	} {
		play(t, title, 1, func(f *fixture) {
			row.prepare(f)
			interval := f.group.Settings.NodeTimeout / 20
			var calls atomic.Int32
			claim.SendBundle(extensionsOf(f.holdMany(2, "G")...), func() { calls.Add(1) })
			f.answer("G")
			time.Sleep(2*interval - 1)
			f.want("calls while it makes progress", calls.Load(), "0")
			time.Sleep(time.Nanosecond)
			synctest.Wait()
			f.want("calls after an interval without progress", calls.Load(), row.want)
			f.answer("G")
			f.want("calls after the last reply", calls.Load(), "1")
		})
	}
}
