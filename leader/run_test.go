package leader_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// After ctx is cancelled, RunGracefully waits for OnStartedLeading, and the next candidate is elected as soon as it returns.
// OnNewLeader reports the leader to every candidate, and to the leader itself without waiting for the next poll.
func TestShutdown(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		const cleanupTime = 3300 * time.Millisecond // The cleanup ends between two polls of Observe.
		one := startCandidate(t, fleet, "one", func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(cleanupTime)
		})
		first, start := <-one.terms, time.Now()
		require.Equal(t, "leader reported to one", <-one.newLeaders, "one")
		require.Equal(t, "time until OnNewLeader", time.Since(start), 0)
		two := startCandidate(t, fleet, "two", workUntilCancelled)
		require.Equal(t, "leader reported to two", <-two.newLeaders, "one")
		two.requireNotElectedForTwoTTLs(t) // The leader's lock is renewed automatically.

		start = time.Now()
		require.NoError(t, one.cancelAndWait())
		require.Equal(t, "the token increased", (<-two.terms).Token() > first.Token(), true)
		require.Equal(t, "leader reported to two", <-two.newLeaders, "two")
		require.Equal(t, "time until the handoff", time.Since(start), cleanupTime)
		require.Equal(t, "time until OnStoppedLeading", (<-one.stoppedAt).Sub(start), cleanupTime)
		require.ErrorIs(t, context.Cause(first.Context()), redlock.ErrReleased)
		require.NoError(t, two.cancelAndWait())
		extraCallbacks := len(one.terms) + len(one.stoppedAt) + len(one.newLeaders) + len(two.newLeaders)
		require.Equal(t, "extra callbacks", extraCallbacks, 0)
	})
}

// When a leader is partitioned from a majority, OnStoppedLeading is called at the lock's deadline (Until), even if
// OnStartedLeading ignores its context. The candidate campaigns again only after OnStartedLeading has returned.
func TestLoss(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		finishWork := make(chan struct{})
		one := startCandidate(t, fleet, "one", func(context.Context) { <-finishWork })
		term := <-one.terms
		time.Sleep(ttl)
		fleet.Node(0).Cut()
		fleet.Node(1).Cut()
		require.Equal(t, "time from Until to OnStoppedLeading", (<-one.stoppedAt).Sub(term.Until()), 0)
		require.ErrorIs(t, context.Cause(term.Context()), redlock.ErrLost)

		fleet.Node(0).Mend()
		two := startCandidate(t, fleet, "two", workUntilCancelled)
		require.Equal(t, "the token increased", (<-two.terms).Token() > term.Token(), true)
		require.NoError(t, two.cancelAndWait())
		one.requireNotElectedForTwoTTLs(t)
		close(finishWork)
		<-one.terms
		require.NoError(t, one.cancelAndWait())
	})
}

// A service may be started in one callback and stopped in the other. However the shutdown begins, the next leader is
// elected only after both have returned.
func TestLeaderResignsAfterBothCallbacks(t *testing.T) {
	const workTime, stopTime = 700 * time.Millisecond, 900 * time.Millisecond
	for name, closesLocker := range map[string]bool{"cancelled": false, "closed": true} {
		t.Run(name, func(t *testing.T) {
			runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
				locker := newLocker(t, fleet)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go leader.New(locker, lockName, "one").RunGracefully(ctx, leader.Callbacks{
					OnStartedLeading: func(ctx context.Context, _ *leader.Term) {
						<-ctx.Done()
						time.Sleep(workTime)
					},
					OnStoppedLeading: func() { time.Sleep(stopTime) },
				})
				time.Sleep(time.Second)
				two := startCandidate(t, fleet, "two", workUntilCancelled)
				two.requireNotElectedForTwoTTLs(t)

				start := time.Now()
				if closesLocker {
					require.NoError(t, locker.Close())
				}
				cancel()
				<-two.terms
				require.Equal(t, "time until the handoff", time.Since(start), workTime+stopTime)
				require.NoError(t, two.cancelAndWait())
			})
		})
	}
}

func TestLeaderResignsIfOnStoppedLeadingPanics(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		election := leader.New(newLocker(t, fleet), lockName, "one")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		defer func() {
			require.Equal(t, "panicked", recover() != nil, true)
			identity, err := election.Leader(t.Context())
			require.NoError(t, err)
			require.Equal(t, "leader", identity, "")
		}()
		_ = election.RunGracefully(ctx, leader.Callbacks{OnStoppedLeading: func() { panic("in the test") }})
	})
}

// The keys of a lost term stay until it is resigned, and Close would wait for that.
func TestLostTermIsResigned(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		one := startCandidate(t, fleet, "one", workUntilCancelled)
		<-one.terms
		require.NoError(t, newLocker(t, fleet).ForceUnlock(t.Context(), lockName))
		<-one.terms
		require.NoError(t, one.cancelAndWait())
		start := time.Now()
		require.NoError(t, one.locker.Close())
		require.Equal(t, "duration of Close", time.Since(start), 0)
	})
}

