package claim

import (
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Claim tracks one random lock value under one key, from the first request that may set it until its release.
type Claim struct {
	registry *Registry

	// firstRequest is the Acquire or Resume that sets the value. For a stored value it is the Extend or Release.
	firstRequest protocol.Request

	// releaseFinished is closed when every node has answered the release. With a MinHold, it also waits until the
	// placeholder keys that keep the name taken have been confirmed or deleted.
	releaseFinished chan struct{}

	// releaseSentToAll lets callers wait until the release has been sent to every node. It blocks them only once
	// Release has been called.
	releaseSentToAll sync.WaitGroup

	// extendsAloneOn has the nodes that have rejected a request which extended this value together with others.
	// A node leaves the set when it grants an extension of the value alone.
	extendsAloneOn nodeSet

	// releaseHasFailed is true once releaseResults is set. Replies to a release that works need not take the mutex again.
	releaseHasFailed atomic.Bool

	// isStored is true for the release of a stored value. Only the replies can tell whether its lock was still held.
	isStored bool

	// mu guards the fields below. The fields token, handedOff, inbox, release and minHold are set only once,
	// and may be read without the mutex afterwards.
	mu *sync.Mutex

	// presence knows which nodes have the value, or may have it.
	presence quorum.Claim

	// token is the fencing token. It is set before the lock counts as held.
	token uint64

	// becameLock is true if the acquisition has succeeded. It stays true after the lock has ended.
	becameLock bool

	// handedOff is true if the previous holder's release has handed the key to this Locker on a majority of the
	// nodes, so that no acquire request was needed.
	handedOff bool

	// replacesGrant is true if the claim's Resume replaces a value that was handed off. It is set before that is sent.
	replacesGrant bool

	// wasLong is true if a request for the value had a TTL above the MaxTTL of its time, which may have been raised since.
	wasLong bool

	// longestExtension is the longest TTL that ExtendFor has asked for. The key may live that long, so an
	// unconfirmed release must be repeated for that long.
	longestExtension time.Duration

	// inbox collects the messages that the nodes publish about the value. It is nil if none are expected.
	inbox *inbox

	// replacedWriterClaim tracks the writer's value that this reader's value replaces. It is set only during a
	// Downgrade.
	replacedWriterClaim *Claim

	// mayBeReplaced is true for a writer's value from the start of a Downgrade until that succeeds.
	mayBeReplaced bool

	// predecessors has the earlier values of the held lock: at most one from a Resume, and one from a Downgrade.
	predecessors []predecessor

	// releaseBlockers counts the reasons for which the release must not be sent yet. See delayReleaseLocked.
	releaseBlockers int

	// releaseBroadcast is the request to all nodes that gives the value up. It is nil until Release is called.
	releaseBroadcast *broadcast.Broadcast

	// isReleaseAwaited is set by MarkReleaseAsAwaitedLocked.
	isReleaseAwaited bool

	// releaseSent is true once the release has been given to every node.
	releaseSent bool

	// nodesToRepeatReleaseOn lists the nodes that get the release a second time, as soon as releaseSent is true.
	nodesToRepeatReleaseOn []int

	// releaseResults has the result of the release on each node. It is nil until a node has failed.
	releaseResults []releaseResult

	// minHold is not nil if the release is to keep the name taken for a while. It is set before Release is called.
	minHold *MinHold
}

// New starts a Claim for the key and value in firstRequest, which has not been sent yet. mu will guard the Claim.
func (r *Registry) New(firstRequest protocol.Request, mu *sync.Mutex) *Claim {
	c := &Claim{
		registry:        r,
		firstRequest:    firstRequest,
		releaseFinished: make(chan struct{}),
		mu:              mu,
		presence:        quorum.NewClaim(r.group.Size()),
		wasLong:         r.mayBeLong(firstRequest.TTL),
	}
	c.firstRequest.Prepare()
	return c
}

// mayBeLong reports whether the nodes may list a lock with this TTL.
func (r *Registry) mayBeLong(ttl time.Duration) bool {
	return r.group.Settings.RestartGuard && ttl > r.group.MaxTTL()
}

// MayBeLong reports whether an extension by ttl may be a long one, which a node in quarantine does not confirm (R19).
func (c *Claim) MayBeLong(ttl time.Duration) bool { return c.registry.mayBeLong(ttl) }

// MayBeListedLocked reports whether the nodes may list the value. A catch-up may then have copied it to any node (R19).
func (c *Claim) MayBeListedLocked() bool {
	// The Locker may have heard only afterwards that the MaxTTL had been lowered.
	return c.wasLong || c.registry.mayBeLong(c.longestTTLLocked())
}

// FirstRequest returns the request with which the claim was made.
func (c *Claim) FirstRequest() protocol.Request { return c.firstRequest }

// Key returns the key of the claim.
func (c *Claim) Key() string { return c.firstRequest.Key }

// Value returns the value of the claim.
func (c *Claim) Value() string { return c.firstRequest.Value }

// Shared reports whether the claim is that of a reader.
func (c *Claim) Shared() bool { return protocol.IsReader(c.Value()) }

// Token returns the fencing token. It is valid once the acquisition is confirmed, and is 0 without fencing.
func (c *Claim) Token() uint64 { return c.token }

// HandedOff reports whether the previous holder has handed the key off.
func (c *Claim) HandedOff() bool { return c.handedOff }

// MarkAsReplacingGrant says that the claim's Resume replaces a value that was handed off, and that nobody holds.
func (c *Claim) MarkAsReplacingGrant() { c.replacesGrant = true }

// ReplacesGrant reports whether MarkAsReplacingGrant was called.
func (c *Claim) ReplacesGrant() bool { return c.replacesGrant }

// IsOnAllNodesLocked reports whether every node is known to have stored the value.
func (c *Claim) IsOnAllNodesLocked() bool { return c.presence.Count() == c.registry.group.Size() }

// Mutex returns the mutex that guards the claim.
func (c *Claim) Mutex() *sync.Mutex { return c.mu }

// Gone returns a channel that is closed when every node has answered the release or has failed to.
func (c *Claim) Gone() <-chan struct{} { return c.releaseFinished }

// BecomeLockLocked records that the value now belongs to a held lock. If a Downgrade has set the value, that
// Downgrade is complete.
func (c *Claim) BecomeLockLocked() {
	c.becameLock = true
	c.recordPredecessorsLocked()
	c.replacedWriterClaim = nil
}

// EverGrantedLocked returns for each node whether it has ever granted the value.
func (c *Claim) EverGrantedLocked() []bool {
	granted := make([]bool, c.registry.group.Size())
	for i := range granted {
		granted[i] = c.presence.Granted(i)
	}
	return granted
}

// Detach stops tracking the value and leaves it on the nodes, so that another process can resume the lock.
func (c *Claim) Detach() {
	r := c.registry
	// Close must not wait for a release that this process will never send.
	r.untrack(c)
	if c.inbox == nil {
		return
	}
	value := c.Value()
	if !c.handedOff {
		r.subscriptions.Unregister(value)
		return
	}
	// A node's late message about the handoff would make the Locker release a value that has no receiver. So the value
	// has one for as long as the key can live. That may be days, so nothing here may keep the lock or the Locker in memory.
	r.subscriptions.Register(value, detachedValue{key: c.Key()})
	c.mu.Lock()
	keyLifetime := max(c.longestTTLLocked(), r.group.MaxTTL())
	c.mu.Unlock()
	weakSubscriptions := weak.Make(r.subscriptions)
	time.AfterFunc(keyLifetime, func() {
		if subs := weakSubscriptions.Value(); subs != nil {
			subs.Unregister(value)
		}
	})
}

// ttl returns the TTL of the request with which the claim was made.
func (c *Claim) ttl() time.Duration { return c.firstRequest.TTL }

// longestTTLLocked returns the longest TTL that any request has asked for the value.
func (c *Claim) longestTTLLocked() time.Duration { return max(c.ttl(), c.longestExtension) }

// name returns the name of the claim's key.
func (c *Claim) name() string { return c.registry.group.Settings.Keys.Name(c.Key()) }

// replacedValue returns the value that the claim's Resume or Downgrade replaces, or "" for an Acquire.
func (c *Claim) replacedValue() string { return c.firstRequest.OldValue }

// withPreparedArguments returns req with the arguments that were already encoded for the first request. Reusing them
// saves allocations.
func (c *Claim) withPreparedArguments(req protocol.Request) protocol.Request {
	protocol.ReusePrepared(&req, &c.firstRequest)
	return req
}
