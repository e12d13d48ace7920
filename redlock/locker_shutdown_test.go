package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// relayRoundTrip is the round trip to node 1, the slowest healthy node in the tests that use it. A release that times
// out is relayed through the healthy nodes. If Close interrupts a connection just as the relay is written to it, Close
// waits for the reply.
const relayRoundTrip = 4 * ms

// requireUnreleased checks that err is an UnreleasedError with exactly these names.
func (f *fleet) requireUnreleased(err error, names ...string) {
	f.Helper()
	unreleased, ok := errors.AsType[*redlock.UnreleasedError](err)
	if !ok || !errors.Is(err, redlock.ErrUnreleased) {
		f.Fatalf("error %v, want an UnreleasedError", err)
	}
	f.assertEqual("unreleased names", unreleased.Names, names)
}

// mustLockManyConcurrently acquires the locks "many/0", "many/1" and so on.
func (c *client) mustLockManyConcurrently(count int, opts ...redlock.LockOption) {
	c.Helper()
	var waiters []*waiter
	for i := range count {
		acquire := acquireNamed(fmt.Sprint("many/", i), (*redlock.Locker).Lock)
		waiters = append(waiters, c.startAcquire(acquire, opts...))
	}
	for _, w := range waiters {
		w.waitForLock()
	}
}

func TestEveryCloseWaitsForTheReleases(t *testing.T) {
	embeddedNodes(3).run(t, func(f *client) {
		c := f.newDirectClient()
		lock := c.mustTryLockAndSleep(hourLease)
		c.unlockWhenCancelled()
		go c.Close()
		<-lock.Context().Done()
		c.assertNoError(c.Close())
		c.assertNoKeysMatching("x")
	})
}

// The slow node needs several node timeouts, and the others decide each release long before.
func TestCloseWaitsForASlowNode(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for name, unlocksFirst := range map[string]bool{"held": false, "just unlocked": true} {
		embeddedNodes(3).subtest(t, name, func(f *client) {
			c := f.newDirectClient(withoutObserver)
			c.mustLockManyConcurrently(400, hourLease)
			time.Sleep(100 * ms)
			c.embedded.Node(2).Delay(100 * ms)
			if unlocksFirst {
				for _, lock := range c.acquired {
					go lock.Unlock(background)
				}
				time.Sleep(50 * ms)
			}
			c.unlockWhenCancelled()
			c.assertNoError(c.Close())
			c.assertNoKeysMatching("many/*")
		})
	}
	embeddedNodes(3).subtest(t, "with the default TTL", func(c *client) {
		c.mustLockManyConcurrently(400)
		time.Sleep(100 * ms)
		c.embedded.Node(2).Delay(100 * ms)
		c.unlockWhenCancelled()
		c.assertNoError(c.Close())
		c.assertNoKeysMatching("many/*")
	})
	modelNodes(1).subtest(t, "a node that executes one request at a time", func(f *client) {
		c := f.newSerialClient()
		c.mustLockManyConcurrently(600)
		c.unlockWhenCancelled()
		c.assertNoError(c.Close())
		c.assertNoOwnKeys()
	})
}

// Shutdown does not wait for a failed minority to recover, and succeeds without it. A long lock's key that remains
// there is reported in an event.
func TestShutdownWithADeadMinority(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]func(*redlocktest.Node){
		"partitioned": (*redlocktest.Node).Cut,
		"killed":      (*redlocktest.Node).Kill,
	},
		func(f *client, fault func(*redlocktest.Node)) {
			c := f.newDirectClient(redlock.WithNodeNames("a", "b", "c"))
			c.mustLock(c.Lock(background, "short"))
			c.mustTryLockAndSleep(hourLease)
			c.applyToServers(fault, node2)
			c.unlockWhenCancelled()
			c.assertNoError(c.Shutdown(background))
			c.assertElapsedBetween(0, nodeTimeout+relayRoundTrip)
			c.assertEqual("reports", len(c.events(redlock.ReleaseAbandoned)), 1)
			c.assertEqual("node", c.lastEvent(redlock.ReleaseAbandoned).Node, "c")
			c.requireUnreleased(c.lastEvent(redlock.ReleaseAbandoned).Err, "x")
		})
}

