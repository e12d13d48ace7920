package redlock_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// mustAcquireAndDetach acquires "x", waits for all nodes, detaches the lock, resets the stopwatch and returns the
// value.
func (c *client) mustAcquireAndDetach(acquire acquireFunc, opts ...redlock.LockOption) string {
	c.Helper()
	lock := c.mustAcquire(acquire, opts...)
	time.Sleep(20 * ms)
	value, err := lock.Detach()
	c.assertNoError(err)
	c.resetStopwatch()
	return value
}

func TestStoredValueIsExtendedRepeatedlyAndReleased(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	options := map[string][]redlock.Option{
		"defaults":                 nil,
		"without guard and tokens": {redlock.WithoutRestartGuard(), redlock.WithoutFencing()},
		"early unlock":             {redlock.WithEarlyUnlock()},
	}
	for kind, acquire := range map[string]acquireFunc{"writer": tryLock, "reader": tryRLock} {
		t.Run(kind, func(t *testing.T) {
			forEachCase(t, embeddedNodes(3), options, func(c *client, opts []redlock.Option) {
				value := c.newDirectClient(opts...).mustAcquireAndDetach(acquire, redlock.Lease(2*sec), redlock.Meta("a~b"))
				for _, d := range []time.Duration{2 * sec, 5 * sec, time.Minute} {
					other := c.newDirectClient(opts...)
					c.resetStopwatch()
					until, err := other.Extend(background, "x", value, d)
					c.assertNoError(err)
					c.assertEqual("validity", until.Sub(c.stopwatchStart), d-d/100-2*ms)
					c.assertNoError(other.Close())
					c.sleepUntil(until.Sub(c.stopwatchStart) - 500*ms)
					c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
				}
				other := c.newDirectClient(opts...)
				c.assertNoError(other.Release(background, "x", value))
				c.assertErrorIs(other.Release(background, "x", value), redlock.ErrLost)
				c.assertErrorIs(errOf(other.Extend(background, "x", value, sec)), redlock.ErrLost)
				c.healAndAssertClean()
			})
		})
	}
}

func TestExpiredValueLeavesTheNextHolderAlone(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		first := c.mustTryLockAndSleep(redlock.Lease(sec))
		value, _ := first.Detach()
		c.assertNoError(errOf(c.Extend(background, "x", value, sec)))
		c.sleepUntil(1100 * ms)
		c.assertErrorIs(errOf(c.Extend(background, "x", value, defaultTTL)), redlock.ErrLost)
		c.assertNoOwnKeys()
		next := c.mustTryLockAndSleep(redlock.Lease(sec))
		c.assertTokensIncrease(first, next)
		c.assertErrorIs(errOf(c.Extend(background, "x", value, defaultTTL)), redlock.ErrLost)
		c.assertErrorIs(c.Release(background, "x", value), redlock.ErrLost)
		c.assertTrue(c.keyExpiry(node0) <= sec, "the next holder's key expires at %v", c.keyExpiry(node0))
		c.unlockAndAssertClean(next)
	})
}

func TestValueOfAnotherLibrary(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.plantForeignLock(sec)
		c.assertNoError(errOf(c.newDirectClient().Extend(background, "x", foreignValue, time.Hour)))
		c.sleepUntil(5 * sec)
		c.assertEqual("nodes with the value", c.nodesWithValue(foreignValue), "[0 1 2]")
		c.assertNoError(c.Release(background, "x", foreignValue))
		c.sleepUntil(6 * sec)
		c.assertEqual("nodes with the value", c.nodesWithValue(foreignValue), "[]")
	})
}

func TestReleaseByValueWakesAWaiter(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		pending := c.newClient().enqueueWaiter(blockingLock)
		c.resetStopwatch()
		c.assertNoError(c.Release(background, "x", value))
		lock := pending.waitForLock()
		c.assertElapsedBetween(0, 50*ms)
		c.unlockAndAssertClean(lock)
	})
}

