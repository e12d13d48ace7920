package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bsm/redislock"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// Neither library promises to survive data loss, so a default chaos.Judge must find two holders.
func TestDefaultJudgeRejectsLibrariesWithoutRestartGuard(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		open  func(*redlocktest.Fleet) chaos.Subject
	}{
		"redislock":             {1, redislockSubject},
		"redsync on one node":   {1, redsyncSubject},
		"redsync on two nodes":  {2, redsyncSubject},
		"redsync on five nodes": {5, redsyncSubject},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fleet := redlocktest.New(t, c.nodes, redlocktest.Piped())
				found, err := chaos.Judge(t.Context(), fleet, chaos.Config{}, c.open(fleet))
				require.NoError(t, err)
				if found.Grants == 0 || found.Err() == nil {
					t.Fatalf("no double grant under the faults %v: %v", found.Stats.Faults, found.Err())
				}
				worst := found.Worst[0].Outcome
				if got := mustAgreeOnVerdict(t, worst); got != twoHolders {
					t.Errorf("both checkers report %q", got)
				}
			})
		})
	}
}

// redislockSubject returns bsm/redislock on the first node. Its retry interval is longer than the default Config.TTL.
func redislockSubject(fleet *redlocktest.Fleet) chaos.Subject {
	locker := redislock.New(fleet.Clients()[0])
	acquire := func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error) {
		lock, err := locker.Obtain(ctx, name, ttl, &redislock.Options{RetryStrategy: redislock.LinearBackoff(time.Second)})
		if err != nil {
			return nil, err
		}
		return &chaos.Taken{Unlock: lock.Release}, nil
	}
	return chaos.Subject{Name: "redislock", Take: acquire}
}
