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
	"github.com/quorumlock/redlock/redlocktest"
)

// These tests keep the scorecard from blaming a library for a fault of the harness.

// takeAsTheSuiteDoes waits for a name with a context that ends as soon as the call has returned.
func takeAsTheSuiteDoes(s subject, wait time.Duration) (*chaos.Taken, error) {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	return s.judge(ctx, "name", judgedTTL)
}

// forEachJudged runs a test on each lock of the scorecard.
func forEachJudged(t *testing.T, test func(*testing.T, subject)) {
	redlocktest.RequireServer(t)
	for _, e := range judged {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			alone(e.open, func(s subject) { test(t, s) })
		})
	}
}

func TestJudgedLockOutlivesTheContextOfItsCall(t *testing.T) {
	forEachJudged(t, func(t *testing.T, s subject) {
		first := must(takeAsTheSuiteDoes(s, time.Minute))
		defer first.Unlock(t.Context())
		if second, err := takeAsTheSuiteDoes(s, judgedTTL/5); err == nil {
			t.Error("a second call got the name before the first lock was unlocked")
			_ = second.Unlock(t.Context())
		}
	})
}

func TestWaitIsNotTakenOffAJudgedLock(t *testing.T) {
	forEachJudged(t, func(t *testing.T, s subject) {
		const hold = judgedTTL / 2
		first := must(takeAsTheSuiteDoes(s, time.Minute))
		release := time.Now().Add(hold)
		time.AfterFunc(hold, func() { _ = first.Unlock(context.Background()) })
		second := must(takeAsTheSuiteDoes(s, time.Minute))
		defer second.Unlock(t.Context())
		if second.Until == nil {
			return // The lock is believed in until its holder hears of a loss.
		}
		// The margin is for the drift allowance, and for the validity of a hand-over, which counts from a poll.
		if left := second.Until().Sub(release); left < judgedTTL*2/3 {
			t.Errorf("the lock ends %v after the release that it waited for, with a TTL of %v", left, judgedTTL)
		}
	})
}

func TestRestartWithWhatIsOnDiskKeepsALock(t *testing.T) {
	redlocktest.RequireServer(t)
	i := slices.IndexFunc(trials, func(t trial) bool { return slices.Contains(t.Faults, fault.KillKeep) })
	trials[i].on(bsm, func(s subject) {
		must(s.try(t.Context(), "name"))
		check(s.fleet.Node(0).Restart())
		if _, err := s.try(t.Context(), "name"); !errors.Is(err, redislock.ErrNotObtained) {
			t.Errorf("a second call after the restart: got %v, want %v", err, redislock.ErrNotObtained)
		}
	})
}
