package acquire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Release implements redlock.Locker.Release.
func (a *Acquirer) Release(ctx context.Context, name, value string) error {
	lock, faults := a.resolveValue(name, value)
	if faults != nil {
		return errs.Config(faults)
	}
	if lock != nil && !lock.LeavesKeys() {
		return lock.ReleaseByValue(ctx)
	}
	return a.Claims.ReleaseStored(ctx, a.Group.Settings.Keys.Key(name), value)
}

// Extend implements redlock.Locker.Extend.
func (a *Acquirer) Extend(ctx context.Context, name, value string, ttl time.Duration) (time.Time, error) {
	lock, faults := a.resolveValue(name, value)
	faults = append(faults, a.Group.Settings.CheckLockTTL("TTL", ttl)...)
	if faults != nil {
		return time.Time{}, errs.Config(faults)
	}
	if lock != nil {
		until, err := lock.ExtendByValue(ctx, ttl)
		// The Lock may have run out before or during the call, although another Locker has extended its keys.
		if err == nil || !lock.LeavesKeys() {
			return until, err
		}
	}
	validUntil, err := a.Claims.ExtendStored(ctx, a.Group.Settings.Keys.Key(name), value, ttl)
	if err != nil {
		return time.Time{}, errs.OrGaveUp(ctx, err, nil)
	}
	return a.Group.Clock.ToGoTime(validUntil), nil
}

// resolveValue checks a name and a value that an application has stored. It returns their lock if this Locker has it.
func (a *Acquirer) resolveValue(name, value string) (lock *held.Lock, faults []error) {
	if err := a.Group.Settings.CheckName(name); err != nil {
		faults = append(faults, err)
	}
	if err := checkStoredValue(value); err != nil {
		faults = append(faults, err)
	}
	lock = a.Held.Find(value)
	switch {
	case lock == nil || lock.Claim().Key() == a.Group.Settings.Keys.Key(name):
		return lock, faults
	case lock.IsPermit() && lock.Name() == name:
		// The nodes would not find the value under this name, and the permit would seem to be lost.
		return nil, append(faults, fmt.Errorf(
			"the value belongs to a permit of semaphore %s: use the methods of the permit's Lock instead", excerpt.Quote(name)))
	}
	return nil, faults
}

func checkValueLength(value string) error {
	return limits.CheckLength("lock value", value, limits.ValueBytes)
}

// checkStoredValue returns an error if a request with this value could change more than the lock of one holder.
func checkStoredValue(value string) error {
	if err := checkValueLength(value); err != nil {
		return err
	}
	switch {
	case value == "":
		return errors.New("lock value is empty")
	case protocol.IsMarker(value):
		return fmt.Errorf("value %s is a marker for multiple holders: pass the value of a single holder", excerpt.Quote(value))
	case protocol.IsReader(value) && !claim.LooksLikeReaderValue(value):
		// An extension would turn another library's exclusive lock into a shared one.
		return fmt.Errorf("the 12th byte of the value is %q, which redlock uses to mark shared locks: "+
			"release or extend this lock with the library that acquired it", protocol.ReaderMark)
	}
	return nil
}
