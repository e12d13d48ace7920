package leader_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const longestBackoff = 10 * time.Second

// resignAndMeasurePause ends a term, and returns the candidate's next term and the time until it began.
func (c *candidate) resignAndMeasurePause(t *testing.T, term *leader.Term) (*leader.Term, time.Duration) {
	t.Helper()
	require.NoError(t, term.Resign(t.Context()))
	<-c.stoppedAt
	start := time.Now()
	return <-c.terms, time.Since(start)
}

// startBackingOff returns a candidate that has just resigned twice, and so pauses for at least half a second.
func startBackingOff(t *testing.T, fleet *redlocktest.Fleet) *candidate {
	c := startCandidate(t, fleet, "failing", workUntilCancelled)
	term, _ := c.resignAndMeasurePause(t, <-c.terms)
	require.NoError(t, term.Resign(t.Context()))
	<-c.stoppedAt
	synctest.Wait()
	return c
}

func TestBackoffGrowsWithShortTermsAndEndsWithALongTerm(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		c := startCandidate(t, fleet, "one", workUntilCancelled)
		term := <-c.terms
		for i, step := range []struct{ term, longestPause time.Duration }{
			{0, 0},
			{0, time.Second},
			{250*time.Millisecond - 1, 2 * time.Second},
			{0, 4 * time.Second},
			{0, 8 * time.Second},
			{0, longestBackoff},
			{0, longestBackoff},
			{250 * time.Millisecond, 0},
			{0, 0},
			{0, time.Second},
		} {
			time.Sleep(step.term)
			var pause time.Duration
			term, pause = c.resignAndMeasurePause(t, term)
			if pause < step.longestPause/2 || pause > step.longestPause {
				t.Errorf("the pause after term %d is %v, want 50%% to 100%% of %v", i+1, pause, step.longestPause)
			}
		}
		require.NoError(t, c.cancelAndWait())
	})
}

func TestLostTermsCauseNoBackoff(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		c := startCandidate(t, fleet, "one", workUntilCancelled)
		<-c.terms
		start := time.Now()
		for range 3 {
			redlocktest.Lose(t, c.locker, lockName)
			<-c.terms
		}
		require.Equal(t, "time for three elections", time.Since(start), 0)
		require.NoError(t, c.cancelAndWait())
	})
}

// The candidate that backs off is not in the way of another. It forgets its short terms while the other one leads.
func TestBackoffDoesNotDelayOtherCandidates(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		failing := startBackingOff(t, fleet)
		for _, n := range fleet.Nodes() {
			require.Equal(t, "lock and queue keys", n.Client().Exists(t.Context(), lockName, keyspace.Queue(lockName)).Val(), 0)
		}
		start := time.Now()
		healthy := startCandidate(t, fleet, "healthy", workUntilCancelled)
		<-healthy.terms
		require.Equal(t, "time until the election", time.Since(start), 0)

		time.Sleep(time.Minute)
		require.NoError(t, healthy.cancelAndWait())
		_, pause := failing.resignAndMeasurePause(t, <-failing.terms)
		require.Equal(t, "pause after the first short term of a new series", pause, 0)
		require.NoError(t, failing.cancelAndWait())
	})
}

func TestCancellationAndCloseEndTheBackoff(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		start := time.Now()
		require.NoError(t, startBackingOff(t, fleet).cancelAndWait())
		closed := startBackingOff(t, fleet)
		require.NoError(t, closed.locker.Close())
		require.ErrorIs(t, <-closed.result, redlock.ErrClosed)
		require.Equal(t, "time until both calls returned", time.Since(start), 0)
	})
}

// Each of fifty candidates leads only rarely, even if all of them resign after a few milliseconds.
func TestFiftyCandidatesBackOffDuringAnOutage(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	const (
		candidates = 50
		outage     = 10 * time.Second
		// Two terms precede the first pause, and the shortest pauses are 0.5, 1, 2, 4 and 5 s.
		maxTermsEach = 6
	)
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		outageEnd := time.Now().Add(outage)
		var failedTerms atomic.Int32
		var recovered atomic.Bool
		work := func(ctx context.Context, term *leader.Term) {
			if time.Now().After(outageEnd) {
				recovered.Store(true)
				return
			}
			failedTerms.Add(1)
			time.Sleep(20 * time.Millisecond)
			_ = term.Resign(ctx)
		}
		for i := range candidates {
			election := leader.New(newLocker(t, fleet), lockName, fmt.Sprint("host-", i))
			running.Go(func() { _ = election.RunGracefully(ctx, leader.Callbacks{OnStartedLeading: work}) })
		}
		time.Sleep(outage + 3*time.Second)
		if got := failedTerms.Load(); got > candidates*maxTermsEach {
			t.Errorf("got %d terms, want at most %d", got, candidates*maxTermsEach)
		}
		require.Equal(t, "a leader works after the outage", recovered.Load(), true)
	})
}
