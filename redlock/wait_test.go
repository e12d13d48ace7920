package redlock_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// The default pauses grow from about 4 ms to about 100 ms, and vary at random.
func TestDefaultRetry(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		c.setLinks(latency(0, 0))
		c.plantForeignLock(noExpiry)
		c.assertErrorIs(errOf(blockingLock(c, c.ctxWithTimeout(10*sec))), redlock.ErrHeld, context.DeadlineExceeded)
		at := c.roundTimes()
		spread := map[time.Duration]bool{}
		for i := 1; i < len(at); i++ {
			pause := at[i] - at[i-1]
			mean := min(2*ms<<min(i, 6), 100*ms)
			c.assertTrue(mean/2 <= pause && pause <= mean*3/2, "pause %d is %v, want %v up or down by half", i, pause, mean)
			spread[pause] = true
		}
		c.assertTrue(len(at) >= 60 && len(spread) >= len(at)/2, "%d rounds in 10 s, %d different pauses", len(at), len(spread))
		c.assertEqual("releases", c.requestCount(protocol.OpRelease), 0) // Nothing was taken.
	})
}

// If the context is cancelled just as a round fails, the error matches context.Canceled and may also match ErrHeld.
func TestContextEndsWithTheRound(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.plantForeignLock(time.Minute)
		c.setLinks(latency(0, 0))
		both := false
		for range 50 {
			ctx, cancel := context.WithCancel(background)
			c.setLinks(func(state *linkState) {
				state.lossFor = func(protocol.Request) packetLoss {
					cancel()
					return delivered
				}
			}, 0)
			err := errOf(blockingLock(c, ctx))
			c.assertTrue(errors.Is(err, context.Canceled), "error %v", err)
			both = both || errors.Is(err, redlock.ErrHeld)
		}
		c.assertTrue(both, "no error matched ErrHeld")
	})
}

// If permanent errors leave too few nodes for a quorum, Lock returns after one round.
func TestLockFailsFastOnPermanentErrors(t *testing.T) {
	wrongpass := errors.New("WRONGPASS invalid username-password pair")
	forEachNodeSplit(t, 2, func(c *client, subsets [][]int) {
		c.setLinks(permanentError(wrongpass), subsets[1]...)
		if len(subsets[0]) >= c.majority() {
			c.unlockAndAssertClean(c.mustAcquire(blockingLock))
			return
		}
		c.assertErrorIs(c.acquireErr(blockingLock), redlock.ErrNoQuorum, wrongpass)
		c.assertEqual("rounds", len(c.roundTimes()), 1)
		c.healAndAssertClean()
	})
}

// However short the Wait, a call acquires a free lock and returns ErrHeld for a held one, even if another call of the
// same Locker is waiting for it. The nodes are 10 ms away.
func TestShortWaits(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for _, wait := range []time.Duration{0, 1, 15 * ms, 30 * ms, 60 * ms, 90 * ms, 200 * ms} {
		forEachCase(t, embeddedNodes(3), map[string]acquireFunc{
			"Lock":        blockingLock,
			"Fair":        fairLock,
			"RLock":       blockingRLock,
			"permit":      acquirePermit(1),
			"fair permit": acquirePermit(1).with(redlock.Fair()),
		}, func(a *client, acquire acquireFunc) {
			a.setServerLatency(10 * ms)
			a.unlockAndAssertClean(a.mustAcquire(acquire, redlock.Wait(wait)))
			b := a.newClient()
			b.mustAcquire(blockingLock)
			b.mustAcquire(acquirePermit(1))
			a.startAcquire(blockingLock)
			for range 3 {
				a.assertErrorIs(a.acquireErr(acquire, redlock.Wait(wait)), redlock.ErrHeld)
			}
		})
	}
}

// A poll reports a key with an empty value as free, but acquiring it fails. The waiter must back off instead of
// spinning.
func TestWaiterBacksOffAfterSpuriousWakeups(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		c.servers[0].put("x", "", time.Minute)
		c.assertErrorIs(c.acquireErr(blockingLock, redlock.Wait(5*sec)), redlock.ErrHeld)
		c.assertTrue(len(c.roundTimes()) <= 100, "%d rounds in 5 s", len(c.roundTimes()))
	})
}

// A newcomer does not take a free lock while another waits, not even in the moment between two holders.
func TestFairDoesNotBarge(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(5).run(t, func(a *client) {
		b := a.newClient()
		c := a.newClient()
		held := b.mustAcquire(blockingLock)
		for _, at := range timeSteps(30, ms/2) {
			pending := a.enqueueWaiter(fairLock)
			unlocked := startCall(held.Unlock)
			time.Sleep(at)
			late := c.startAcquire(fairLock)
			held = late.mustAcquireAfterUnlock(pending.waitForLock())
			a.assertNoError(unlocked())
			a, b, c = b, c, a
		}
		a.unlockAndAssertClean(held)
	})
}

