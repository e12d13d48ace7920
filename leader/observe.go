package leader

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// observeInterval is how often Observe asks the nodes who leads. Observe has to ask, because nodes send
// messages only to clients that wait for a lock. A follower does not need to learn of a change sooner.
const observeInterval = time.Second

// Leader asks the nodes who leads. It returns the identity of the leader, or "" if nobody
// leads. The answer may be out of date when it arrives.
func (e *Election) Leader(ctx context.Context) (string, error) {
	state, err := e.locker.Inspect(ctx, e.lockName)
	return state.Meta, err
}

// Observe yields the present leader, and then each change, until ctx ends or the Locker
// is closed:
//
//	for who := range election.Observe(ctx) {
//
// The value is "" while nobody leads. Observe asks each node once a second. It reports a
// change within that time, and may miss a term that is shorter. It yields nothing while
// too few nodes answer.
func (e *Election) Observe(ctx context.Context) iter.Seq[string] { return e.observe(ctx, nil) }

// observe implements Observe. A value on checkNow makes it ask the nodes at once, without waiting for
// observeInterval.
func (e *Election) observe(ctx context.Context, checkNow <-chan struct{}) iter.Seq[string] {
	return func(yield func(string) bool) {
		ticker := time.NewTicker(observeInterval)
		defer ticker.Stop()
		var lastYielded string
		hasYielded := false
		for {
			who, err := e.Leader(ctx)
			if ctx.Err() != nil || err != nil && !errors.Is(err, redlock.ErrNoQuorum) {
				return
			}
			if err == nil && (!hasYielded || who != lastYielded) {
				if !yield(who) {
					return
				}
				lastYielded = who
				hasYielded = true
			}
			select {
			case <-ticker.C:
			case <-checkNow:
			case <-ctx.Done():
				return
			}
		}
	}
}