func TestStoredValueWhileNodesAreDown(t *testing.T) {
	forEachValue(t, modelNodes(3), []string{"refuses connections", "drops requests"}, func(c *client, fault string) {
		value := c.mustAcquireAndDetach(tryLock)
		c.setLinks(nodeOutages[fault], node0)
		c.assertNoError(errOf(c.Extend(background, "x", value, defaultTTL)))
		c.setLinks(nodeOutages[fault], node1)
		c.assertErrorIs(errOf(c.Extend(background, "x", value, defaultTTL)), redlock.ErrNoQuorum)
		c.assertEqual("nodes with the value", c.nodesWithValue(value), "[0 1 2]")
		err := c.Release(background, "x", value)
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorNamesNodes(err, node0, node1)
		c.healAndAssertClean()
	})
	// The lock is free, since a majority is without the value.
	modelNodes(3).subtest(t, "a bare majority", func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		c.deleteKey("x", node2)
		c.setLinks(refuseConnections, node0)
		c.assertNoError(c.Release(background, "x", value))
		c.healAndAssertClean()
	})
}

func TestShutdownNamesAStoredValueThatItCouldNotRelease(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		c.setLinks(refuseConnections)
		c.assertErrorIs(c.Release(background, "x", value), redlock.ErrNoQuorum)
		c.assertErrorIs(c.Shutdown(c.ctxWithTimeout(sec)), redlock.ErrUnreleased, context.DeadlineExceeded)
		c.assertErrorIs(c.Release(background, "x", value), redlock.ErrClosed)
		c.assertErrorIs(errOf(c.Extend(background, "x", value, defaultTTL)), redlock.ErrClosed)
		c.sleepUntil(defaultTTL + sec)
	})
}

func TestStoredValueAndACancelledContext(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		c.assertErrorIs(errOf(c.Extend(ctxCanceledAfter(0), "x", value, defaultTTL)), context.Canceled, errCustom)
		c.assertEqual("extensions", c.broadcastCount(protocol.OpExtend), 0)
		c.assertNoError(c.Release(ctxCanceledAfter(0), "x", value))
		c.assertNoOwnKeys()
	})
}

// Sending blocks for a second per node, which in total exceeds the requested 2.5 s.
func TestExtendByValueThatComesTooLate(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		c.setLinks(blockSend(sec))
		c.assertErrorIs(errOf(c.Extend(background, "x", value, 2500*ms)), redlock.ErrNoQuorum)
	})
}

// The extension fails, but prolongs the key on node0. That key must be released, or it could be copied to a node that
// catches up after a restart (R19).
func TestExtendByValueReleasesWhatAMinorityHasKept(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		c.deleteKey("x", node1, node2)
		c.assertErrorIs(errOf(c.newDirectClient().Extend(background, "x", value, time.Hour)), redlock.ErrLost)
		c.healAndAssertClean()
	})
}

// R11: only the key on the first node keeps others out until the end of the validity.
func TestExtendByValueKeepsRemainingKeysAfterDataLoss(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		c.deleteKey("x", node2)
		c.assertNoError(c.embedded.Node(1).RestartEmpty())
		other := c.newDirectClient()
		c.assertErrorIs(errOf(other.Extend(background, "x", value, defaultTTL)), redlock.ErrLost)
		c.sleepUntil(sec)
		c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
	})
}

// R19: the extension lists the lock, so that each node gets a copy after its restart.
func TestLockThatWasMadeLongByValueOutlastsARollingRestart(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		value := c.mustAcquireAndDetach(tryLock)
		other := c.newDirectClient()
		c.assertNoError(errOf(other.Extend(background, "x", value, time.Hour)))
		for _, n := range c.embedded.Nodes() {
			time.Sleep(sec)
			c.assertNoError(n.RestartEmpty())
			for range 15 {
				time.Sleep(sec)
				c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
			}
		}
		c.assertNoError(other.Release(background, "x", value))
		c.healAndAssertClean()
	})
}