// With a majority partitioned, Close reports only the unreleased locks that outlast the MaxTTL. Shutdown also reports
// the short lock. Neither reports the detached lock.
func TestCloseNamesTheLongLocksThatStayTaken(t *testing.T) {
	embeddedNodes(3).run(t, func(f *client) {
		c := f.newDirectClient(redlock.WithKeyPrefix("app:"), redlock.WithNodeNames("node1", "node2", "node3"))
		c.mustLock(c.Lock(background, "short"))
		c.mustLock(c.Semaphore("pool", 1).Acquire(background, hourLease))
		c.mustLock(c.RLock(background, "read", hourLease))
		c.assertNoError(c.mustLock(c.Lock(background, "extended")).ExtendFor(background, time.Hour))
		c.assertNoError(errOf(c.mustLock(c.Lock(background, "detached", hourLease)).Detach()))
		c.mustTryLockAndSleep(hourLease)
		c.applyToServers((*redlocktest.Node).Cut, node1, node2)
		c.unlockWhenCancelled()

		err := c.Close()
		c.assertElapsedBetween(nodeTimeout, nodeTimeout+relayRoundTrip)
		c.requireUnreleased(err, "extended", "pool:{pool}:permit:0", "read", "x")
		c.assertErrorNamesNodes(errors.Unwrap(err), node1, node2)
		c.assertEqual("the second Close", c.Close(), err)
		c.requireUnreleased(c.Shutdown(background), "extended", "pool:{pool}:permit:0", "read", "short", "x")
	})
}

// Each case leaves the key "x" on unresponsive nodes. Shutdown releases it if the nodes recover in time, and otherwise
// reports it.
func TestShutdownWaitsThroughAnOutage(t *testing.T) {
	cut := func(c *client) { c.applyToServers((*redlocktest.Node).Cut) }
	variants := map[string]func(c *client){
		"held": func(c *client) {
			c.mustTryLockAndSleep(hourLease)
			c.unlockWhenCancelled()
			cut(c)
		},
		"the release of a Do has failed": func(c *client) {
			c.assertNoError(c.Do(background, "x", func(context.Context, *redlock.Lock) error {
				time.Sleep(20 * ms)
				cut(c)
				return nil
			}, hourLease))
		},
		"a call was cancelled in flight": func(c *client) {
			c.assertNoError(c.Ready(background))
			time.Sleep(20 * ms)
			c.applyToServers((*redlocktest.Node).CutOut)
			c.assertErrorIs(errOf(c.Lock(ctxCanceledAfter(20*ms), "x", hourLease)), context.Canceled, errCustom)
		},
	}
	forEachCase(t, embeddedNodes(3), variants, func(f *client, leave func(*client)) {
		c := f.newDirectClient()
		leave(c)
		time.AfterFunc(20*sec, func() { c.applyToServers((*redlocktest.Node).Mend, node0, node1) })
		time.AfterFunc(20*sec+900*ms, func() { c.applyToServers((*redlocktest.Node).Mend, node2) })
		c.resetStopwatch()
		c.assertNoError(c.Shutdown(c.ctxWithTimeout(time.Minute)))
		c.assertElapsedBetween(20*sec, 23*sec)
		c.assertNoKeysMatching("x")
	})
	forEachCase(t, embeddedNodes(3), variants, func(f *client, leave func(*client)) {
		c := f.newDirectClient()
		leave(c)
		c.resetStopwatch()
		err := c.Shutdown(c.ctxWithTimeout(5 * sec))
		c.assertElapsedBetween(5*sec, 5*sec+nodeTimeout)
		c.requireUnreleased(err, "x")
		c.assertErrorIs(err, context.DeadlineExceeded)
		c.requireUnreleased(c.Close(), "x")
	})
}

