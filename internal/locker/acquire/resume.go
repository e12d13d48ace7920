package acquire

import (
	"context"
	"time"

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
	if value == "" || protocol.IsMarker(value) {
		return nil, errs.Because(errs.ErrConfig, "Resume: invalid lock value: pass the value returned by Lock.Detach")
	}
	options.Shared = protocol.IsReader(value)
	c := a.newCall(ctx, options, name)
	if err := c.replaceValue(value); err != nil {
		return nil, c.emitEndAndConvertError(err)
	}
	// The release also deletes the old value on any node that has not replaced it.
	release := a.Group.NewGather(protocol.Release{Key: c.targets[0].key, Value: value, RepeatFor: options.TTL}.Request())
	release.LimitPatience(c.patienceLeft())
	release.Send()
	c.emitEnd(nil)

	// Wait until the nodes know that this Resume has won. Before that, they tell a competing Resume to try
	// again. An error is ignored, because the lock is held already.
	handle := c.targets[0].handle
	timeout := time.After(time.Until(handle.Until()) / 2)
	_ = a.Group.AwaitUntil(ctx, release.Decided(), timeout)
	return handle, nil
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
