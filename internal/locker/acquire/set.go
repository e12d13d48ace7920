package acquire

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/waiting"
)

// LockSet locks all names or none, and returns their handles in the order of names. acquirers[i] is the Locker
// of names[i]. If try is true, LockSet does not wait.
func LockSet(ctx context.Context, acquirers []*Acquirer, names []string, options settings.Lock, try bool) ([]*held.Handle, error) {
	parts, err := splitSet(acquirers, names, options)
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		deferMinHold(&part.options)
		if try {
			part.options.DisableWaiting()
		}
		for _, name := range part.names {
			if _, err := part.acquirer.reenterIfAlreadyHeld(ctx, name, part.options, leaveNameOut); err != nil {
				return nil, errs.Named(err, errs.Lock, name)
			}
		}
	}

	if len(parts) > 1 {
		return lockAcrossLockers(ctx, parts, names)
	}
	c := parts[0].newCall(ctx, parts[0].options)
	handles, err := c.acquireAllNames()
	if err != nil {
		return nil, withNames(err, names)
	}
	return c.applyMinHold(handles), nil
}

// withNames adds the names of a set to its error, unless the error already says which of them is held.
func withNames(err error, names []string) error {
	switch {
	case errs.NamesAnyOf(err, names):
		return err
	case len(names) == 1:
		return errs.Named(err, errs.Lock, names[0])
	}
	return errs.Named(err, errs.MultiLock, names[0], names[1:]...)
}

// deferMinHold puts the option MinHold aside, for applyMinHold to apply later.
//
// MinHold keeps a name taken after its release, so it must apply only once the whole set is held. A set can
// fail half way, for example when one of its Lockers is closed. Its names would then stay taken, and keep other
// hosts from a job that never ran.
func deferMinHold(options *settings.Lock) {
	options.DeferredMinHold = options.MinHold
	options.MinHold = 0
}

// applyMinHold sets the deferred MinHold on each of the held locks, and returns handles.
func (c *call) applyMinHold(handles []*held.Handle) []*held.Handle {
	if c.options.DeferredMinHold > 0 {
		for _, h := range handles {
			h.SetMinHold(c.options.DeferredMinHold)
		}
	}
	return handles
}

// newCall makes a call that locks all names in p, which belong to one Locker.
func (p *setPart) newCall(ctx context.Context, options settings.Lock) call {
	c := p.acquirer.newCall(ctx, options, p.names...)
	for i := range c.targets {
		c.queueTopics = append(c.queueTopics, waiting.Topic{Key: c.targets[i].key})
	}
	return c
}

// acquireAllNames takes all names of the call or none, and ends the call. It holds nothing while it waits.
func (c *call) acquireAllNames() ([]*held.Handle, error) {
	attempt := c.attemptSet
	// A set that does not retry after ErrNoQuorum must let the nodes catch up within its attempt.
	if len(c.targets) == 1 || c.options.IsTry() || c.options.FailOnNoQuorum {
		attempt = func() error { return c.roundWithCatchUp(c.targets) }
	}
	err := c.emitEndAndConvertError(c.tryOrWait(attempt))
	return c.handles(), err
}

// confirmAllHeldOrRelease checks that locks which were taken one after the other are all still held. If one has ended,
// it releases all of them and returns a refusal.
func (c *call) confirmAllHeldOrRelease(handles []*held.Handle) error {
	if held.FirstEnded(handles) < 0 {
		return nil
	}
	err := errs.Because(errs.ErrNoQuorum, "part of the multi-lock expired before the rest was acquired")
	refusal := &claim.Refusal{Err: err, FreeIn: settings.Forever}
	c.giveUpIfPartsAlwaysExpire(refusal)
	return c.releaseAfterFailure(handles, refusal)
}

// releaseAfterFailure releases the locks that an attempt has taken before it failed with err, and returns err. If err is a
// refusal, the next attempt will wait for these releases too.
func (c *call) releaseAfterFailure(handles []*held.Handle, err error) error {
	refusal := claim.AsRefusal(err)
	for _, h := range handles {
		if releasing, _ := h.BeginUnlock(); !releasing {
			continue
		}
		h.FinishUnlockInBackground()
		// A lease that has run out is released under another claim, so a wait for its own would never end.
		if refusal != nil && !h.Lock().LeavesKeys() {
			refusal.RolledBack = append(slices.Clip(refusal.RolledBack), h.Lock().Claim())
		}
	}
	return err
}
