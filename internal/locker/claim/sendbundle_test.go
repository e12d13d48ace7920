package claim_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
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
// "extend ×2" is one request that extends two locks.

// extensionsOf prepares a renewal of each claim, with repairs.
func extensionsOf(claims ...*claim.Claim) (bids []*claim.Bid) {
	for _, c := range claims {
		bids = append(bids, c.NewExtensionLocked(shortTTL, 0, true, time.Now()))
	}
	return bids
}

func renew(claims ...*claim.Claim) (cost int) {
	return claim.SendBundle(extensionsOf(claims...), func() {})
}

func (f *fixture) holdMany(count int, letters string) (claims []*claim.Claim) {
	for range count {
		claims = append(claims, f.hold(shortTTL, letters))
	}
	return claims
}

// useShardedNodes makes each node stand for several servers, which best-effort mode allows.
func (f *fixture) useShardedNodes() {
	f.isSharded = true
	f.group.Settings.BestEffort = true
}

// A bundle is a group of renewals that are sent together. Its cost counts against the limit on renewals in flight.
//
// Replies, one per node: G = granted, R = refused. Sent requests are listed as "node 0 | node 1 | ...". "×2" marks one
// request for two locks.
func TestSendBundleCombinesRenewals(t *testing.T) {
	runWithNodes(t, "many renewals share one request, at a fraction of the cost", 1, func(f *fixture) {
		require.Equal(f, "cost", renew(f.holdMany(8, "G")...), 2)
		f.assertSent("extend ×8")
		require.Equal(f, "largest bundle", claim.MaxBundleSize(f.group), 256)
	})
	runWithNodes(t, "a single renewal is a plain request", 1, func(f *fixture) {
		require.Equal(f, "cost", renew(f.holdOnAllNodes(shortTTL)), 1)
		f.assertSent("extend")
	})
	runWithNodes(t, "a check is sent separately", 1, func(f *fixture) {
		check := f.holdOnAllNodes(longTTL).NewCheckLocked(longTTL, true, time.Now())
		require.Equal(f, "cost", claim.SendBundle(append(extensionsOf(f.holdMany(2, "G")...), check), func() {}), 2)
		f.assertSent("extend, extend ×2")
	})
	runWithNodes(t, "nothing is combined on shards", 1, func(f *fixture) {
		f.useShardedNodes()
		require.Equal(f, "cost", renew(f.holdMany(2, "G")...), 2)
		f.assertSent("extend, extend")
		require.Equal(f, "largest bundle", claim.MaxBundleSize(f.group), 64)
	})
	runWithNodes(t, "repairs are combined only with each other", 3, func(f *fixture) {
		renew(f.hold(shortTTL, "GGR"), f.hold(shortTTL, "GRG"), f.hold(shortTTL, "GGR"))
		f.assertSent("extend ×3 | extend ×2, repair ×1 | extend ×1, repair ×2")
	})
}

// A repair is a renewal that also recreates a missing key, here on node 2. The first lock is released after its renewal
// was prepared, so node 2 needs another release.
//
// Replies, one per node: G = granted, R = refused. Sent requests are listed as "node 0 | node 1 | ...". "×2" marks one
// request for two locks.
func TestCombinedRepairOfAReleasedLockIsFollowedByARelease(t *testing.T) {
	runWithNodes(t, "released", 3, func(f *fixture) {
		claims := f.holdMany(2, "GGR")
		bids := extensionsOf(claims...)
		claims[0].Release(nil)
		f.takeSent()
		claim.SendBundle(bids, func() {})
		f.assertSent("extend ×2 | extend ×2 | repair ×2, release")
	})
}

