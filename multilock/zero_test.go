package multilock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// A deferred call may get the nil Lock of a failed attempt.
func TestNilAndZeroLockAreNotHeld(tt *testing.T) {
	t := &bed{T: tt}
	for _, k := range []*multilock.Lock{nil, {}} {
		k.SetMinHold(time.Second)
		ctx := t.Context()
		for _, err := range []error{k.Err(), k.Reason(), context.Cause(k.Context()), k.Extend(ctx), k.ExtendFor(ctx, ttl), k.Unlock(ctx)} {
			t.is(err, redlock.ErrNotHeld)
		}
		t.check(k.Name() == "" && k.Token() == 0 && k.Until().IsZero() && k.Locks() == nil, "it has a name, a token, a time or locks")
	}
}