func TestCallsByValueGoThroughALockOfTheSameLocker(t *testing.T) {
	modelNodes(3).subtest(t, "Extend", func(c *client) {
		lock := c.mustTryLockAndSleep(redlock.Lease(sec))
		until, err := c.Extend(background, "x", lock.Value(), 5*sec)
		c.assertNoError(err)
		c.assertEqual("Until", lock.Until(), until)
		c.sleepUntil(4 * sec)
		c.assertNoError(lock.Err())
		c.setLinks(refuseConnections)
		c.assertErrorIs(errOf(c.Extend(background, "x", lock.Value(), 5*sec)), redlock.ErrNoQuorum)
		c.setLinks(healthy)
		c.unlockAndAssertClean(lock)
	})
	modelNodes(3).subtest(t, "Release", func(c *client) {
		lock := c.mustTryLockAndSleep()
		nested := c.mustLock(c.Lock(lock.Context(), "x", redlock.Reentrant()))
		c.assertErrorIs(c.Release(background, "y", lock.Value()), redlock.ErrLost)
		c.assertNoError(lock.Err())
		c.assertNoError(c.Release(background, "x", lock.Value()))
		c.assertEndedWith(lock, redlock.ErrReleased)
		c.assertEndedWith(nested, redlock.ErrReleased)
		c.assertErrorIs(c.Release(background, "x", lock.Value()), redlock.ErrLost)
		c.assertErrorIs(lock.Unlock(background), redlock.ErrReleased)
		c.assertEqual("ends of releases", len(c.events(redlock.ReleaseEnded)), 1)
		c.healAndAssertClean()
	})
	modelNodes(3).subtest(t, "a lost lock", func(c *client) {
		lock := c.mustTryLockAndSleep()
		c.deleteKey("x", node1, node2)
		c.assertErrorIs(errOf(c.Extend(background, "x", lock.Value(), defaultTTL)), redlock.ErrLost)
		c.assertEndedWith(lock, redlock.ErrLost)
		c.assertErrorIs(c.Release(background, "x", lock.Value()), redlock.ErrLost)
		c.healAndAssertClean()
	})
	embeddedNodes(3).subtest(t, "after a Downgrade", func(c *client) {
		lock := c.mustTryLockAndSleep()
		writer := lock.Value()
		c.assertNoError(lock.Downgrade(background))
		c.assertErrorIs(c.Release(background, "x", writer), redlock.ErrLost)
		c.assertNoError(lock.Err())
		c.assertNoError(c.Release(background, "x", lock.Value()))
		c.assertEndedWith(lock, redlock.ErrReleased)
		c.healAndAssertClean()
	})
	modelNodes(3).subtest(t, "MinHold", func(c *client) {
		lock := c.mustTryLockAndSleep(redlock.MinHold(sec))
		c.assertNoError(c.Release(background, "x", lock.Value()))
		c.assertErrorIs(c.Release(background, "x", lock.Value()), redlock.ErrLost)
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
	})
}

func TestValuesThatAreRefused(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		permit := c.mustAcquire(tryAcquirePermit(2))
		before := c.totalRequests()
		for value, wantText := range map[string]string{
			"":                                  "value is empty",
			protocol.ReadersMarker:              "marker",
			protocol.ReadersMarker + ":team":    "marker",
			protocol.BarrierMarker:              "marker",
			strings.Repeat("a", 11) + "~theirs": "12th byte",
			permit.Value():                      "permit",
		} {
			c.assertConfigError(c.Release(background, "x", value), wantText)
			c.assertConfigError(errOf(c.Extend(background, "x", value, defaultTTL)), wantText)
		}
		c.assertConfigError(c.Release(background, "", ""), "name is empty", "value is empty")
		c.assertConfigError(errOf(c.Extend(background, "x", "value", 0)), "TTL 0s")
		c.assertEqual("requests", c.totalRequests(), before)
		c.unlockAndAssertClean(permit)
	})
}