// Two renewals are combined into one request, whose All field lists them. The longest TTL comes first, because a node
// that records the TTLs in use can then skip the shorter ones.
//
// Replies: G = granted.
func TestCombinedRenewalListsTheLongestTTLFirst(t *testing.T) {
	runWithNodes(t, "sorted", 1, func(f *fixture) {
		claims := f.holdMany(2, "G")
		bids := []*claim.Bid{
			claims[0].NewExtensionLocked(shortTTL/2, 0, false, time.Now()),
			claims[1].NewExtensionLocked(shortTTL, 0, false, time.Now()),
		}
		claim.SendBundle(bids, func() {})
		require.Equal(f, "first entry", f.nodes[0].takeRequests()[0].All[0].Value, claims[1].Value())
	})
}

// Replies, one per node: G = granted, S = timed out, P = permission denied, W = wrong password, "." = no reply yet.
// Sent requests are listed as "node 0 | node 1 | ...". "×2" marks one request for two locks.
func TestNodeThatRejectsCombinedRenewalGetsSeparateOnes(t *testing.T) {
	runWithNodes(t, "a lock is combined again once the node has renewed it", 3, func(f *fixture) {
		f.group.Settings.RestartGuard = false
		claims := f.holdMany(2, "GGG")
		renewWithoutRepair := func() {
			first := claims[0].NewExtensionLocked(shortTTL, 0, false, time.Now())
			second := claims[1].NewExtensionLocked(shortTTL, 0, false, time.Now())
			claim.SendBundle([]*claim.Bid{first, second}, func() {})
		}
		renewWithoutRepair()
		f.answer("SPW")
		f.takeSent()
		renewWithoutRepair()
		f.assertSent("extend ×2 | extend, extend | extend ×2")
		f.answer("GGG")
		f.answer(".P.")
		renewWithoutRepair()
		f.assertSent("extend ×2 | extend, extend ×1 | extend ×2")
	})
}

// Replies, one per node: G = granted, "." = no reply yet.
func TestBundleIsDecidedWithItsLastLock(t *testing.T) {
	runWithNodes(t, "a slow node may drop the request only then", 3, func(f *fixture) {
		var calls atomic.Int32
		claim.SendBundle(extensionsOf(f.holdMany(2, "GGG")...), func() { calls.Add(1) })
		mayDrop := f.nodes[2].takeRequests()[0].Decided
		state := func() string { return fmt.Sprint(calls.Load(), isClosed(mayDrop)) }
		refusal := replyByLetter['R']
		f.nodes[0].answer(protocol.ExtendManyReply([]protocol.Reply{{Vote: quorum.Granted, Sent: true}, refusal}))
		f.answer(".G.")
		time.Sleep(time.Second)
		require.Equal(f, "callback count and droppable, with one lock undecided", state(), "0 false")
		f.answer("..G")
		require.Equal(f, "callback count and droppable, with both locks decided", state(), "1 true")
	})
}

// Only one of two renewals is answered. With shards, the bundle's callback runs after an interval without progress, so
// that one shard cannot delay the others. With a single server, it waits for the second reply.
//
// Replies: G = granted.
func TestBundleStopsWaitingForAnUnresponsiveShard(t *testing.T) {
	for title, row := range map[string]struct {
		prepare func(*fixture)
		want    int32
	}{
		"shards": {(*fixture).useShardedNodes, 1},
		"one server": {func(f *fixture) {
			f.group.Settings.BestEffort = true
		}, 0},
	} {
		runWithNodes(t, title, 1, func(f *fixture) {
			row.prepare(f)
			interval := f.group.Settings.NodeTimeout / 20
			var calls atomic.Int32
			check := f.holdOnAllNodes(longTTL).NewCheckLocked(longTTL, true, time.Now()) // A check is never combined.
			claim.SendBundle(append(extensionsOf(f.holdMany(1, "G")...), check), func() { calls.Add(1) })
			f.answer("G")
			time.Sleep(2*interval - 1)
			require.Equal(f, "calls while it makes progress", calls.Load(), 0)
			time.Sleep(time.Nanosecond)
			synctest.Wait()
			require.Equal(f, "calls after an interval without progress", calls.Load(), row.want)
			f.answer("G")
			require.Equal(f, "calls after the last reply", calls.Load(), 1)
		})
	}
}
