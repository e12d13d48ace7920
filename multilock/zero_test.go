package multilock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// All methods accept a nil or zero Lock, because a deferred call may run on the result of a failed acquisition.
func TestNilAndZeroLockAreNotHeld(tt *testing.T) {
	t := &fixture{T: tt}
	for _, lock := range []*multilock.Lock{nil, {}} {
		lock.SetMinHold(time.Second)
		ctx := t.Context()
		for _, err := range []error{
			lock.Err(), lock.Reason(), context.Cause(lock.Context()),
			lock.Extend(ctx), lock.ExtendFor(ctx, ttl), lock.Unlock(ctx),
		} {
			t.requireErrorIsOnly(err, redlock.ErrNotHeld)
		}
		t.assertTrue(lock.Name() == "" && lock.Token() == 0 && lock.Until().IsZero() && lock.Locks() == nil,
			"Name, Token, Until and Locks must return zero values")
	}
}
