package claim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/node"
)

// lossCounter is a claim.Holder.
type lossCounter struct{ losses int }

func (c *lossCounter) Lose(error) { c.losses++ }

// handedOver returns a claim for x that the first two of three nodes have handed over.
func (f *fixture) handedOver(ttl time.Duration) *claim.Claim {
	reported := waiting.NodeGrant{MessageReceived: true, Token: 7, Next: "first"}
	return f.FromGrant(&waiting.Grant{Key: "x", Value: "value", TTL: ttl, Nodes: []waiting.NodeGrant{reported, reported, {}}})
}

func (f *fixture) publish(i int, kind node.MessageKind, key string, c *claim.Claim) {
	f.nodes[i].publish(node.Message{Kind: kind, Key: key, Value: c.Value()})
}

// A message that no claim takes makes the Locker pass on what it announces, or the name would stay unused.
func TestClaimTakesOnlyTheMessagesAboutItsOwnKey(t *testing.T) {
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
		kind      node.MessageKind
		key, want string
	}{
		"held: a late hand-over":           {keep, node.Granted, "x", "-"},
		"held: a hand-over of another key": {keep, node.Granted, "{x}", "release"},
		"held: a free name":                {keep, node.Free, "x", "poll"},
		"released":                         {release, node.Granted, "x", "release"},
		"detached: a late hand-over":       {detachAndWait(long - 1), node.Granted, "x", "-"},
		"detached: another key":            {detachAndWait(0), node.Granted, "{x}", "release"},
		"detached: a free name":            {detachAndWait(0), node.Free, "x", "poll"},
		"detached, and the key is gone":    {detachAndWait(long), node.Granted, "x", "release"},
	} {
		play(t, title, 3, func(f *fixture) {
			c := f.handedOver(long)
			row.prepare(c)
			f.takeSent()
			f.publish(2, row.kind, row.key, c)
			f.wantSent("- | - | " + row.want)
		})
	}
}

func TestHandOverCountsOnTheNodesThatHaveReportedIt(t *testing.T) {
	play(t, "late", 3, func(f *fixture) {
		c := f.handedOver(short)
		f.want("granted", c.EverGrantedLocked(), "[true true false]")
		f.want("on all nodes", c.IsOnAllNodesLocked(), "false")
		f.publish(2, node.Granted, "x", c)
		f.want("on all nodes", c.IsOnAllNodesLocked(), "true")
	})
}

func TestNextWaiterIsTheOneThatMostNodesName(t *testing.T) {
	play(t, "from the hand-over", 3, func(f *fixture) {
		c := f.handedOver(short)
		c.ListenLocked(new(lossCounter))
		next, _ := c.NextWaiter()
		f.want("next", next, "first")
	})
	for named, want := range map[string]string{"a,b,b": "b", "b,b,a": "b", ",,a": "a", "a,b,": "a", ",,": ""} {
		for _, kind := range []node.MessageKind{node.Waits, node.Granted} {
			play(t, named, 3, func(f *fixture) {
				c := f.handedOver(short)
				for i, next := range strings.Split(named, ",") {
					f.nodes[i].publish(node.Message{Kind: kind, Key: "x", Value: c.Value(), Next: next})
				}
				next, _ := c.NextWaiter()
				f.want("next", next, want)
			})
		}
	}
}

func TestHolderLearnsWhenAForceUnlockLeavesNoMajority(t *testing.T) {
	listen := func(f *fixture) (*claim.Claim, *lossCounter) {
		c := f.hold(short, "GGGG")
		holder := new(lossCounter)
		c.ListenLocked(holder)
		return c, holder
	}
	play(t, "once", 4, func(f *fixture) {
		c, holder := listen(f)
		f.publish(0, node.Forced, "x", c)
		f.publish(0, node.Forced, "x", c)
		f.want("losses after one node", holder.losses, "0")
		f.publish(1, node.Forced, "x", c)
		f.publish(2, node.Waits, "x", c)
		f.want("losses after half of the nodes", holder.losses, "1")
	})
	play(t, "of either value of a Downgrade", 4, func(f *fixture) {
		writer, holder := listen(f)
		f.publish(0, node.Forced, "x", writer)
		f.publish(1, node.Forced, "x", writer.NewDowngradeLocked(short, time.Now()).Claims[0])
		f.want("losses", holder.losses, "1")
	})
	play(t, "not after Detach", 4, func(f *fixture) {
		c, holder := listen(f)
		c.Detach()
		f.publish(0, node.Forced, "x", c)
		f.publish(1, node.Forced, "x", c)
		f.want("losses", holder.losses, "0")
	})
	play(t, "and a claim that is no lock yet has nobody to tell", 3, func(f *fixture) {
		c := f.handedOver(short)
		f.publish(0, node.Forced, "x", c)
		f.publish(1, node.Forced, "x", c)
		f.wantSent("- | - | -")
	})
}
