package waitqueue

import (
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
)

// maxRememberedHandoffs is the number of names at which a Driver forgets its handoffs, to bound its memory.
const maxRememberedHandoffs = 1024

// SuccessorOfName returns the waiter that should get a lock when its holder releases it. holderQueued says whether
// the holder itself had to wait in the queues. The result is nil if nobody seems to wait. An ordinary release then
// costs the nodes less, and still wakes a waiter if there is one.
func (d *Driver) SuccessorOfName(c *claim.Claim, holderQueued bool) *claim.Successor {
	if !c.Listens() {
		return nil
	}
	var waiter string
	var namedBy int
	// Without working subscriptions, the waiter that the nodes have named may have left long ago.
	if d.deps.Subscriptions.Ready() {
		waiter, namedBy = c.NextWaiter()
	}
	if waiter != "" && namedBy < d.deps.Group.Majority() && !d.deps.Subscriptions.AllReady() {
		// In a partition, only the nodes that both sides reach know all waiters. Following the others would starve one side.
		return nil
	}
	if waiter == "" && !holderQueued {
		return nil
	}
	d.recordHandoff(waiting.Topic{Key: c.Key()})
	return &claim.Successor{Waiter: waiter}
}

// SuccessorOfPermit is like SuccessorOfName, for a permit of a semaphore with this many permits.
func (d *Driver) SuccessorOfPermit(c *claim.Claim, permits int, holderQueued bool) *claim.Successor {
	family, slot, _ := keyspace.ParseSlot(c.Key())
	topic := waiting.Topic{Key: family, Slots: permits}
	var waiter string
	var localCallsWait bool
	d.runOnMachineAndApplyEffects(func(now time.Time) {
		waiter = d.machine.ChooseSuccessor(now, topic, slot)
		localCallsWait = d.machine.HasWaiters(topic)
	})
	if !localCallsWait && !holderQueued {
		return nil
	}
	return &claim.Successor{Waiter: waiter, Permits: permits}
}

// HolderReleased says that a call which had little time left when it acquired has released its lock or permit.
func (d *Driver) HolderReleased(deadline *waiting.WorkDeadline, workHasFailed bool) {
	d.runOnMachineAndApplyEffects(func(now time.Time) { d.machine.HolderReleased(now, deadline, workHasFailed) })
}

func (d *Driver) recordHandoff(topic waiting.Topic) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.lastHandoffAtByTopic) >= maxRememberedHandoffs {
		clear(d.lastHandoffAtByTopic)
	}
	d.lastHandoffAtByTopic[topic] = time.Now()
}

// Contended reports whether trying to acquire before queueing would be in vain. That is so if other calls of this
// Locker wait for the lock or semaphore, or if this Locker has just handed the lock to a waiter.
func (d *Driver) Contended(topic waiting.Topic) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.machine.HasWaiters(topic) {
		return true
	}
	handedOffAt, ok := d.lastHandoffAtByTopic[topic]
	return ok && time.Since(handedOffAt) < d.deps.Group.Settings.NodeTimeout
}

// GiveBack releases a key that was handed off to a call, if the call does not keep the key as its lock.
func (d *Driver) GiveBack(c *claim.Claim) {
	d.deps.Subscriptions.Unregister(c.Value())
	d.deps.Subscriptions.Retain()
	d.broadcastGrantReturn(c.PlainRelease(), c.HadValue)
}

// requestToReturnGrant makes the request for a handed-off key that no call wants. The request releases the key, or
// hands it on to the next waiter.
func (d *Driver) requestToReturnGrant(unwanted waiting.Return) protocol.Request {
	grant := unwanted.Grant
	release := protocol.Release{Key: grant.Key, Value: grant.Value, RepeatFor: grant.TTL}
	if !unwanted.HandOff {
		return release.Request()
	}
	// The next holder's fencing token must exceed the tokens that the nodes issued with this handoff.
	for _, fromNode := range grant.Nodes {
		d.deps.Tokens.Observe(fromNode.Token)
	}
	return d.deps.Claims.HandoffRequest(release, claim.Successor{Waiter: unwanted.Next, Permits: unwanted.Topic.Slots})
}

// broadcastGrantReturn sends all nodes the request that gives up a handed-off key. The caller must have called
// Subscriptions.Retain. broadcastGrantReturn calls Release when all nodes have answered. A failure on a node that may have
// the key is relayed to the other waiters.
func (d *Driver) broadcastGrantReturn(req protocol.Request, mayHaveKey func(i int) bool) {
	b := d.deps.Group.NewGather(req)
	handleReply := func(i int, reply protocol.Reply) {
		progress := b.Record(i, reply)
		if progress.Complete {
			d.deps.Subscriptions.RelayIfStranded(b, mayHaveKey)
			d.deps.Subscriptions.Release()
		}
	}
	b.SendWith(broadcast.Delivery{Handler: broadcast.ReplyHandlerFunc(handleReply)})
}
