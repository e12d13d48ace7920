package claim_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
)

func TestReleaseOfAStoredValueIsJudgedLikeThatOfALock(t *testing.T) {
	for replies, want := range map[string]error{"GRS": nil, "GRR": errs.ErrLost, "GSS": errs.ErrNoQuorum} {
		play(t, replies, 3, func(f *fixture) {
			result := begin(func() error { return f.ReleaseStored(f.Context(), "x", "value") })
			f.answer(replies)
			f.wantError(<-result, want)
		})
	}
}

func TestStoredValueMayBeALongLockThatAwaitsItsCopy(t *testing.T) {
	for replies, want := range map[string]error{"GGEE": errs.ErrNoQuorum, "GGRR": errs.ErrLost} {
		play(t, replies, 4, func(f *fixture) {
			result := begin(func() error {
				_, err := f.ExtendStored(f.Context(), "x", "value", time.Second)
				return err
			})
			f.answer(replies)
			f.wantError(<-result, want)
		})
	}
}

func TestClosedLockerSendsNothingForAStoredValue(t *testing.T) {
	play(t, "closed", 1, func(f *fixture) {
		detached := f.hold(short, "G")
		detached.Detach()
		close(f.closing)
		_, err := f.ExtendStored(f.Context(), "x", "value", time.Second)
		f.wantError(err, errs.ErrClosed)
		f.wantError(f.ReleaseStored(f.Context(), "x", "value"), errs.ErrClosed)
		detached.ReleaseDetached(f.Context())
		f.wantSent("-")
		f.want("tracked", len(f.Tracked()), "0")
	})
	play(t, "an extension ends with Close", 1, func(f *fixture) {
		result := begin(func() error {
			_, err := f.ExtendStored(f.Context(), "x", "value", time.Second)
			return err
		})
		close(f.closing)
		f.wantError(<-result, errs.ErrClosed)
	})
}