// Returning from OnStartedLeading does not end the term. Resign does, and moves the candidate to the back of the queue.
// RunGracefully returns errors that waiting cannot resolve: a closed Locker, an empty lock name or an oversized identity.
func TestResign(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		one := startCandidate(t, fleet, "one", func(context.Context) {})
		term := <-one.terms
		two := startCandidate(t, fleet, "two", workUntilCancelled)
		two.requireNotElectedForTwoTTLs(t)
		require.NoError(t, term.Context().Err())
		require.NoError(t, term.Resign(t.Context()))
		one.requireNotElectedForTwoTTLs(t)
		require.NoError(t, (<-two.terms).Resign(t.Context()))
		<-one.terms
		require.ErrorIs(t, term.Resign(t.Context()), redlock.ErrReleased)
		require.NoError(t, two.cancelAndWait())

		require.NoError(t, one.locker.Close())
		require.ErrorIs(t, <-one.result, redlock.ErrClosed)
		require.Equal(t, "calls of OnStoppedLeading", len(one.stoppedAt), 2)
		require.ErrorIs(t, leader.New(two.locker, "", "one").RunGracefully(t.Context(), leader.Callbacks{}), redlock.ErrConfig)
		oversizedIdentity := strings.Repeat("x", 2000)
		require.ErrorIs(t, leader.New(two.locker, lockName, oversizedIdentity).RunGracefully(t.Context(), leader.Callbacks{}), redlock.ErrConfig)
	})
}

// Cancelling the context of RunGracefully synchronously cancels the context of OnStartedLeading.
func TestCancellingRunCancelsWork(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var workErr error
		work := func(ctx context.Context, _ *leader.Term) {
			cancel()
			workErr = ctx.Err()
		}
		require.NoError(t, leader.New(newLocker(t, fleet), lockName, "one").RunGracefully(ctx, leader.Callbacks{OnStartedLeading: work}))
		require.ErrorIs(t, workErr, context.Canceled)
	})
}

// Observe reports each leadership change within a second, and reports nothing without a quorum. It survives an outage
// in which one node reports conflicting settings. It stops when its context is cancelled, the loop exits, or the Locker
// is closed.
func TestObserve(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		locker, newLeaders := newLocker(t, fleet), make(chan string, 9)
		ctx, cancel := context.WithCancel(t.Context())
		election := leader.New(locker, lockName, "nobody")
		go func() {
			defer close(newLeaders)
			for identity := range election.Observe(ctx) {
				newLeaders <- identity
			}
		}()
		require.Equal(t, "initial leader", <-newLeaders, "")

		// Node 2 now records a fleet of four nodes instead of three. With node 0 partitioned, there is no quorum.
		misconfigured := fleet.Node(2)
		epoch := misconfigured.Client().Get(ctx, keyspace.Epoch).Val()
		misconfigured.Client().Set(ctx, keyspace.Epoch, strings.Replace(epoch, "|10000|3|", "|10000|4|", 1), 0)
		misconfigured.ResetConnections()
		fleet.Node(0).Cut()
		time.Sleep(ttl)
		fleet.Node(0).Mend()
		time.Sleep(ttl + 300*time.Millisecond)

		requireReported := func(want string) {
			start := time.Now()
			require.Equal(t, "reported leader", <-newLeaders, want)
			require.Equal(t, "reported within a second", time.Since(start) <= time.Second, true)
		}
		term, err := leader.New(locker, lockName, "one").Campaign(ctx)
		require.NoError(t, err)
		requireReported("one")
		require.NoError(t, term.Resign(ctx))
		requireReported("")
		term, err = leader.New(locker, lockName, "two").Campaign(ctx)
		require.NoError(t, err)
		defer term.Resign(ctx)
		requireReported("two")
		// An unchanged leader is not reported again. The sleep ends between two polls.
		time.Sleep(ttl + 300*time.Millisecond)
		for range election.Observe(ctx) {
			break
		}
		for range leader.New(locker, "", "one").Observe(ctx) {
			t.Error("Observe yielded a value for an empty lock name")
		}
		fleet.Node(0).Cut()
		fleet.Node(1).Cut()
		time.Sleep(2 * ttl)
		cancel()
		_, more := <-newLeaders
		require.Equal(t, "Observe yielded a value during an outage", more, false)
		time.AfterFunc(time.Second, func() { _ = locker.Close() })
		for range election.Observe(t.Context()) {
			t.Error("Observe yielded a value during an outage")
		}
	})
}

