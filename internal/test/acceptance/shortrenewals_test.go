package acceptance_test

// Nodes in quarantine extend a lock by at most the MaxTTL. A long lock falls back to such short renewals, so it
// survives the same faults as a lock with a TTL of 10 s (R19).

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// longTTL is a little above the default MaxTTL, so that two thirds of it do not cover a quarantine.
const longTTL = 14 * time.Second

// runOnThreePersistentNodes runs f as a subtest, on three bootstrapped nodes that keep their data. The Locker has the
// library's defaults and opts.
func runOnThreePersistentNodes(t *testing.T, title string, f func(*fixture, *redlock.Locker), opts ...redlock.Option) {
	t.Run(title, func(t *testing.T) {
		runOnFiveNodes(t, func(t *fixture) {
			_ = t.mustBootstrap(t.mustOpen(redlock.New(t.Clients()[:3]))).Close()
			f(t, t.mustOpen(redlock.New(t.Clients()[:3], opts...)))
		}, redlocktest.Persist(redlocktest.Always), redlocktest.Proxied())
	})
}

// restartThreeNodes kills the first three nodes, and restarts them after downtime.
func (t *fixture) restartThreeNodes(downtime time.Duration) {
	forEach(t.Nodes()[:3], (*server).Kill)
	time.Sleep(downtime)
	forEach(t.Nodes()[:3], t.restart)
}

// keepInQuarantine restarts the quarantine of the nodes every 5 s for the duration d. It calls watch every 50 ms.
func (t *fixture) keepInQuarantine(nodes []*server, d time.Duration, watch func()) {
	const step = 50 * time.Millisecond
	for elapsed := time.Duration(0); elapsed < d; elapsed += step {
		if elapsed%(5*time.Second) == 0 {
			t.runCommandOnAll(nodes, "DEL", keyspace.Epoch)
		}
		time.Sleep(step)
		watch()
	}
}

// A quarantined node renews a lock for at most the MaxTTL of 10 s. Locks with a longer TTL must survive three restarts
// with 5 s of downtime each, and then regain their full TTL.
func TestEveryKindOfLongLockOutlastsRestarts(t *testing.T) {
	t.Parallel()
	for _, ttl := range []time.Duration{11 * time.Second, longTTL, 30 * time.Second} {
		runOnThreePersistentNodes(t, ttl.String(), func(t *fixture, locker *redlock.Locker) {
			set, err := multilock.New(locker, "lock:x", "lock:y").Lock(t.ctx())
			require.NoError(t, err)
			downgraded := t.mustAcquire(locker, "lock:downgraded")
			require.NoError(t, downgraded.Downgrade(t.ctx()))
			locks := []*redlock.Lock{
				downgraded,
				t.mustAcquire(locker, "lock:a"),
				t.mustLock(locker.RLock(t.ctx(), "lock:shared")),
				t.mustLock(locker.Semaphore("lock:permits", 2).Acquire(t.ctx())),
			}
			term, err := leader.New(locker, "lock:leader", "me").Campaign(t.ctx())
			require.NoError(t, err)

			// Each restart happens during the quarantine caused by the previous one.
			for range 3 {
				t.restartThreeNodes(5 * time.Second)
				time.Sleep(7 * time.Second)
			}
			t.waitForThreeNodesToVote()
			time.Sleep(4 * time.Second)
			for _, lock := range locks {
				require.NoError(t, lock.Reason())
				t.assertTrue(time.Until(lock.Until()) > ttl*3/5, "%s has not got its TTL back", lock.Name())
			}
			require.NoError(t, term.Context().Err())
			require.NoError(t, set.Unlock(t.ctx()))
			t.mustUnlock(locks...)
		}, redlock.WithTTL(ttl))
	}
}

