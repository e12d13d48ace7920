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

// resignAndMeasurePause ends a term, and returns the candidate's next term and the time until it began.
func (c *candidate) resignAndMeasurePause(t *testing.T, term *leader.Term) (*leader.Term, time.Duration) {
	t.Helper()
	require.NoError(t, term.Resign(t.Context()))
	<-c.stoppedAt
	start := time.Now()
	return <-c.terms, time.Since(start)
}

// startPausing returns a candidate that has just resigned twice, and so pauses for 100 ms.
func startPausing(t *testing.T, fleet *redlocktest.Fleet) *candidate {
	c := startCandidate(t, fleet, "failing", workUntilCancelled)
	term, _ := c.resignAndMeasurePause(t, <-c.terms)
	require.NoError(t, term.Resign(t.Context()))
	<-c.stoppedAt
	synctest.Wait()
	return c
}

func TestOnlyFrequentVeryShortTermsCauseAPause(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		c := startCandidate(t, fleet, "one", workUntilCancelled)
		term := <-c.terms
		for i, step := range []struct{ term, pause time.Duration }{
			{0, 0},
			{0, 100 * time.Millisecond},
			{0, 100 * time.Millisecond},
			{19 * time.Millisecond, 81 * time.Millisecond},
			{20 * time.Millisecond, 0},
			{200 * time.Millisecond, 0},
			{200 * time.Millisecond, 0},
			{0, 0},
			{0, 100 * time.Millisecond},
		} {
			time.Sleep(step.term)
			var pause time.Duration
			term, pause = c.resignAndMeasurePause(t, term)
			require.Equal(t, fmt.Sprint("the pause after term ", i+1), pause, step.pause)
		}
		require.NoError(t, c.cancelAndWait())
	})
}

func TestPauseDoesNotDelayOtherCandidates(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		failing := startPausing(t, fleet)
		for _, n := range fleet.Nodes() {
			require.Equal(t, "lock and queue keys", n.Client().Exists(t.Context(), lockName, keyspace.Queue(lockName)).Val(), 0)
		}
		start := time.Now()
		healthy := startCandidate(t, fleet, "healthy", workUntilCancelled)
		<-healthy.terms
		require.Equal(t, "time until the election", time.Since(start), 0)
		require.NoError(t, failing.cancelAndWait())
		require.NoError(t, healthy.cancelAndWait())
	})
}

func TestCancellationAndCloseEndThePause(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		start := time.Now()
		require.NoError(t, startPausing(t, fleet).cancelAndWait())
		closed := startPausing(t, fleet)
		require.NoError(t, closed.locker.Close())
		require.ErrorIs(t, <-closed.result, redlock.ErrClosed)
		require.Equal(t, "time until both calls returned", time.Since(start), 0)
	})
}

// The limit applies to each candidate, and a leader works within one pause of the end of an outage.
func TestFiftyCandidatesWithVeryShortTerms(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	const (
		candidates = 50
		outage     = 500 * time.Millisecond
		// Two terms precede the first pause, and one follows each pause.
		maxTermsEach = 2 + 5
		longestPause = 100 * time.Millisecond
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
			time.Sleep(500 * time.Microsecond)
			_ = term.Resign(ctx)
		}
		for i := range candidates {
			election := leader.New(newLocker(t, fleet), lockName, fmt.Sprint("host-", i))
			running.Go(func() { _ = election.RunGracefully(ctx, leader.Callbacks{OnStartedLeading: work}) })
		}
		time.Sleep(outage + longestPause)
		if got := failedTerms.Load(); got > candidates*maxTermsEach {
			t.Errorf("got %d terms, want at most %d", got, candidates*maxTermsEach)
		}
		require.Equal(t, "a leader works after the outage", recovered.Load(), true)
	})
}