// R15: readers agree on their token without a second round trip. Inspect shows them, and they keep other
// libraries out too.
func TestConcurrentReaders(t *testing.T) {
	embeddedNodes(5).run(t, func(a *client) {
		b := a.newClient()
		for i := range 3 {
			b.setLinks(latency(time.Duration(10-4*i)*ms, 0), i) // The requests of b reach the nodes in reverse order.
		}
		b.mustAcquire(tryRLock)
		time.Sleep(100 * ms) // It is on all nodes.
		before := a.requestCount(protocol.OpFence) + b.requestCount(protocol.OpFence)
		for range 10 {
			other := b.startAcquire(blockingRLock)
			a.mustAcquire(blockingRLock)
			other.waitForLock()
		}
		a.assertEqual("write-backs", a.requestCount(protocol.OpFence)+b.requestCount(protocol.OpFence), before)
		var values []string
		for _, r := range a.acquired {
			values = append(values, r.Value())
		}
		s, err := a.Inspect(background, "x")
		a.assertTrue(err == nil && s.Held && s.Value == "" && slices.Equal(s.Readers, slices.Sorted(slices.Values(values))),
			"%+v, %v", s, err)
		a.assertTrue(!a.embedded.Node(0).Client().SetNX(background, "x", foreignValue, defaultTTL).Val(),
			"SET NX succeeded on a read-locked key")
	})
}

// Readers that come repeatedly, each for 150 ms, do not starve a writer.
func TestWriterIsNotStarved(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	embeddedNodes(3).run(t, func(w *client) {
		ctx, stop := context.WithCancel(background)
		var readers sync.WaitGroup
		lockers := []*client{w.newClient(), w.newClient(), w.newClient()}
		for i, at := range timeSteps(30, 5*ms) {
			readers.Go(func() {
				time.Sleep(at)
				for ctx.Err() == nil {
					if lock, err := blockingRLock(lockers[i%3], ctx); err == nil {
						time.Sleep(150 * ms)
						w.unlock(lock)
					}
				}
			})
		}
		for range 5 {
			time.Sleep(300 * ms)
			w.resetStopwatch()
			lock := w.mustAcquire(blockingLock)
			w.assertElapsedBetween(0, 2*heartbeatInterval)
			time.Sleep(10 * ms)
			w.unlock(lock)
		}
		stop()
		readers.Wait()
		w.healAndAssertClean()
	})
}

// Without a quorum, a queue cannot serve any waiter. Only a Fair call has a position to keep.
func TestCallDoesNotQueueDuringAnOutage(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		c.setLinks(refuseConnections)
		c.assertErrorIs(c.acquireErr(blockingLock, redlock.Wait(300*ms)), redlock.ErrNoQuorum)
		c.assertEqual("polls", c.broadcastCount(protocol.OpPoll), 0)
	})
}

// A handoff costs the nodes more than a release, and there is no queue that it could serve.
func TestHolderThatCouldNotQueueDoesNotHandOff(t *testing.T) {
	embeddedNodes(1).run(t, func(f *client) {
		c := f.withWrappedLinks(func(_ int, n *link) fakenode.Sender { return nodeWithoutPoll{n} })
		c.plantForeignLock(50 * ms)
		c.unlockAndAssertClean(c.mustAcquire(blockingLock))
		c.assertEqual("handoffs", c.broadcastCount(protocol.OpHandoff), 0)
	})
}

// The deadline leaves only 1 ms more than an acquisition with a minimal Wait takes.
func TestFairCallWithAShortDeadlineGetsAFreeLockWithoutSubscribing(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.unlockAndAssertClean(c.mustAcquire(tryLock)) // The first lock of a Locker takes longer.
		c.resetStopwatch()
		lock := c.mustAcquire(fairLock, redlock.Wait(ms))
		timeWithWait := c.elapsed()
		c.unlock(lock)
		c.unlockAndAssertClean(c.mustLock(fairLock(c, c.ctxWithTimeout(timeWithWait+ms))))
	})
}

// The retry delay is a minute, but the call makes a last attempt shortly before its one-second deadline.
func TestCallDoesNotSleepThroughItsDeadline(t *testing.T) {
	modelNodes(3, retryEvery(time.Minute)).run(t, func(c *client) {
		c.plantForeignLock(defaultTTL, node0, node1, node2)
		runAfter(100*ms, func() { c.deleteKey("x") })
		lock := c.mustLock(blockingLock(c, c.ctxWithTimeout(sec)))
		c.assertElapsedBetween(sec-nodeTimeout, sec)
		c.unlockAndAssertClean(lock)
	})
}

// Another library sends no release notification, so the waiter notices the deletion only at its next retry.
func TestWaiterBehindAnotherLibraryUsesRetryDelay(t *testing.T) {
	t.Parallel()
	modes := map[string][]redlock.Option{"defaults": nil, "best effort": {redlock.WithBestEffort()}}
	forEachCase(t, embeddedNodes(1), modes, func(f *client, opts []redlock.Option) {
		c := f.newDirectClient(append(opts, retryEvery(300*ms))...)
		f.plantForeignLock(defaultTTL)
		f.resetStopwatch()
		pending := c.startAcquire(blockingLock)
		f.sleepUntil(100 * ms)
		f.deleteKey("x")
		lock := pending.waitForLock()
		f.assertElapsedBetween(300*ms, 400*ms)
		f.unlock(lock)
	})
}
