package acquire

import (
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/event"
	"github.com/quorumlock/redlock/internal/held"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// attemptName is the attempt of a call for one name.
func (c *call) attemptName() error { return c.roundWithCatchUp(c.targets) }

// attemptSet is the attempt for all targets of a set at once. It does not wait for nodes to catch up,
// because the set may hold the names of another Locker meanwhile.
func (c *call) attemptSet() error { return c.round(c.targets) }

// roundWithCatchUp makes a round, and repeats it if it was lost only because nodes had to catch up.
func (c *call) roundWithCatchUp(targets []target) (err error) {
	// Each round may reveal one more node that has to catch up.
	for range c.Group.Size() + 1 {
		err = c.round(targets)
		refusal := claim.AsRefusal(err)
		if refusal == nil {
			break
		}
		timeout := c.waitTimeout()
		if caughtUp := c.Fleet.AwaitCatchUp(c.ctx, refusal.Tally, timeout); !caughtUp {
			break
		}
		if interrupted := c.awaitRollBack(refusal, timeout); interrupted != nil {
			break
		}
	}
	return err
}

// round asks all nodes once, and takes all targets or none. Each target gets a claim of its own and becomes
// an ordinary lock. A node gets one request for all of them, so they have the same outcome.
//
// The error is a *claim.Refusal, ErrWaitOver, ErrClosed, or the error of ctx.
func (c *call) round(targets []target) error {
	if err := c.Group.CheckOpen(c.ctx); err != nil {
		return err
	}
	// A Resume bypasses admission control, because the value that it replaces is expiring.
	needsAdmission := c.resumedValue == ""
	if needsAdmission {
		if err := c.awaitAdmission(); err != nil {
			return err
		}
	}
	claims := c.newClaims(targets)
	if !c.Claims.Track(claims...) {
		return errs.ErrClosed
	}
	bid := c.newBid(requestFor(claims), c.Group.Clock.Now(), claims)
	if needsAdmission {
		bid.HoldAdmission()
	}
	bid.Send()
	return c.conclude(targets, bid)
}

// awaitAdmission waits until admission control lets the call send one broadcast. The error is ErrWaitOver,
// ErrClosed, or the error of ctx.
func (c *call) awaitAdmission() error {
	pending := c.Group.Admission.Enqueue(c.lane, min(c.backoff, c.settings().Heartbeat()))
	// An attempt waits behind other waiters only once, so its further broadcasts take the prompt lane.
	c.lane = admission.LanePrompt
	var err error
	if !pending.Immediate() {
		err = c.Group.AwaitUntil(c.ctx, pending.Ready(), c.waitTimeout())
	}
	if err == nil {
		err = c.Group.CheckOpen(c.ctx)
	}
	if err != nil {
		c.Group.Admission.Cancel(pending)
	}
	return err
}

// newClaims makes a claim with a new value for each target, and counts the round. The claims share a mutex.
func (c *call) newClaims(targets []target) []*claim.Claim {
	token := c.Tokens.Propose()
	mu := new(sync.Mutex)
	claims := make([]*claim.Claim, len(targets))
	for i := range targets {
		targets[i].rounds++
		claims[i] = c.Claims.New(c.newRequest(targets[i].key, token), mu)
	}
	return claims
}

// newRequest makes the Acquire or Resume that sets a key to a new value.
func (c *call) newRequest(key string, token uint64) node.Request {
	value := c.Claims.NewValue(c.options.Shared, c.options.Meta)
	ttl := c.options.TTL
	if c.resumedValue != "" {
		return protocol.Resume{Key: key, Value: value, OldValue: c.resumedValue, TTL: ttl, ProposedToken: token}.Request()
	}
	return protocol.Acquire{Key: key, Value: value, TTL: ttl, ProposedToken: token, Standing: c.standing()}.Request()
}

// standing returns how the nodes should treat the call's next round if other calls wait for the key.
func (c *call) standing() protocol.Standing {
	switch {
	case c.inTurn:
		return protocol.InTurn
	case c.options.IsTry():
		return protocol.Trying
	}
	return protocol.Newcomer
}

// requestFor returns the one request that sets the values of all claims.
func requestFor(claims []*claim.Claim) node.Request {
	first := claims[0].FirstRequest()
	if len(claims) == 1 {
		return first
	}
	entries := make([]node.Entry, len(claims))
	for i, c := range claims {
		entries[i] = node.Entry{Key: c.Key(), Value: c.Value()}
	}
	each := protocol.AcquireOf(&first)
	req := protocol.AcquireAll{Entries: entries, TTL: each.TTL, ProposedToken: each.ProposedToken, Standing: each.Standing}.Request()
	req.Prepare()
	return req
}

// newBid makes the bid by which the claims become locks.
func (c *call) newBid(req node.Request, start time.Time, claims []*claim.Claim) *claim.Bid {
	bid := c.Claims.NewBid(req, start, claims)
	if c.attemptIsLimited() {
		bid.TrackMajorityVoted()
	}
	return bid
}

// conclude waits for the decision of a bid. After a win it makes a held lock of each claim. Otherwise it
// rolls the claims back, without waiting for that.
func (c *call) conclude(targets []target, bid *claim.Bid) error {
	err := c.holdIfWon(targets, bid)
	if err == nil {
		return nil
	}
	for _, lost := range bid.Claims {
		lost.Release(nil)
	}
	if refusal := claim.AsRefusal(err); refusal != nil {
		refusal.Bid = bid
		refusal.RolledBack = bid.Claims
	}
	return err
}

// holdIfWon waits for the decision of a bid, and after a win stores a handle in each target.
func (c *call) holdIfWon(targets []target, bid *claim.Bid) error {
	if err := c.awaitDecision(bid); err != nil {
		return err
	}
	onWriteBack := func(i int, token uint64) {
		c.emit(&targets[i], event.Event{Kind: event.TokenWrittenBack, Token: token})
	}
	if err := bid.Confirm(c.ctx, c.attemptTimeout(), onWriteBack); err != nil {
		return err
	}
	for i := range targets {
		acquisition := held.Acquisition{
			Name:    targets[i].name,
			EventID: targets[i].eventID,
			Options: c.options,
			Claim:   bid.Claims[i],
			Bid:     bid,
			Queued:  c.queued,
		}
		if c.semaphore != nil {
			acquisition.Permits = c.semaphore.slots.Permits
		}
		handle, err := c.Held.Hold(c.ctx, acquisition)
		targets[i].handle = handle
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitRollBack waits until all nodes have answered the release of a refused attempt. timeout may be nil.
func (c *call) awaitRollBack(refusal *claim.Refusal, timeout <-chan time.Time) error {
	for _, lost := range refusal.RolledBack {
		if err := c.Group.AwaitUntil(c.ctx, lost.Gone(), timeout); err != nil {
			return err
		}
	}
	return nil
}