func TestShutdown(t *testing.T) {
	modelNodes(3).subtest(t, "releases even if ctx has ended", func(c *client) {
		c.mustTryLockAndSleep()
		c.unlockWhenCancelled()
		c.assertNoError(c.Shutdown(ctxCanceledAfter(0)))
		c.assertNoOwnKeys()
	})
	modelNodes(3).subtest(t, "waits only until the keys have expired", func(c *client) {
		c.mustTryLockAndSleep()
		c.unlockWhenCancelled()
		c.setLinks(refuseConnections)
		c.assertNoError(c.Shutdown(background))
		c.assertElapsedBetween(defaultTTL, defaultTTL+sec)
	})
	modelNodes(3).subtest(t, "does not wait for a permanent error", func(c *client) {
		c.mustTryLockAndSleep()
		c.unlockWhenCancelled()
		c.setLinks(permanentError(errCustom))
		c.requireUnreleased(c.Shutdown(background), "x")
		c.assertElapsedBetween(0, 10*ms)
	})
	modelNodes(3).subtest(t, "needs no release on nodes that have rejected the attempt", func(c *client) {
		c.setLinks(permanentError(errCustom))
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrNoQuorum)
		c.assertNoError(c.Shutdown(background))
	})
	modelNodes(3).subtest(t, "needs no release for Ready", func(c *client) {
		c.setLinks(dropReplies)
		c.assertErrorIs(c.Ready(background), redlock.ErrNoQuorum)
		c.resetStopwatch()
		c.assertNoError(c.Shutdown(background))
		c.assertElapsedBetween(0, nodeTimeout)
	})
	modelNodes(3).subtest(t, "each call has its own ctx, and Close waits for them all", func(c *client) {
		c.mustTryLockAndSleep()
		c.unlockWhenCancelled()
		c.setLinks(temporaryError(errCustom))
		c.setLinksAfter(5*sec, healthy)
		patient := startCall(c.Shutdown)
		c.requireUnreleased(c.Shutdown(c.ctxWithTimeout(sec)), "x")
		c.assertElapsed(sec)
		c.assertNoError(c.Close())
		c.assertElapsedBetween(5*sec, 5*sec+300*ms)
		c.assertNoOwnKeys()
		c.assertNoError(patient())
	})
	modelNodes(3).subtest(t, "leaves only the rest of a MinHold", func(c *client) {
		c.mustTryLockAndSleep(redlock.MinHold(8 * sec))
		c.unlockWhenCancelled()
		c.setLinks(temporaryError(errCustom))
		c.setLinksAfter(5*sec, healthy)
		c.assertNoError(c.Shutdown(background))
		c.assertTrue(7900*ms < c.keyExpiry(node0) && c.keyExpiry(node0) < 8100*ms, "the name is taken until %v, want 8s",
			c.keyExpiry(node0))
	})
}

// Close fails only if a release is still pending.
func TestCloseSucceedsDuringAnOutageWithoutPendingReleases(t *testing.T) {
	embeddedNodes(1).subtest(t, "for a release that has succeeded since", func(f *client) {
		c := f.newDirectClient()
		lock := c.mustTryLockAndSleep(hourLease)
		c.embedded.Node(0).Cut()
		c.assertErrorIs(lock.Unlock(background), redlock.ErrNoQuorum)
		c.embedded.Node(0).Mend()
		time.Sleep(5 * sec)
		c.assertErrorIs(lock.Unlock(background), redlock.ErrReleased)
		c.embedded.Node(0).Cut()
		c.assertNoError(c.Close())
	})
	embeddedNodes(1).subtest(t, "for an attempt that was never sent", func(f *client) {
		c := f.newDirectClient()
		c.embedded.Node(0).Kill()
		time.Sleep(5 * sec)
		c.assertErrorIs(c.acquireErr(tryLock, hourLease), redlock.ErrNoQuorum)
		c.assertNoError(c.Close())
		c.assertEqual("reports", c.events(redlock.ReleaseAbandoned), "[]")
	})
}

