package claim

import (
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
)

// Holder is the held lock that a claim has become.
type Holder interface {
	// Lose ends the lock as lost, for the given reason.
	Lose(reason error)
}

// inbox keeps what the nodes have published about the value of a claim. The claim's mutex guards it.
type inbox struct {
	claim *Claim

	// reports has what each node has published, indexed by node.
	reports []nodeReport

	// holder is nil until the claim has become a lock.
	holder Holder
}

// nodeReport is what one node has published about a value.
type nodeReport struct {
	// nextWaiter is the waiter to which the key can be handed over, or "" if there is none.
	nextWaiter string

	// forceUnlocked is true if a ForceUnlock has deleted the key on this node.
	forceUnlocked bool
}

func newInbox(c *Claim) *inbox {
	return &inbox{claim: c, reports: make([]nodeReport, c.registry.group.Size())}
}

// FromGrant makes the claim for a value that the nodes have handed over, with an inbox for their later
// messages. The claim is not tracked yet.
func (r *Registry) FromGrant(grant *waiting.Grant, ttl time.Duration) *Claim {
	c := r.New(protocol.Acquire{Key: grant.Key, Value: grant.Value, TTL: ttl}.Request(), new(sync.Mutex))
	c.handedOver = true
	c.inbox = newInbox(c)
	for i, fromNode := range grant.Nodes {
		c.inbox.reports[i].nextWaiter = fromNode.Next
		if fromNode.MessageReceived {
			c.presence.Handed(i, fromNode.Token)
		}
	}
	r.subscriptions.Register(c.Value(), c.inbox)
	return c
}

// ListenLocked makes a claim that has become a lock receive messages, so that it learns of waiters and
// can tell its holder of a ForceUnlock. A claim without an inbox gets one only if the Locker has subscribed.
func (c *Claim) ListenLocked(holder Holder) {
	if c.inbox == nil && c.registry.subscriptions.Subscribed() {
		c.inbox = newInbox(c)
		c.registry.subscriptions.Register(c.Value(), c.inbox)
	}
	if c.inbox != nil {
		c.inbox.holder = holder
	}
}

// Listens reports whether the claim receives messages.
func (c *Claim) Listens() bool { return c.inbox != nil }

// NextWaiter returns the waiter that most nodes have named as the next, or "" if none is known. Listens
// must be true for the claim.
func (c *Claim) NextWaiter() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var best string
	mostNodes := 0
	for _, report := range c.inbox.reports {
		agrees := func(other *nodeReport) bool { return other.nextWaiter == report.nextWaiter }
		nodes := broadcast.Count(c.inbox.reports, agrees)
		if report.nextWaiter != "" && nodes > mostNodes {
			best = report.nextWaiter
			mostNodes = nodes
		}
	}
	return best
}

// HandleMessage records a message from node i. It returns false for a Free message, which is meant for a
// waiter, and for the hand-over of another key. Older clients can cause such a hand-over, because they keep
// one queue for a name with braces and the same name without.
func (in *inbox) HandleMessage(i int, message node.Message) (used bool) {
	c := in.claim
	if message.Kind == node.Free || message.Kind == node.Granted && message.Key != c.Key() {
		return false
	}
	c.mu.Lock()
	switch message.Kind {
	case node.Granted:
		// This node has handed the key over later than the majority that made the lock.
		in.reports[i].nextWaiter = message.Next
		c.presence.Handed(i, message.Token)
	case node.Waits:
		in.reports[i].nextWaiter = message.Next
	case node.Forced:
		in.reports[i].forceUnlocked = true
	}
	stillHasKey := func(r *nodeReport) bool { return !r.forceUnlocked }
	revoked := message.Kind == node.Forced && !broadcast.IsMajority(in.reports, stillHasKey)
	holder := in.holder
	c.mu.Unlock()
	if revoked && holder != nil {
		holder.Lose(errors.New("its key was deleted by force"))
	}
	return true
}
