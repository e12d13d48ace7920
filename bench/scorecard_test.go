package main

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/bsm/redislock"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// These tests keep the scorecard from blaming a library for a bug in the harness.

// lockThenCancelContext acquires a lock as the chaos suite does, with a context that is cancelled when the call
// returns.
func lockThenCancelContext(s subject, wait time.Duration) (*chaos.Taken, error) {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	return s.chaosLock(ctx, "name", scorecardTTL)
}

// forEachScorecardLock runs test in a parallel subtest for each candidate of the scorecard.
func forEachScorecardLock(t *testing.T, test func(*testing.T, subject)) {
	redlocktest.RequireServer(t)
	for _, c := range scorecardCandidates {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			withSubject(c.open, func(s subject) { test(t, s) })
		})
	}
}

func TestScorecardLockOutlivesCallContext(t *testing.T) {
	forEachScorecardLock(t, func(t *testing.T, s subject) {
		first := must(lockThenCancelContext(s, time.Minute))
		defer first.Unlock(t.Context())
		if second, err := lockThenCancelContext(s, scorecardTTL/5); err == nil {
			t.Error("a second call acquired the lock before the first holder released it")
			_ = second.Unlock(t.Context())
		}
	})
}

// A lock that is acquired after waiting for half a TTL must still be valid for most of a TTL.
func TestScorecardLockValidityExcludesWaitTime(t *testing.T) {
	forEachScorecardLock(t, func(t *testing.T, s subject) {
		const hold = scorecardTTL / 2
		first := must(lockThenCancelContext(s, time.Minute))
		release := time.Now().Add(hold)
		time.AfterFunc(hold, func() { _ = first.Unlock(context.Background()) })
		second := must(lockThenCancelContext(s, time.Minute))
		defer second.Unlock(t.Context())
		if second.Until == nil {
			return // This library reports a loss instead of an expiry time.
		}
		// The margin covers the clock drift allowance, and handoffs, whose validity counts from the waiter's last poll.
		if left := second.Until().Sub(release); left < scorecardTTL*2/3 {
			t.Errorf("the lock expires only %v after the previous holder's release, with a TTL of %v", left, scorecardTTL)
		}
	})
}

// The trial that restarts nodes with their data must enable persistence, so that even a single-node lock survives.
func TestScorecardRestartWithPersistenceKeepsLock(t *testing.T) {
	redlocktest.RequireServer(t)
	i := slices.IndexFunc(trials, func(t trial) bool { return slices.Contains(t.Faults, fault.KillKeep) })
	trials[i].withSubject(openRedislock, func(s subject) {
		must(s.tryLock(t.Context(), "name"))
		require.NoError(t, s.fleet.Node(0).Restart())
		if _, err := s.tryLock(t.Context(), "name"); !errors.Is(err, redislock.ErrNotObtained) {
			t.Errorf("a second call after the restart: got %v, want %v", err, redislock.ErrNotObtained)
		}
	})
}
