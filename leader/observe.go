package leader

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// observeInterval is how often Observe polls the nodes. Polling is necessary because nodes notify only clients that are
// waiting for a lock. A follower does not need to learn of a change sooner.
const observeInterval = time.Second

// Leader queries the nodes and returns the identity of the current leader, or "" if there is none. The result may
// already be stale when it is returned. A key that this library did not write has no leader.
func (e *Election) Leader(ctx context.Context) (string, error) {
	state, err := e.locker.Inspect(ctx, e.lockName)
	return state.Meta, err
}

// Observe yields the identity of the current leader, followed by each leadership change, until ctx is cancelled or the
// Locker is closed:
//
//	for identity := range election.Observe(ctx) {
//		log.Printf("leader: %q", identity)
//	}
//
// The identity is "" when there is no leader. Observe polls each node once per second, so it reports a change within
// that interval and may miss shorter terms. It yields no values while too few nodes are responding.
func (e *Election) Observe(ctx context.Context) iter.Seq[string] { return e.observe(ctx, nil) }

// observe implements Observe. A value on checkNow triggers an immediate poll.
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
