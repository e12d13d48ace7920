package claim

import (
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Claim is one value for one key, from its first request to its release.
type Claim struct {
	registry *Registry

	// firstRequest is the Acquire or Resume that sets the value.
	firstRequest node.Request

	// gone is closed when every node has answered the release. During a MinHold it is closed only after the
	// placeholder has been kept or withdrawn.
	gone chan struct{}

	// releaseDispatch makes its Wait block from the call of Release until the release has been given to every node.
	releaseDispatch sync.WaitGroup

	// mu guards the fields below. The fields token, handedOver, inbox, release and minHold are set only once,
	// and may be read without the mutex afterwards.
	mu *sync.Mutex

	// presence knows which nodes have the value, or may have it.
	presence quorum.Claim

	// token is the fencing token. It is set before the claim becomes a lock.
	token uint64

	// becameLock is true once the claim has been a held lock.
	becameLock bool

	// handedOver is true if a majority has handed the key over, without a round of this Locker.
	handedOver bool

	// longestExtension is the longest TTL that ExtendFor has asked for. The key may live that long, so an
	// unconfirmed release must be repeated for that long.
	longestExtension time.Duration

	// inbox is nil if no messages about the value are expected.
	inbox *inbox

	// downgradeOf is the exclusive claim that this claim replaces, while their Downgrade is under way.
	downgradeOf *Claim

	// releaseDelays counts the reasons for which the release must not be sent yet. See delayReleaseLocked.
	releaseDelays int

	// release is the broadcast that gives the value up. It is nil until Release is called.
	release *broadcast.Broadcast

	// releaseSent is true once the release has been given to every node.
	releaseSent bool

	// repeatReleaseOn lists the nodes that get the release a second time, as soon as releaseSent is true.
	repeatReleaseOn []int

	// minHold is set before Release if the release is to leave a placeholder.
	minHold *MinHold
}

// New makes the claim for the key and value of a request that has not been sent yet. mu guards the claim.
func (r *Registry) New(firstRequest node.Request, mu *sync.Mutex) *Claim {
	c := &Claim{
		registry:     r,
		firstRequest: firstRequest,
		gone:         make(chan struct{}),
		mu:           mu,
		presence:     quorum.NewClaim(r.group.Size()),
	}
	c.firstRequest.Prepare()
	return c
}

// FirstRequest returns the request with which the claim was made.
func (c *Claim) FirstRequest() node.Request { return c.firstRequest }

// Key returns the key of the claim.
func (c *Claim) Key() string { return c.firstRequest.Key }

// Value returns the value of the claim.
func (c *Claim) Value() string { return c.firstRequest.Value }

// Shared reports whether the claim is that of a reader.
func (c *Claim) Shared() bool { return protocol.IsReader(c.Value()) }

// Token returns the fencing token of a claim whose bid has been confirmed. It is 0 without fencing.
func (c *Claim) Token() uint64 { return c.token }

// HandedOver reports whether the previous holder has handed the key over.
func (c *Claim) HandedOver() bool { return c.handedOver }

// Mutex returns the mutex that guards the claim.
func (c *Claim) Mutex() *sync.Mutex { return c.mu }

// Gone returns a channel that is closed when every node has answered the release or has failed to.
func (c *Claim) Gone() <-chan struct{} { return c.gone }

// BecomeLockLocked records that the claim is now a held lock, and no longer replaces another claim.
func (c *Claim) BecomeLockLocked() {
	c.becameLock = true
	c.downgradeOf = nil
}

// EverGrantedLocked returns for each node whether it has ever granted the value.
func (c *Claim) EverGrantedLocked() []bool {
	granted := make([]bool, c.registry.group.Size())
	for i := range granted {
		granted[i] = c.presence.Granted(i)
	}
	return granted
}

// Detach gives the claim up without releasing it, so that another process can resume it.
func (c *Claim) Detach() {
	r := c.registry
	// Close must not wait for a release that this process will never send.
	r.untrack(c)
	if c.inbox == nil {
		return
	}
	// Without a receiver, a late message about the value would cause its release. So the inbox stays
	// registered for as long as the key can live.
	keyLifetime := max(c.ttl(), r.group.MaxTTL())
	time.AfterFunc(keyLifetime, func() { r.subscriptions.Unregister(c.Value()) })
}

// ttl returns the TTL of the request with which the claim was made.
func (c *Claim) ttl() time.Duration { return c.firstRequest.TTL }

// replacedValue returns the value that the claim's Resume or Downgrade replaces, or "" for an Acquire.
func (c *Claim) replacedValue() string { return protocol.ResumeOf(&c.firstRequest).OldValue }

// prepared returns req with the converted arguments of the claim's first request attached. Reusing them
// saves allocations.
func (c *Claim) prepared(req node.Request) node.Request {
	protocol.ReusePrepared(&req, &c.firstRequest)
	return req
}