// Run waits for its OnNewLeader goroutine. When RunGracefully fails, here because the identity is too long, ctx is still active,
// so RunGracefully would hang unless it stopped that goroutine itself.
func TestFailedRunStopsItsObserver(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		election := leader.New(newLocker(t, fleet), lockName, strings.Repeat("x", 2000))
		require.ErrorIs(t, election.RunGracefully(t.Context(), leader.Callbacks{OnNewLeader: func(string) {}}), redlock.ErrConfig)
	})
}

// After ctx is cancelled, OnStartedLeading has one second from the end of the term to return. Here the term ends
// because Close stops waiting for it, and the callback returns 1 ns before or after that limit.
func TestGracePeriodAfterTermEnds(t *testing.T) {
	for overtime, result := range map[time.Duration]error{time.Second - 1: nil, time.Second + 1: leader.ErrStillWorking} {
		runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			finish := make(chan struct{})
			one := startCandidate(t, fleet, "one", func(context.Context) { <-finish })
			<-one.terms
			one.cancel()
			time.Sleep(time.Millisecond)
			require.ErrorIs(t, one.locker.Close(), redlock.ErrUnreleased)
			closed := time.Now()
			require.Equal(t, "time from Close to OnStoppedLeading", (<-one.stoppedAt).Sub(closed), 0)
			time.Sleep(overtime)
			close(finish)
			require.ErrorIs(t, <-one.result, result)
		})
	}
}

func TestNoCallOfOnNewLeaderOutlivesRun(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		start := time.Now()
		onNewLeader := func(string) {
			cancel()
			time.Sleep(ttl)
		}
		require.NoError(t, leader.New(newLocker(t, fleet), lockName, "one").RunGracefully(ctx, leader.Callbacks{OnNewLeader: onNewLeader}))
		require.Equal(t, "Run waited for OnNewLeader", time.Since(start) >= ttl, true)
	})
}

func TestRunGracefullyKeepsLockWhileDraining(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		const drainTime = 5 * ttl
		active := startCandidate(t, fleet, "active", func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(drainTime)
		})
		<-active.terms
		standby := startCandidate(t, fleet, "standby", workUntilCancelled)
		standby.requireNotElectedForTwoTTLs(t)

		cancelledAt := time.Now()
		active.cancel()
		<-standby.terms
		require.Equal(t, "time until the handoff", time.Since(cancelledAt), drainTime)
		require.Equal(t, "time until OnStoppedLeading", (<-active.stoppedAt).Sub(cancelledAt), drainTime)
		require.NoError(t, <-active.result)
		require.NoError(t, standby.cancelAndWait())
	})
}

func TestRunGracefullyReportsLossWhileDraining(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		stuck := func(context.Context) { <-t.Context().Done() }
		active := startCandidate(t, fleet, "active", stuck)
		term := <-active.terms
		active.cancel()
		time.Sleep(2 * ttl)
		require.NoError(t, term.Context().Err())

		fleet.Node(0).Cut()
		fleet.Node(1).Cut()
		require.Equal(t, "time from Until to OnStoppedLeading", (<-active.stoppedAt).Sub(term.Until()), 0)
		require.ErrorIs(t, context.Cause(term.Context()), redlock.ErrLost)
		require.ErrorIs(t, <-active.result, leader.ErrStillWorking)
		require.Equal(t, "time from Until to the return", time.Since(term.Until()), time.Second)
	})
}

func TestRecordIsNotReportedAsLeader(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		for _, client := range fleet.Clients() {
			require.NoError(t, client.Set(t.Context(), lockName, `{"total":99}`, time.Minute).Err())
		}
		identity, err := leader.New(newLocker(t, fleet), lockName, "one").Leader(t.Context())
		require.NoError(t, err)
		require.Equal(t, "leader", identity, "")
	})
}

// A standby waits for the same leader by design, so only an ordinary call logs the leader as a stuck holder.
func TestStandbyDoesNotLogTheLeader(t *testing.T) {
	runWithFakeClock(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		term, err := leader.New(newLocker(t, fleet), lockName, "one").Campaign(t.Context())
		require.NoError(t, err)
		defer term.Resign(t.Context())
		var standbyLog, callerLog strings.Builder
		standby := fleet.Locker(t, redlock.WithLogger(slog.New(slog.NewTextHandler(&standbyLog, nil))))
		caller := fleet.Locker(t, redlock.WithLogger(slog.New(slog.NewTextHandler(&callerLog, nil))))

		ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
		defer cancel()
		go caller.Lock(ctx, lockName)
		require.NoError(t, leader.New(standby, lockName, "two").RunGracefully(ctx, leader.Callbacks{}))
		require.NoError(t, errors.Join(standby.Close(), caller.Close()))
		require.Equal(t, "log of the standby", standbyLog.String(), "")
		require.Equal(t, "records about the leader", strings.Count(callerLog.String(), "holder=one"), 1)
	})
}
