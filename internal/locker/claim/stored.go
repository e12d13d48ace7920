package claim

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// A stored value is one that an application has kept in place of its lock. Nothing else is known of it: not its token,
// not its validity, and not which nodes have it. So each call makes a claim of its own, which any node may have.

// ReleaseStored releases a stored value, and returns the error for the user.
func (r *Registry) ReleaseStored(ctx context.Context, key, value string) error {
	// The key may live longer than this. But the caller can repeat a release that fails, since it has the value.
	c := r.beginStoredRelease(key, value, max(r.group.Settings.TTL, r.group.MaxTTL()), nil)
	if c == nil {
		return errs.ErrClosed
	}
	return c.AwaitRelease(ctx)
}

// ReleaseDetached releases the value of a claim after its Detach, and waits as AwaitReleaseDecision does. It does nothing
// if the Locker is closed.
func (c *Claim) ReleaseDetached(ctx context.Context) {
	c.mu.Lock()
	repeatFor := max(c.longestTTLLocked(), c.registry.group.MaxTTL())
	predecessors := c.predecessors
	c.mu.Unlock()
	if stored := c.registry.beginStoredRelease(c.Key(), c.Value(), repeatFor, predecessors); stored != nil {
		stored.AwaitReleaseDecision(ctx)
	}
}

// beginStoredRelease sends the release of a stored value, for which the caller must then wait. It returns nil
// if the Locker is closed.
func (r *Registry) beginStoredRelease(key, value string, repeatFor time.Duration, predecessors []predecessor) *Claim {
	c := r.New(protocol.Release{Key: key, Value: value, RepeatFor: repeatFor}.Request(), new(sync.Mutex))
	c.isStored = true
	c.predecessors = predecessors
	// As for any lock, a node that may never have had the value must not keep the release from succeeding.
	c.becameLock = true
	c.isReleaseAwaited = true
	if !r.Track(c) {
		return nil
	}
	c.Release(nil)
	return c
}

// ExtendStored extends a stored value by ttl, and returns the end of its validity on the Locker's clock. It repeats its
// round only for nodes that have first had to catch up.
//
// The request never repairs a node, because the lock may have ended, and would then come back (R12).
func (r *Registry) ExtendStored(ctx context.Context, key, value string, ttl time.Duration) (time.Time, error) {
	for round := 0; ; round++ {
		if err := r.group.CheckOpen(ctx); err != nil {
			return time.Time{}, err
		}
		c := r.New(protocol.Extend{Key: key, Value: value, TTL: ttl}.Request(), new(sync.Mutex))
		bid := r.NewBid(c.firstRequest, r.group.Clock.Now(), []*Claim{c})
		// The lock may be a long one, however short this extension is (R19).
		bid.ExcuseDataLoss()
		bid.Send()
		if err := r.group.Await(ctx, bid.Decided()); err != nil {
			return time.Time{}, err
		}
		t := bid.Tally()
		if t.Outcome == quorum.Won && bid.isStillValid() {
			return bid.ValidUntil(), nil
		}
		if t.Outcome == quorum.Held {
			c.releaseLeftovers(t)
			return time.Time{}, t.Explain(errs.ErrLost, "the lock is not held with this value on a "+
				"majority of the nodes")
		}
		// Each round may reveal one more node that must catch up.
		if round == r.group.Size() || !r.fleet.AwaitCatchUp(ctx, t, nil) {
			return time.Time{}, t.RoundError()
		}
	}
}

// releaseLeftovers starts to release a stored value whose extension has failed with the replies in t. That request has
// prolonged the value on any node that still had it. From there a catch-up could copy it to a majority again (R19).
//
// The value stays if the majority without it includes nodes that have lost their data. Those grant no locks yet, so the
// remaining keys may be all that keeps others out until the time that an earlier extension has promised (R11).
func (c *Claim) releaseLeftovers(t broadcast.Tally) {
	lacksValueAndVotes := func(reply *protocol.Reply) bool {
		return reply.Vote == quorum.Refused && !protocol.ExtendFoundDataLost(reply)
	}
	if broadcast.IsMajority(t.Replies, lacksValueAndVotes) && c.registry.Track(c) {
		c.Release(nil)
	}
}
