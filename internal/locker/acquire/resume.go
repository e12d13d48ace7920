package acquire

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Resume implements redlock.Locker.Resume.
func (a *Acquirer) Resume(ctx context.Context, name, value string, options settings.Lock) (*held.Handle, error) {
	if err := a.Group.Settings.ResolveNamedLock(name, &options); err != nil {
		return nil, err
	}
	if err := checkValueLength(value); err != nil {
		return nil, errs.Detail(errs.ErrConfig, err)
	}
	if value == "" || protocol.IsMarker(value) {
		return nil, errs.Because(errs.ErrConfig, "Resume: invalid lock value: pass the value returned by Lock.Detach")
	}
	options.Shared = protocol.IsReader(value)
	c := a.newCall(ctx, options, name)
	err := c.replaceValue(value)
	if wasRevoked(err) {
		// The ForceUnlock has ended the lock, so the old value must not remain where the rollback has restored it.
		c.releaseReplacedValue(value)
	}
	if err != nil {
		err = c.emitEndAndConvertError(err)
		return nil, errs.Named(err, errs.Lock, name)
	}
	release := c.releaseReplacedValue(value)
	c.emitEnd(nil)

	// Wait until the nodes know that this Resume has won. Before that, they tell a competing Resume to try
	// again. An error is ignored, because the lock is held already.
	handle := c.targets[0].handle
	timeout := time.After(time.Until(handle.Until()) / 2)
	_ = a.Group.AwaitUntil(ctx, release.Decided(), timeout)

	// This comes last, because ctx may be derived from the context of the old lock.
	if old := a.Held.Find(value); old != nil {
		old.YieldToResume()
	}
	return handle, nil
}

// releaseReplacedValue starts to release the old value of a Resume. That also deletes the value on any node that has
// not replaced it.
func (c *call) releaseReplacedValue(oldValue string) *broadcast.Broadcast {
	req := protocol.Release{Key: c.targets[0].key, Value: oldValue, RepeatFor: c.options.TTL}.Request()
	release := c.Group.NewGather(req)
	release.LimitStallTimeout(c.stallTimeoutLeft())
	release.Send()
	return release
}

// replaceValue takes over a lock by replacing its oldValue with a new value. On success the caller must release
// oldValue. Until then the nodes are ready to restore it.
func (c *call) replaceValue(oldValue string) error {
	c.resumedValue = oldValue
	err := c.attemptName()
	c.resumedValue = ""
	if refusal := claim.AsRefusal(err); refusal != nil && refusal.HeldByAnother() {
		return refusal.Tally.Explain(errs.ErrLost, "the lock is no longer held with this value")
	}
	return err
}