// A promoted master may stop renewing at any moment, so the test measures the minimum remaining validity of the lock. A
// quarantined node renews a lock for at most the MaxTTL of 10 s. The lock's TTL is 14 s.
func TestLongLockInQuarantineKeepsMostOfTheMaxTTL(t *testing.T) {
	t.Parallel()
	minValidity := func(t *fixture, lock *redlock.Lock, quarantined []*server) time.Duration {
		minLeft := longTTL
		t.keepInQuarantine(quarantined, 20*time.Second, func() { minLeft = min(minLeft, time.Until(lock.Until())) })
		return minLeft
	}
	runOnThreePersistentNodes(t, "all nodes answer", func(t *fixture, locker *redlock.Locker) {
		minLeft := minValidity(t, t.mustAcquire(locker, "lock:a", redlock.TTL(longTTL)), t.Nodes()[:3])
		t.assertTrue(minLeft > 8700*time.Millisecond, "only %v were left", minLeft)
	})
	runOnThreePersistentNodes(t, "an unresponsive node keeps the long renewals undecided", func(t *fixture, locker *redlock.Locker) {
		lock := t.mustAcquire(locker, "lock:a", redlock.TTL(longTTL))
		require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 3
		})
		t.Node(2).Pause()
		defer t.Node(2).Resume()
		minLeft := minValidity(t, lock, t.Nodes()[:1])
		t.assertTrue(minLeft > 8*time.Second, "only %v were left", minLeft)
	}, redlock.WithNodeTimeout(3*time.Second))
}

// A quarantined node renews a lock for at most the MaxTTL of 10 s. Each subtest names a reason for these short renewals
// to stop. longTTL is 14 s.
func TestShortRenewalsOfLongLocksEnd(t *testing.T) {
	t.Parallel()
	runOnThreePersistentNodes(t, "when MaxHold is reached", func(t *fixture, locker *redlock.Locker) {
		// A confirmed check ends short renewals too, so some MaxHold must fall well between two checks.
		maxHolds := []time.Duration{20 * time.Second, 21 * time.Second, 22 * time.Second, 23 * time.Second}
		var locks []*redlock.Lock
		var acquiredAt []time.Time
		for _, maxHold := range maxHolds {
			locks = append(locks, t.mustAcquire(locker, "lock:"+maxHold.String(), redlock.TTL(longTTL), redlock.MaxHold(maxHold)))
			acquiredAt = append(acquiredAt, time.Now())
		}
		t.keepInQuarantine(t.Nodes()[:3], 35*time.Second, func() {})
		for i, lock := range locks {
			t.requireErrorMatches(lock.Err(), redlock.ErrLost)
			overrun := lock.Until().Sub(acquiredAt[i]) - maxHolds[i]
			t.assertTrue(overrun > 0 && overrun < 10*time.Second, "%s has ended %v after its MaxHold", lock.Name(), overrun)
		}
	})
	runOnThreePersistentNodes(t, "when the lock is lost", func(t *fixture, locker *redlock.Locker) {
		lock := t.mustAcquire(locker, "lock:a", redlock.TTL(longTTL))
		t.keepInQuarantine(t.Nodes()[:3], longTTL, func() {})
		require.NoError(t, lock.Err())
		t.restartNodesEmpty(0, 1, 2)
		t.mustAcquire(t.lockerOnFirstNodes(3), "lock:a")
		t.requireErrorMatches(lock.Err(), redlock.ErrLost)
	})

	var renewals atomic.Int64
	countRenewals := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.RenewEnded {
			renewals.Add(1)
		}
	})
	runOnThreePersistentNodes(t, "when the quarantine ends", func(t *fixture, locker *redlock.Locker) {
		const ttl = 10500 * time.Millisecond
		lock := t.mustAcquire(locker, "lock:a", redlock.TTL(ttl))
		t.restartThreeNodes(time.Second)
		time.Sleep(20 * time.Second)
		renewals.Store(0)
		time.Sleep(2 * ttl)
		t.assertTrue(renewals.Load() <= 7, "%d renewals in two TTLs", renewals.Load())
		t.mustUnlock(lock)
	}, countRenewals)
}

