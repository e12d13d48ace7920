package claim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// In a string of replies, each G is a node that grants the request.
//
// assertSent lists the new requests of each node, with "|" between nodes and "-" for none.

// lossCounter is a claim.Holder.
type lossCounter struct{ losses int }

func (c *lossCounter) Lose(error) { c.losses++ }

func (*lossCounter) SuspectRevocation() {}

// claimFromTwoOfThreeHandoffs returns a claim for x that the first two of three nodes have handed off.
func (f *fixture) claimFromTwoOfThreeHandoffs(ttl time.Duration) *claim.Claim {
	reported := waiting.NodeGrant{MessageReceived: true, Token: 7, Next: "first"}
	return f.FromGrant(&waiting.Grant{Key: "x", Value: "value", TTL: ttl, Nodes: []waiting.NodeGrant{reported, reported, {}}})
}

func (f *fixture) publish(i int, kind protocol.MessageKind, key string, c *claim.Claim) {
	f.nodes[i].publish(protocol.Message{Kind: kind, Key: key, Value: c.Value()})
}

// The claim is for the key x. If no claim consumes a message, the Locker must give the announced lock up with a
// release or a poll. Otherwise the lock would stay unused.
//
// Sent requests are listed as "node 0 | node 1 | ...", with "-" for none.
func TestClaimConsumesOnlyMessagesAboutItsOwnKey(t *testing.T) {
	keep := func(*claim.Claim) {}
	release := func(c *claim.Claim) { c.Release(nil) }
	detachAndWait := func(d time.Duration) func(*claim.Claim) {
		return func(c *claim.Claim) {
			c.Detach()
			time.Sleep(d)
		}
	}
	for title, row := range map[string]struct {
		prepare   func(*claim.Claim)
		kind      protocol.MessageKind
		key, want string
	}{
		"held: a late handoff":           {keep, protocol.MessageGranted, "x", "-"},
		"held: a handoff of another key": {keep, protocol.MessageGranted, "{x}", "release"},
		"held: a free lock":              {keep, protocol.MessageFree, "x", "poll"},
		"released":                       {release, protocol.MessageGranted, "x", "release"},
		"detached: a late handoff":       {detachAndWait(longTTL - 1), protocol.MessageGranted, "x", "-"},
		"detached: another key":          {detachAndWait(0), protocol.MessageGranted, "{x}", "release"},
		"detached: a free lock":          {detachAndWait(0), protocol.MessageFree, "x", "poll"},
		"detached, and the key is gone":  {detachAndWait(longTTL), protocol.MessageGranted, "x", "release"},
	} {
		runWithNodes(t, title, 3, func(f *fixture) {
			c := f.claimFromTwoOfThreeHandoffs(longTTL)
			row.prepare(c)
			f.takeSent()
			f.publish(2, row.kind, row.key, c)
			f.assertSent("- | - | " + row.want)
		})
	}
}

func TestHandoffCountsOnTheNodesThatHaveReportedIt(t *testing.T) {
	runWithNodes(t, "the third node reports late", 3, func(f *fixture) {
		c := f.claimFromTwoOfThreeHandoffs(shortTTL)
		require.Equal(f, "granted", fmt.Sprint(c.EverGrantedLocked()), "[true true false]")
		require.Equal(f, "on all nodes", c.IsOnAllNodesLocked(), false)
		f.publish(2, protocol.MessageGranted, "x", c)
		require.Equal(f, "on all nodes", c.IsOnAllNodesLocked(), true)
	})
}

