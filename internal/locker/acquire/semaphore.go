package acquire

//lint:file-ignore ST1005 Some error texts begin with the name of a public option, which is capitalized.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/freeslots"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/waiting"
)

// Semaphore is a name with a number of permits. It has one key, called a slot, per permit, and holding a permit is
// holding an ordinary lock on a slot (R15). The public type redlock.Semaphore contains this struct, which must stay
// comparable because applications may compare that type.
type Semaphore struct {
	acquirer *Acquirer
	name     string
	slots    freeslots.Semaphore

	// keysShareHashSlot is true if the name allows all keys of the semaphore to be in one Redis Cluster hash slot.
	keysShareHashSlot bool
}

// Semaphore makes a Semaphore. Its name and size are checked when it is used.
func (a *Acquirer) Semaphore(name string, permits int) Semaphore {
	family, keysShareHashSlot := a.Group.Settings.Keys.SemaphoreFamily(name)
	return Semaphore{
		acquirer:          a,
		name:              name,
		slots:             freeslots.Semaphore{Family: family, Permits: permits},
		keysShareHashSlot: keysShareHashSlot,
	}
}

// Group returns the nodes of the semaphore's Locker.
func (s *Semaphore) Group() *broadcast.Group { return s.acquirer.Group }

// Acquire implements redlock.Semaphore.Acquire.
func (s *Semaphore) Acquire(ctx context.Context, options settings.Lock) (*held.Handle, error) {
	if err := s.resolveOptions(&options); err != nil {
		return nil, err
	}
	if err := s.checkNoSelfWait(ctx, 1); err != nil {
		return nil, s.named(err)
	}
	c := s.newCall(ctx, options, 1)
	err := c.tryOrWait(c.attemptPermit)
	return c.targets[0].handle, s.named(c.emitEndAndConvertError(err))
}

// TryAcquire implements redlock.Semaphore.TryAcquire.
func (s *Semaphore) TryAcquire(ctx context.Context, options settings.Lock) (*held.Handle, error) {
	if err := s.resolveOptions(&options); err != nil {
		return nil, err
	}
	options.DisableWaiting()
	c := s.newCall(ctx, options, 1)
	err := c.tryOrWait(c.attemptPermit)
	return c.targets[0].handle, s.named(c.emitEndAndConvertError(err))
}

// AcquireSet takes count permits at once, or none. With try it does not wait.
func (s *Semaphore) AcquireSet(ctx context.Context, count int, options settings.Lock, try bool) ([]*held.Handle, error) {
	if s == nil {
		return nil, errs.Because(errs.ErrConfig, "the Semaphore is nil")
	}
	if err := s.resolveOptions(&options); err != nil {
		return nil, err
	}
	switch {
	case count < 1 || count > s.slots.Permits:
		return nil, errs.Detail(errs.ErrConfig,
			fmt.Errorf("cannot acquire %d of %d permits: the count must be between 1 and the size of the semaphore",
				count, s.slots.Permits))
	case count > limits.LocksPerRequest:
		return nil, errs.Detail(errs.ErrConfig, fmt.Errorf("cannot acquire %d permits: the limit is %d per call",
			count, limits.LocksPerRequest))
	}
	if try {
		options.DisableWaiting()
	}
	if err := s.checkNoSelfWait(ctx, count); err != nil {
		return nil, s.named(err)
	}
	deferMinHold(&options)
	c := s.newCall(ctx, options, count)
	attempt := c.attemptPermitSet
	if count == 1 {
		attempt = c.attemptPermit
	}
	if err := c.emitEndAndConvertError(c.tryOrWait(attempt)); err != nil {
		return nil, s.named(err)
	}
	return c.applyMinHold(c.handles()), nil
}

// SlotNames returns the names of the semaphore's slots, each of which is an ordinary lock.
func (s *Semaphore) SlotNames() ([]string, error) {
	if err := s.resolveOptions(&settings.Lock{}); err != nil {
		return nil, err
	}
	names := make([]string, s.slots.Permits)
	for slot := range names {
		names[slot] = s.Group().Settings.Keys.Name(s.slotKey(slot))
	}
	return names, nil
}

func (s *Semaphore) named(err error) error { return errs.Named(err, errs.Semaphore, s.name) }

func (s *Semaphore) slotKey(slot int) string { return keyspace.Slot(s.slots.Family, slot) }

// newCall makes a call for count permits.
func (s *Semaphore) newCall(ctx context.Context, options settings.Lock, count int) call {
	c := s.acquirer.newCall(ctx, options, slices.Repeat([]string{s.name}, count)...)
	c.semaphore = s
	c.queueTopics = []waiting.Topic{{Key: s.slots.Family, Slots: s.slots.Permits}}
	return c
}

// resolveOptions fills in the defaults of a call's options. It returns ErrConfig if they or the semaphore are invalid.
func (s *Semaphore) resolveOptions(options *settings.Lock) error {
	lockerSettings := s.Group().Settings
	faults := lockerSettings.ResolveLock(options)
	if options.Reentrant {
		faults = append(faults, errors.New(
			"Reentrant is not supported for semaphores: each permit is held independently"))
	}
	if s.slots.Permits < 1 || s.slots.Permits > limits.Permits {
		faults = append(faults, fmt.Errorf("%d permits: must be between 1 and %d", s.slots.Permits, limits.Permits))
	}
	if err := lockerSettings.CheckName(s.name); err != nil {
		faults = append(faults, err)
	} else if !s.keysShareHashSlot {
		faults = append(faults, fmt.Errorf(
			"invalid semaphore name %s: its keys would have no hash tag: the name, "+
				"namespace and key prefix must not contain {}, and the name must not begin with }",
			excerpt.Quote(s.name)))
	}
	return errs.Config(faults)
}

// checkNoSelfWait returns ErrHeld if the caller holds so many permits that count more can never be free. The
// caller's permits are those from whose contexts ctx descends.
func (s *Semaphore) checkNoSelfWait(ctx context.Context, count int) error {
	heldByCaller := 0
	for _, handle := range s.acquirer.Held.HandlesIn(ctx, s.name, true) {
		// Count only slots within this semaphore's size. The permit may have been taken with a larger size.
		if _, slot, _ := keyspace.ParseSlot(handle.Lock().Claim().Key()); slot < s.slots.Permits {
			heldByCaller++
		}
	}
	if heldByCaller+count > s.slots.Permits {
		return selfWaitError(fmt.Sprintf("%d of %d permits", heldByCaller, s.slots.Permits), unlockFirst)
	}
	return nil
}

// exhaustedError returns the error for replies that show no free slot.
func (s *Semaphore) exhaustedError(t broadcast.Tally) error {
	if t.TooFewVoted() {
		return t.NoQuorumError()
	}
	return t.Explain(errs.ErrHeld, "none of the %d permits is available", s.slots.Permits)
}

// othersWaitError returns the error for a call that finds free slots, but must leave them all to earlier waiters.
func othersWaitError(t broadcast.Tally) error {
	return t.Explain(errs.ErrHeld, "other callers are already waiting for a permit")
}