// A quarantined node renews a lock for at most the MaxTTL of 10 s. These short renewals must share requests (bundles),
// even if the locks have different TTLs.
func TestShortRenewalsOfLongLocksAreBundled(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		const lockCount = 50
		locker := t.mustBootstrap(t.mustOpen(redlock.New(t.Clients()[:1])))
		var locks []*redlock.Lock
		for i := range lockCount {
			locks = append(locks, t.mustAcquire(locker, fmt.Sprint("lock:", i), redlock.TTL(longTTL+time.Duration(i%2)*time.Second)))
		}
		var args, renewals atomic.Int64
		t.Node(0).Tap(func(command redlocktest.Command) redlocktest.Action {
			// The TTL is the first argument, and follows the last key.
			if command.Point == redlocktest.BeforeSend && strings.Contains(command.String(), keyspace.Counters+" 10000 ") {
				args.Add(int64(len(command.Args())))
				renewals.Add(int64(strings.Count(command.String(), " lock:")))
			}
			return redlocktest.Action{}
		})
		t.keepInQuarantine(t.Nodes()[:1], 20*time.Second, func() {})
		// A bundle has two arguments per lock, its key and value. Other renewals have five, even if they share a call.
		t.assertTrue(args.Load() < 3*renewals.Load(), "%d short renewals took %d arguments", renewals.Load(), args.Load())
		t.mustUnlock(locks...)
	}, redlocktest.Tapped())
}

// A quarantined node renews a lock for at most the MaxTTL of 10 s. Extend uses such renewals while it waits for the
// full extension. Deleting a node's epoch key simulates a restart and starts a quarantine.
func TestExtendKeepsALongLeaseAliveInQuarantine(t *testing.T) {
	t.Parallel()
	runOnThreePersistentNodes(t, "it returns when the whole TTL is confirmed", func(t *fixture, locker *redlock.Locker) {
		lock := t.mustAcquire(locker, "lock:a", redlock.Lease(30*time.Second))
		time.Sleep(24 * time.Second)
		t.restartThreeNodes(time.Second)
		require.NoError(t, lock.Extend(t.timeoutCtx(time.Minute)))
		t.assertTrue(time.Until(lock.Until()) > 29*time.Second, "only %v are left", time.Until(lock.Until()))
	})
	runOnThreePersistentNodes(t, "the lease expires after the call has given up", func(t *fixture, locker *redlock.Locker) {
		lock := t.mustAcquire(locker, "lock:a", redlock.Lease(5*time.Second))
		t.runCommandOnAll(t.Nodes()[:3], "DEL", keyspace.Epoch)
		t.assertTrue(lock.ExtendFor(t.timeoutCtx(200*time.Millisecond), time.Hour) != nil, "a long extension is confirmed")
		t.assertTrue(time.Until(lock.Until()) > 9*time.Second, "only %v are left", time.Until(lock.Until()))
		time.Sleep(10 * time.Second)
		t.requireErrorMatches(lock.Err(), redlock.ErrLost)
	})
}

// Thousands of locks may be retrying, so short renewals must slow down as the others do. A short renewal requests only
// the MaxTTL instead of the lock's longer TTL.
func TestShortRenewalsBackOffWhileTheNodesAreDown(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		var renewals atomic.Int64
		countRenewals := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.RenewEnded {
				renewals.Add(1)
			}
		})
		locker := t.mustBootstrap(t.mustOpen(redlock.New(t.Clients()[:1], countRenewals)))
		lock := t.mustAcquire(locker, "lock:a", redlock.TTL(longTTL))
		t.Node(0).Kill()
		time.Sleep(time.Minute)
		t.requireErrorMatches(lock.Err(), redlock.ErrLost)
		t.assertTrue(renewals.Load() < 55, "%d renewals were tried", renewals.Load())
	})
}
