package broadcast

// This file has the waits that end with their context or with the Locker.

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
)

// Closed reports whether the Locker's Close has begun.
func (g *Group) Closed() bool {
	select {
	case <-g.Closing:
		return true
	default:
		return false
	}
}

// CheckOpen returns ErrClosed if the Locker is closed, and otherwise ctx.Err(). After an error from
// CheckOpen, a call must send nothing new.
func (g *Group) CheckOpen(ctx context.Context) error {
	if g.Closed() {
		return errs.ErrClosed
	}
	return ctx.Err()
}

// Await waits until it receives from signal. It returns an error if ctx ends or the Locker is closed first.
func (g *Group) Await(ctx context.Context, signal <-chan struct{}) error {
	return g.AwaitUntil(ctx, signal, nil)
}

// AwaitUntil is like Await, but returns ErrWaitOver if timeout fires first. A nil timeout never fires.
func (g *Group) AwaitUntil(ctx context.Context, signal <-chan struct{}, timeout <-chan time.Time) error {
	if timeout != nil {
		// Check the signal first, because a select picks at random among ready channels. The signal must win over
		// a timeout that has already fired, so that even the shortest Wait gets one attempt.
		select {
		case <-signal:
			return nil
		default:
		}
	}
	select {
	case <-signal:
		return nil
	case <-timeout:
		return errs.ErrWaitOver
	case <-ctx.Done():
		return ctx.Err()
	case <-g.Closing:
		return errs.ErrClosed
	}
}

// Sleep pauses for d. It returns an error if ctx ends or the Locker is closed first.
func (g *Group) Sleep(ctx context.Context, d time.Duration) error {
	return g.SleepUnlessWoken(ctx, d, nil)
}

// SleepUnlessWoken is like Sleep, but ends early if it receives from wake, which may be nil.
func (g *Group) SleepUnlessWoken(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	err := g.AwaitUntil(ctx, wake, time.After(d))
	if err == errs.ErrWaitOver {
		return nil
	}
	return err
}
