package claim

import (
	"errors"
	"slices"
	"sync"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
)

// ErrRevoked is the reason for the loss of a lock whose value a ForceUnlock has deleted.
var ErrRevoked = errors.New("the lock was forcibly released")

// Holder is the held lock that owns a value. It is notified if a ForceUnlock deletes the value.
type Holder interface {
	// Lose ends the lock as lost, for the given reason.
	Lose(reason error)
	// SuspectRevocation says that some nodes have announced a ForceUnlock, but too few to prove that the lock is lost.
	SuspectRevocation()
}

// inbox keeps the messages that the nodes have published about one lock value. The mutex of its Claim guards it.
type inbox struct {
	claim *Claim

	// reportsByNode has what each node has published, indexed by node.
	reportsByNode []nodeReport

	// holder is the lock to notify of a ForceUnlock. It is nil until the lock is held.
	holder Holder
}

// nodeReport is what one node has published about a value.
type nodeReport struct {
	// nextWaiter is the waiter to which the key can be handed off, or "" if there is none.
	nextWaiter string

	// forceUnlocked is true if a ForceUnlock has deleted the key on this node.
	forceUnlocked bool
}

func newInbox(c *Claim) *inbox {
	return &inbox{claim: c, reportsByNode: make([]nodeReport, c.registry.group.Size())}
}

// isRevokedLocked reports whether so many nodes have announced a ForceUnlock that no majority can have the value.
func (in *inbox) isRevokedLocked() bool {
	mayHaveKey := func(r *nodeReport) bool { return !r.forceUnlocked }
	return !broadcast.IsMajority(in.reportsByNode, mayHaveKey)
}

// FromGrant makes the Claim for a key that its previous holder has handed off to this Locker. The Claim receives
// the nodes' later messages about the key. It has not been passed to Track yet.
func (r *Registry) FromGrant(grant *waiting.Grant) *Claim {
	c := r.New(protocol.Acquire{Key: grant.Key, Value: grant.Value, TTL: grant.TTL}.Request(), new(sync.Mutex))
	c.handedOff = true
	c.inbox = newInbox(c)
	for i, fromNode := range grant.Nodes {
		c.inbox.reportsByNode[i].nextWaiter = fromNode.Next
		if fromNode.MessageReceived {
			c.presence.Handed(i, fromNode.Token)
		}
	}
	r.subscriptions.Register(c.Value(), c.inbox)
	return c
}

// OpenInbox starts to collect the nodes' messages about the value, until Release or Detach. Call it before the first
// request is sent, because the message about a ForceUnlock can overtake the reply that grants the value.
func (c *Claim) OpenInbox() {
	c.inbox = newInbox(c)
	c.registry.subscriptions.Register(c.Value(), c.inbox)
}

// ListenLocked lets a held lock receive the nodes' messages, which announce waiters and a ForceUnlock. holder is
// notified of the latter, even if it was announced before this call. A lock that is not receiving messages yet starts
// only if the Locker is subscribed.
func (c *Claim) ListenLocked(holder Holder) {
	if c.inbox == nil && c.registry.subscriptions.Subscribed() {
		c.OpenInbox()
	}
	if c.inbox == nil {
		return
	}
	c.inbox.holder = holder
	if slices.ContainsFunc(c.inbox.reportsByNode, func(r nodeReport) bool { return r.forceUnlocked }) {
		go c.inbox.reportForceUnlock() // That needs the mutex that the caller holds.
	}
}

// IsRevoked reports whether the nodes have announced a ForceUnlock that leaves the value without a majority.
func (c *Claim) IsRevoked() bool {
	if c.inbox == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inbox.isRevokedLocked()
}

// Listens reports whether the claim receives messages.
func (c *Claim) Listens() bool { return c.inbox != nil }

// NextWaiter returns the waiter that most nodes have named as the next, or "" if none is known, and the number of those
// nodes. Listens must be true for the claim.
func (c *Claim) NextWaiter() (best string, mostNodes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, report := range c.inbox.reportsByNode {
		agrees := func(other *nodeReport) bool { return other.nextWaiter == report.nextWaiter }
		nodes := broadcast.Count(c.inbox.reportsByNode, agrees)
		if report.nextWaiter != "" && nodes > mostNodes {
			best = report.nextWaiter
			mostNodes = nodes
		}
	}
	return best, mostNodes
}

// HandleMessage records a message from node i. It returns false for a Free message, which is meant for a waiter.
// It also returns false for the handoff of another key.
func (in *inbox) HandleMessage(i int, message protocol.Message) (used bool) {
	c := in.claim
	if message.Kind == protocol.MessageFree || message.Kind == protocol.MessageGranted && message.Key != c.Key() {
		return false
	}
	c.mu.Lock()
	switch message.Kind {
	case protocol.MessageGranted:
		// The lock is already held through a majority. The age of this message is unknown, so it does not prove
		// that the node still stores the token (R10).
		in.reportsByNode[i].nextWaiter = message.Next
		c.presence.Handed(i, 0)
	case protocol.MessageWaits:
		in.reportsByNode[i].nextWaiter = message.Next
	case protocol.MessageForced:
		in.reportsByNode[i].forceUnlocked = true
	}
	c.mu.Unlock()
	if message.Kind == protocol.MessageForced {
		in.reportForceUnlock()
	}
	return true
}

// reportForceUnlock tells the holder, if there is one yet, that a node has deleted the value.
func (in *inbox) reportForceUnlock() {
	in.claim.mu.Lock()
	isRevoked := in.isRevokedLocked()
	holder := in.holder
	in.claim.mu.Unlock()
	switch {
	case holder == nil:
	case isRevoked:
		holder.Lose(ErrRevoked)
	default:
		holder.SuspectRevocation()
	}
}

// detachedValue takes the place of the inbox of a lock that was handed off and then detached.
type detachedValue struct {
	key string
}

// HandleMessage consumes the late messages about the handoff.
func (d detachedValue) HandleMessage(_ int, message protocol.Message) (used bool) {
	return message.Kind == protocol.MessageGranted && message.Key == d.key
}
