package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// Another call starts before, after or at every half millisecond of a Downgrade. This is repeated with healthy nodes, a
// failed node, slow sends and a token write-back.
func TestCallsDuringDowngrade(t *testing.T) {
	faults := map[string]func(c *client){
		"healthy":             func(*client) {},
		"refuses connections": func(c *client) { c.setLinks(refuseConnections, node0) },
		"drops requests":      func(c *client) { c.setLinks(dropRequests, node1) },
		"slow":                func(c *client) { c.setLinks(blockSend(2 * ms)) },
		"slow releases":       func(c *client) { c.setLinks(func(state *linkState) { state.releaseBlocksFor = 2 * ms }) },
		"write-back":          func(c *client) { c.models[0].advanceTokenCounter(time.Hour) },
	}
	for name, interleave := range map[string]func(c *client, lock *redlock.Lock, downgraded func() error){
		"Unlock": func(c *client, lock *redlock.Lock, downgraded func() error) {
			c.unlock(lock)
			next := c.newClient().mustAcquire(tryLock) // The lock is free immediately, whichever value the nodes had.
			if err := downgraded(); err != nil {
				c.assertErrorIs(err, redlock.ErrReleased)
			}
			c.assertEndedWith(lock, redlock.ErrReleased)
			c.unlock(next)
		},
		// Detach either succeeds or returns ErrConfig and leaves the lock held.
		"Detach": func(c *client, lock *redlock.Lock, downgraded func() error) {
			value, err := lock.Detach()
			if err != nil {
				c.assertConfigError(err)
				c.assertNoError(downgraded())
				c.unlock(lock)
				return
			}
			c.assertEndedWith(lock, redlock.ErrReleased)
			if err := downgraded(); err != nil {
				c.assertErrorIs(err, redlock.ErrReleased)
			}
			c.unlock(c.mustLock(c.Resume(background, "x", value)))
		},
		"ExtendFor": func(c *client, lock *redlock.Lock, downgraded func() error) {
			c.resetStopwatch()
			c.assertNoError(lock.ExtendFor(background, defaultTTL))
			c.assertTrue(lock.Until().Sub(c.stopwatchStart) >= defaultValidity, "held for %v", lock.Until().Sub(c.stopwatchStart))
			c.assertNoError(downgraded())
			c.unlock(lock)
		},
		"Close": func(c *client, lock *redlock.Lock, downgraded func() error) {
			closed := startCall(func(context.Context) error { return c.Close() })
			if err := downgraded(); err != nil {
				c.assertErrorIs(err, redlock.ErrClosed)
			}
			time.Sleep(sec)
			c.assertEndedWith(lock, redlock.ErrClosed)
			c.assertErrorIs(c.newClient().acquireErr(tryLock), redlock.ErrHeld)
			c.unlock(lock)
			c.assertNoError(closed())
		},
	} {
		for _, at := range timeSteps(60, ms/2) {
			t.Run(fmt.Sprint(name, " ", at), func(t *testing.T) {
				forEachCase(t, modelNodes(5, withoutObserver), faults, func(c *client, inject func(*client)) {
					lock := c.mustTryLockAndSleep(redlock.Lease(defaultTTL / 2))
					inject(c)
					downgraded := startCallAfter(5*ms, lock.Downgrade)
					time.Sleep(at)
					interleave(c, lock, downgraded)
					c.healAndAssertClean()
				})
			})
		}
	}
}

// If a majority has lost the key, Unlock returns ErrLost at any moment of a Downgrade.
func TestLossDuringDowngrade(t *testing.T) {
	forEachValue(t, modelNodes(5), timeSteps(40, ms/2), func(c *client, at time.Duration) {
		lock := c.mustTryLockAndSleep()
		c.deleteKey("x", node1, node2, node3)
		downgraded := startCall(lock.Downgrade)
		time.Sleep(at)
		c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		c.assertTrue(downgraded() != nil, "a lost lock was downgraded")
		c.healAndAssertClean()
	})
}