// The events come from the caller, from the goroutine of the node, from a catch-up, and from the shutdown itself.
func TestObserverMayCallClose(t *testing.T) {
	forEachValue(t, embeddedNodes(1), []redlock.EventKind{
		redlock.AcquireEnded,
		redlock.RenewEnded,
		redlock.NodeSettled,
		redlock.ReleaseEnded,
		redlock.NodeRemoved,
	}, func(f *client, kind redlock.EventKind) {
		var closer atomic.Pointer[redlock.Locker]
		closed := make(chan error, 10)
		c := f.newDirectClient(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if locker := closer.Load(); locker != nil && e.Kind == kind {
				closed <- locker.Close()
			}
		}))
		c.mustTryLockAndSleep(hourLease)
		go holders.ReleaseOnClose(c.Locker)
		closer.Store(c.Locker)
		switch kind {
		case redlock.AcquireEnded, redlock.RenewEnded:
			c.mustLock(c.Lock(background, "renewed"))
		case redlock.NodeSettled:
			c.assertNoError(c.embedded.Node(0).RestartEmpty())
		default:
			c.assertNoError(c.Close())
		}
		c.assertNoError(<-closed)
		c.assertNoKeysMatching("x")
	})
}

func TestUnreleasedErrorShowsAFewNames(t *testing.T) {
	err := &redlock.UnreleasedError{Names: []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"}, Err: errCustom}
	const want = `redlock: not released: ["a" "b" "c" "d" "e" "f" "g" "h" "i" "j"] and 2 more: the caller's own reason`
	if err.Error() != want {
		t.Errorf("the text is %s, want %s", err, want)
	}
}

// The observer runs on the goroutine that must release the key of its attempt.
func TestObserverMayCallCloseDuringAnAttempt(t *testing.T) {
	modelNodes(3).run(t, func(f *client) {
		var c *client
		var closeErr error
		c = f.newClient(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.TokenWrittenBack {
				closeErr = c.Close()
				c.assertNoOwnKeys()
			}
		}))
		c.models[0].advanceTokenCounter(time.Hour)
		go holders.ReleaseOnClose(c.Locker)
		_ = c.acquireErr(tryLock)
		c.assertNoError(closeErr)
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrClosed)
	})
}

// A renewal and a release fail in the same batch. The observer of the renewal calls Shutdown, which blocks the delivery
// of the release's result. Shutdown must still finish after the outage.
func TestObserverMayCallShutdownDuringAnOutage(t *testing.T) {
	embeddedNodes(1).run(t, func(f *client) {
		var c *client
		var once sync.Once
		shutDown := make(chan error, 1)
		c = f.newDirectClient(redlock.WithNodeTimeout(nodeTimeout),
			redlock.WithObserver(func(_ context.Context, e redlock.Event) {
				if e.Kind == redlock.RenewEnded && e.Err != nil {
					once.Do(func() { shutDown <- c.Shutdown(c.ctxWithTimeout(time.Minute)) })
				}
			}))
		lock := c.mustTryLockAndSleep(hourLease)
		c.mustLock(c.Lock(background, "renewed"))
		// Both wait behind another request, and then share a batch.
		only := c.embedded.Node(0)
		only.Delay(100 * ms)
		startCallAfter(renewalInterval-100*ms, c.Ready)
		unlocked := startCallAfter(renewalInterval+80*ms, lock.Unlock)
		time.AfterFunc(renewalInterval+110*ms, only.Cut)
		time.AfterFunc(20*sec, only.Mend)
		c.assertNoError(<-shutDown)
		c.assertElapsedBetween(20*sec, 25*sec)
		c.assertErrorIs(unlocked(), redlock.ErrNoQuorum)
		c.assertNoKeysMatching("x")
	})
}