// Only node 1 has reported the highest token in time. The message of node 2 has an unknown age, so it does not complete
// the majority for that token (R10).
func TestLateHandoffMessageDoesNotProveTheToken(t *testing.T) {
	runWithNodes(t, "the token is written back", 3, func(f *fixture) {
		reports := []waiting.NodeGrant{{MessageReceived: true, Token: 6}, {MessageReceived: true, Token: 7}, {}}
		c := f.FromGrant(&waiting.Grant{Key: "x", Value: "value", TTL: shortTTL, Nodes: reports})
		f.nodes[2].publish(protocol.Message{Kind: protocol.MessageGranted, Key: "x", Value: c.Value(), Token: 7})
		bid := f.NewBid(c.FirstRequest(), time.Now(), []*claim.Claim{c})
		bid.SendWithKnownVotes([]quorum.Vote{quorum.Granted, quorum.Granted, quorum.Unknown})
		confirmed := startCall(func() error { return bid.Confirm(f.await) })
		f.assertSent("fence | - | fence")
		f.answer("G.G")
		require.NoError(f, <-confirmed)
	})
}

func TestNextWaiterIsTheOneThatMostNodesName(t *testing.T) {
	runWithNodes(t, "from the handoff", 3, func(f *fixture) {
		c := f.claimFromTwoOfThreeHandoffs(shortTTL)
		c.ListenLocked(new(lossCounter))
		next, _ := c.NextWaiter()
		require.Equal(f, "next", next, "first")
	})
	// Each key lists the next waiter according to each of the three nodes.
	for named, want := range map[string]string{"a,b,b": "b", "b,b,a": "b", ",,a": "a", "a,b,": "a", ",,": ""} {
		for _, kind := range []protocol.MessageKind{protocol.MessageWaits, protocol.MessageGranted} {
			runWithNodes(t, named, 3, func(f *fixture) {
				c := f.claimFromTwoOfThreeHandoffs(shortTTL)
				for i, next := range strings.Split(named, ",") {
					f.nodes[i].publish(protocol.Message{Kind: kind, Key: "x", Value: c.Value(), Next: next})
				}
				next, _ := c.NextWaiter()
				require.Equal(f, "next", next, want)
			})
		}
	}
}

// Sent requests are listed as "node 0 | node 1 | ...", with "-" for none.
func TestHolderLearnsWhenAForceUnlockLeavesNoMajority(t *testing.T) {
	listen := func(f *fixture) (*claim.Claim, *lossCounter) {
		c := f.holdOnAllNodes(shortTTL)
		holder := new(lossCounter)
		c.ListenLocked(holder)
		return c, holder
	}
	runWithNodes(t, "the loss is reported once", 4, func(f *fixture) {
		c, holder := listen(f)
		f.publish(0, protocol.MessageForced, "x", c)
		f.publish(0, protocol.MessageForced, "x", c)
		require.Equal(f, "losses after one node", holder.losses, 0)
		f.publish(1, protocol.MessageForced, "x", c)
		f.publish(2, protocol.MessageWaits, "x", c)
		require.Equal(f, "losses after half of the nodes", holder.losses, 1)
	})
	runWithNodes(t, "both values of a Downgrade count", 4, func(f *fixture) {
		writer, holder := listen(f)
		f.publish(0, protocol.MessageForced, "x", writer)
		f.publish(1, protocol.MessageForced, "x", writer.NewDowngradeLocked(shortTTL, time.Now()).Claims[0])
		require.Equal(f, "losses", holder.losses, 1)
	})
	runWithNodes(t, "not after Detach", 4, func(f *fixture) {
		c, holder := listen(f)
		c.Detach()
		f.publish(0, protocol.MessageForced, "x", c)
		f.publish(1, protocol.MessageForced, "x", c)
		require.Equal(f, "losses", holder.losses, 0)
	})
	runWithNodes(t, "a holder that listens later is told too", 3, func(f *fixture) {
		c := f.claimFromTwoOfThreeHandoffs(shortTTL)
		f.publish(0, protocol.MessageForced, "x", c)
		require.Equal(f, "revoked after one node", c.IsRevoked(), false)
		f.publish(1, protocol.MessageForced, "x", c)
		require.Equal(f, "revoked after two nodes", c.IsRevoked(), true)
		holder := new(lossCounter)
		c.ListenLocked(holder)
		f.assertSent("- | - | -")
		require.Equal(f, "losses", holder.losses, 1)
	})
}