// With WithRevocation, a ForceUnlock ends the lock immediately, also in the middle of a Downgrade.
func TestForceUnlockDuringDowngrade(t *testing.T) {
	embeddedNodes(5, redlock.WithRevocation()).run(t, func(a *client) {
		b := a.newClient()
		for _, at := range timeSteps(40, ms/2) {
			lock := a.mustAcquire(blockingLock)
			time.Sleep(sec)
			downgraded := startCallAfter(5*ms, lock.Downgrade)
			time.Sleep(at)
			b.assertNoError(b.ForceUnlock(background, "x"))
			time.Sleep(50 * ms)
			a.assertEndedWith(lock, redlock.ErrLost)
			if err := downgraded(); err != nil {
				a.assertErrorIs(err, redlock.ErrLost)
			}
			a.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
			b.unlockAndAssertClean(b.mustAcquire(tryLock))
		}
	})
}

// If no majority confirms a Downgrade, others may read already, so the lock is lost. Released says whether others can
// take it, whichever value each node has. The 27 cases deliver the Downgrade (a Resume request), drop it or drop its
// reply on each of three nodes.
func TestDowngradeWithoutQuorum(t *testing.T) {
	for code := range 27 {
		losses := []packetLoss{packetLoss(code % 3), packetLoss(code / 3 % 3), packetLoss(code / 9)}
		modelNodes(3).subtest(t, fmt.Sprint(losses), func(c *client) {
			defer c.healAndAssertClean()
			lock := c.mustTryLockAndSleep()
			for i, loss := range losses {
				c.setLinks(dropOp(protocol.OpResume, loss), i)
			}
			err := lock.Downgrade(background)
			if slices.Sorted(slices.Values(losses))[1] == delivered {
				c.assertNoError(err)
				c.unlock(lock)
				return
			}
			c.assertErrorIs(err, redlock.ErrLost, redlock.ErrNoQuorum)
			c.assertEndedWith(lock, redlock.ErrLost)
			for range 2 { // Check before and after Unlock.
				free, err := lock.Released(background)
				c.assertNoError(err)
				c.assertEqual("Released", free, c.newClient().TryDo(background, "x", doNothing) == nil)
				c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
				time.Sleep(sec)
			}
		})
	}
}

// The holder may rely on the Until that ExtendFor has set. Downgrade must keep writers out until then, without
// requesting more than the MaxTTL.
func TestDowngradeKeepsUntil(t *testing.T) {
	random := newLockedRand(1)
	for _, drift := range []float64{0.01, 0.2} {
		embeddedNodes(3, redlock.WithDrift(drift)).run(t, func(c *client) {
			c.setServerLatency(0)
			for i := range time.Duration(12) {
				lock := c.mustAcquire(blockingLock, redlock.Lease(sec), redlock.Meta("me"))
				c.assertNoError(lock.ExtendFor(background, defaultTTL-i%2*random.upTo(5*sec)))
				time.Sleep(i % 3 * random.upTo(sec))
				until := lock.Until()
				c.assertNoError(lock.Downgrade(background))
				c.assertTrue(strings.HasSuffix(lock.Value(), ":me"), "the value %q has lost its Meta", lock.Value())
				time.Sleep(time.Until(until) - 1)
				c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
				c.unlock(lock)
			}
		})
	}
}

// A Resume puts the old value back if it is cancelled or its Locker is closed, at any half millisecond of its round and
// of the write-back of its token. Together they take 12 ms.
func TestResumeCancelled(t *testing.T) {
	for _, end := range []error{context.Canceled, redlock.ErrClosed} {
		forEachValue(t, modelNodes(5), timeSteps(40, ms/2), func(a *client, at time.Duration) {
			value := a.mustDetach(a.mustTryLockAndSleep())
			b := a.newClient()
			ctx := background
			a.models[0].advanceTokenCounter(time.Hour)
			if end == context.Canceled {
				ctx = ctxCanceledAfter(at)
			} else {
				runAfter(at, func() { _ = b.Close() })
			}
			lock, err := b.Resume(ctx, "x", value)
			a.assertEqual("won", err == nil, at > 12*ms)
			time.Sleep(sec)
			if err != nil {
				a.assertErrorIs(err, end)
				a.assertEqual("nodes of the old value", len(a.nodesWithValue(value)), 5)
				lock = a.mustAcquire(resumeValue(value))
			}
			_ = lock.Unlock(background) // Close may have been first.
			a.healAndAssertClean()
		})
	}
}
