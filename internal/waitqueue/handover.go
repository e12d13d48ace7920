package waitqueue

import (
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
)

// maxRememberedHandOvers is the number of names at which a Driver forgets its hand-overs, to bound its memory.
const maxRememberedHandOvers = 1024

// SuccessorOfName returns the waiter to whom the release of a name should hand the key over. holderQueued
// says whether the holder itself had to wait in the queues. The result is nil if nothing suggests that
// anybody waits: a plain release costs the nodes less, and still wakes a waiter.
func (d *Driver) SuccessorOfName(c *claim.Claim, holderQueued bool) *claim.Successor {
	if !c.Listens() {
		return nil
	}
	var waiter string
	// Without working subscriptions, the waiter that the nodes have named may have left long ago.
	if d.deps.Subscriptions.Ready() {
		waiter = c.NextWaiter()
	}
	if waiter == "" && !holderQueued {
		return nil
	}
	d.recordHandOver(waiting.Topic{Key: c.Key()})
	return &claim.Successor{Waiter: waiter}
}

// SuccessorOfPermit is like SuccessorOfName, for a permit of a semaphore with this many permits.
func (d *Driver) SuccessorOfPermit(c *claim.Claim, permits int, holderQueued bool) *claim.Successor {
	family, slot, _ := keyspace.ParseSlot(c.Key())
	topic := waiting.Topic{Key: family, Slots: permits}
	var waiter string
	var localCallsWait bool
	d.apply(func(now time.Time) {
		waiter = d.machine.ChooseSuccessor(now, topic, slot)
		localCallsWait = d.machine.HasWaiters(topic)
	})
	if !localCallsWait && !holderQueued {
		return nil
	}
	return &claim.Successor{Waiter: waiter, Permits: permits}
}

func (d *Driver) recordHandOver(topic waiting.Topic) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.lastHandOver) >= maxRememberedHandOvers {
		clear(d.lastHandOver)
	}
	d.lastHandOver[topic] = time.Now()
}

// Contended reports whether a first round for a topic would be in vain, because other calls of this Locker
// wait for it, or because this Locker has handed it over a moment ago.
func (d *Driver) Contended(topic waiting.Topic) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.machine.HasWaiters(topic) {
		return true
	}
	handedOverAt, ok := d.lastHandOver[topic]
	return ok && time.Since(handedOverAt) < d.deps.Group.Settings.NodeTimeout
}

// GiveBack releases the claim of a Wakeup that does not become a lock.
func (d *Driver) GiveBack(c *claim.Claim) {
	d.deps.Subscriptions.Unregister(c.Value())
	d.deps.Subscriptions.Retain()
	d.sendReturn(c.PlainRelease())
}

// returnRequest makes the request that releases an unwanted grant, or hands it on to the next waiter.
func (d *Driver) returnRequest(unwanted waiting.Return) node.Request {
	grant := unwanted.Grant
	release := protocol.Release{Key: grant.Key, Value: grant.Value, RepeatFor: d.deps.Group.MaxTTL()}
	if !unwanted.PassOn {
		return release.Request()
	}
	// The token that is proposed for the next holder must be above that of the grant.
	for _, fromNode := range grant.Nodes {
		d.deps.Tokens.Observe(fromNode.Token)
	}
	return d.deps.Claims.HandOverRequest(release, claim.Successor{Waiter: unwanted.Next, Permits: unwanted.Topic.Slots})
}

// sendReturn sends the request that returns a grant to all nodes. The caller has retained the subscriptions,
// and sendReturn releases them when all nodes have answered.
func (d *Driver) sendReturn(req node.Request) {
	b := d.deps.Group.NewGather(req)
	handleReply := func(i int, reply node.Reply) {
		progress := b.Record(i, reply)
		if progress.Complete {
			d.deps.Subscriptions.Release()
		}
	}
	b.SendWith(broadcast.Delivery{Handler: broadcast.ReplyHandlerFunc(handleReply)})
}
