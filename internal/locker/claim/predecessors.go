package claim

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// A Resume or Downgrade replaces a lock's value. A failover or a restart from a snapshot can bring the old value back,
// and it would then block the lock until its original expiry. The lock's release therefore covers the old values too.
// That must not happen earlier, because an old value may be all that keeps others out while the holder works (R5).

// predecessor is an earlier value of a lock.
type predecessor struct {
	value string
	// ttl is the longest TTL that was requested for the value. It is 0 if that is unknown, as after a Resume.
	ttl time.Duration
}

// recordPredecessorsLocked records the values that the claim has replaced. A value that was handed off is left out,
// because it expires within the MaxTTL. So is another library's value, which a later holder may use again.
func (c *Claim) recordPredecessorsLocked() {
	if writer := c.replacedWriterClaim; writer != nil {
		c.predecessors = append(writer.predecessors, predecessor{value: writer.Value(), ttl: writer.longestTTLLocked()})
		writer.ForgetPredecessorsLocked()
	} else if resumed := c.replacedValue(); HasValueFormat(resumed) && !c.replacesGrant {
		c.predecessors = []predecessor{{value: resumed}}
	}
}

// ForgetPredecessorsLocked limits the release to the claim's own value, because the lock continues under another.
func (c *Claim) ForgetPredecessorsLocked() {
	c.predecessors = nil
	c.mayBeReplaced = false
}

// predecessorReleasesLocked returns the requests that release the lock's earlier values. Send them before the lock's own
// release, so that a wait for that release covers them too (R6).
func (c *Claim) predecessorReleasesLocked() (requests []protocol.Request) {
	settings := c.registry.group.Settings
	for _, p := range c.predecessors {
		// A longer MaxTTL does not count, because an operator may end such a long quarantine early.
		expiresInQuarantine := settings.RestartGuard && 0 < p.ttl && p.ttl <= settings.MinQuarantine
		if !expiresInQuarantine || c.minHold != nil {
			requests = append(requests, c.predecessorReleaseLocked(p))
		}
	}
	return requests
}

// predecessorReleaseLocked returns the request that releases an earlier value. It leaves a placeholder during a MinHold.
func (c *Claim) predecessorReleaseLocked(p predecessor) protocol.Request {
	release := protocol.Release{Key: c.Key(), Value: p.value, RepeatFor: p.ttl}
	if p.ttl == 0 {
		release.RepeatFor = max(c.longestTTLLocked(), c.registry.group.MaxTTL())
	}
	req := release.Request()
	if c.minHold != nil {
		req = c.minHold.expireRequest(release)
	}
	if p.ttl == 0 {
		req.HasUnknownTTL = true
	}
	req.HasReplacedValue = true
	return req
}

// sendToAllNodes sends releases whose replies do not matter. The nodes retry those that fail.
func (r *Registry) sendToAllNodes(releases []protocol.Request) {
	for _, req := range releases {
		for _, n := range r.group.Nodes {
			n.Send(req, func(protocol.Reply) {})
		}
	}
}
