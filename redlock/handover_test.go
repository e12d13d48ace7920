package redlock_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// R13: two Lockers hand a lock off repeatedly, each time with a greater token.
func TestHandoff(t *testing.T) {
	embeddedNodes(5).run(t, func(a *client) {
		b, held, pending := a.enqueueBehindHolder()
		lock := pending.mustAcquireAfterUnlock(held)
		time.Sleep(20 * ms) // Wait for the slowest node.
		rounds, pending := a.broadcastCount(node.Acquire)+b.broadcastCount(node.Acquire), b.enqueueWaiter(blockingLock)
		for i := range 20 {
			again := []*client{a, b}[i%2].startAcquire(blockingLock)
			time.Sleep(time.Duration(i) * 30 * ms)
			held, lock, pending = lock, pending.mustAcquireAfterUnlock(lock), again
			a.assertTokensIncrease(held, lock)
		}
		rounds = a.broadcastCount(node.Acquire) + b.broadcastCount(node.Acquire) - rounds // Each wait starts with one round, unless the lock is known to be contended.
		passed := a.broadcastCount(node.Pass) + b.broadcastCount(node.Pass)
		a.assertTrue(rounds <= 21 && passed >= 19, "%d rounds and %d handoffs for 20 locks", rounds, passed)
		a.unlockAndAssertClean(pending.mustAcquireAfterUnlock(lock))
	})
}

// A node restarts while all locks are handed off, so that no acquire reaches it. After its quarantine it
// takes part again (R10).
func TestHandoffAfterARestart(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(3).run(t, func(a *client) {
		b, held, pending := a.enqueueBehindHolder()
		a.assertNoError(a.embedded.Node(2).RestartEmpty())
		for i, end := 0, time.Now().Add(defaultTTL+5*heartbeatInterval); time.Now().Before(end); i++ {
			again := []*client{b, a}[i%2].startAcquire(blockingLock)
			time.Sleep(70 * ms) // This is too short for a renewal or a repair.
			held, pending = pending.mustAcquireAfterUnlock(held), again
		}
		a.assertTrue(a.broadcastCount(node.Acquire)+b.broadcastCount(node.Acquire) < 10, "so many rounds that the test shows nothing")
		time.Sleep(20 * ms)
		a.assertEqual("nodes", len(a.nodesWithValue(held.Value())), 3)
		settled := append(a.events(redlock.NodeSettled), b.events(redlock.NodeSettled)...)
		a.assertTrue(len(settled) == 1 || len(settled) == 2, "events %v", settled)
		for _, e := range settled {
			a.assertNoError(e.Err)
		}
		a.unlockAndAssertClean(pending.mustAcquireAfterUnlock(held))
	})
}

// assertKeysOutliveValidity checks that a majority of the keys lives until Until.
func (f *fleet) assertKeysOutliveValidity(lock *redlock.Lock) {
	f.Helper()
	live := slices.DeleteFunc(f.nodesWithValue(lock.Value()), func(i int) bool { return f.keyExpiry(i) < lock.Until().Sub(f.stopwatchStart) })
	f.assertTrue(len(live) >= f.majority(), "only the keys on %v outlive Until", live)
}

// A handoff also works without the guard and without tokens.
func TestHandoffWithoutGuardOrFencing(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string][]redlock.Option{
		"no fencing": {redlock.WithoutFencing()}, "no guard": {redlock.WithoutRestartGuard()}, "neither": {redlock.WithoutFencing(), redlock.WithoutRestartGuard()},
	}, func(f *client, opts []redlock.Option) {
		both := []*client{f.newDirectClient(opts...), f.newDirectClient(opts...)}
		lock := both[1].mustAcquire(blockingLock)
		for i := range 6 {
			lock = both[i%2].enqueueWaiter(blockingLock).mustAcquireAfterUnlock(lock)
			f.assertElapsedBetween(0, 50*ms)
			f.assertKeysOutliveValidity(lock)
		}
		f.unlockAndAssertClean(lock)
	})
}

// A holder that uses WithoutFencing raises no counter in a handoff. A waiter with fencing must still get a token above all earlier ones, and must not lose its turn while it requests that token.
func TestHandoffWithoutFencing(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	forEachCase(t, embeddedNodes(5), map[string]redlock.LockOption{"plain": nil, "Fair": redlock.Fair(), "Lease": redlock.Lease(defaultTTL)}, func(a *client, opt redlock.LockOption) {
		unfenced, b := a.newDirectClient(redlock.WithoutFencing()), a.newClient()
		a.setLinks(latency(5*ms, 0)) // Client b would win a race for a free lock.
		last := b.mustAcquire(blockingLock)
		for range 3 {
			held := unfenced.enqueueWaiter(blockingLock, opt).mustAcquireAfterUnlock(last) // This holder has waited, so it is subscribed.
			first, second := a.enqueueWaiter(blockingLock, opt), b.startAcquire(blockingLock, opt)
			time.Sleep(2 * heartbeatInterval)
			lock := first.mustAcquireAfterUnlock(held)
			next := second.mustAcquireAfterUnlock(lock)
			a.assertTokensIncrease(last, lock, next)
			last = next
		}
		a.assertEqual("tokens that were asked for", a.broadcastCount(node.Resume), 3)
		a.unlockAndAssertClean(last)
	})
}

// These are the formulas of docs/internals/benchmarks.md. A message to node i takes d(i), and m is the majority-th smallest
// of these:
//   - a lock takes 2m, however slow the other nodes are;
//   - a handoff takes 2m: m for the release, and m for the message to the waiter;
//   - the last of w waiters waits for w times the hold and a handoff.
func TestCostModel(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, delays := range [][]time.Duration{{3}, {2, 5, 9}, {1, 2, 3, 4, 40}, {25, 25, 25, 25, 100}, {1, 1, 2, 3, 5, 8, 13}} {
		embeddedNodes(len(delays)).subtest(t, fmt.Sprintf("%d", delays), func(f *client) {
			for i, n := range f.embedded.Nodes() {
				n.Delay(delays[i] * ms)
			}
			all, m := []*client{f, f.newClient(), f.newClient(), f.newClient(), f.newClient()}, delays[f.majority()-1]*ms
			var warm sync.WaitGroup
			for i, c := range all {
				warm.Go(func() { // Warm up until the client is connected and subscribed.
					own := acquireNamed(fmt.Sprint(i), (*redlock.Locker).Lock)
					lock := c.mustAcquire(own)
					time.Sleep(3 * sec) // A distant node that was marked down recovers.
					c.assertErrorIs(c.acquireErr(own, redlock.Wait(600*ms)), redlock.ErrHeld)
					c.unlock(lock)
					time.Sleep(300 * ms)
				})
			}
			warm.Wait()
			f.resetStopwatch()
			lock := f.mustAcquire(tryLock)
			f.assertElapsedBetween(2*m, 2*m+ms) // The bytes are sent one after the other.
			// A request waits for a health check or poll that is in flight, so the measurement must fit between two of them. Clients check once a second from their creation, which is at a whole second of simulated time. Waiters poll a second after their last poll.
			time.Sleep(time.Until(time.Now().Truncate(sec).Add(sec + 60*ms)))
			var waiters []*waiter
			for _, c := range all[1:] {
				waiters = append(waiters, c.enqueueWaiter(fairLock))
			}
			time.Sleep(110 * ms) // The last one has corrected its ticket.
			for i, w := range waiters {
				f.resetStopwatch()
				unlocked := startCallAfter(50*ms, lock.Unlock)
				lock = w.waitForLock()
				if i > 1 { // The first use of a script takes another round trip.
					f.assertElapsedBetween(50*ms+2*m, 51*ms+2*m)
				}
				defer func() { f.assertNoError(unlocked()) }()
			}
		})
	}
}

// A Fair call queues without a first attempt. If it is handed the lock just before its Wait ends, the round that
// replaces the value must not count as that attempt, which may wait for an unresponsive node beyond the Wait.
func TestWaitLimitsTheRoundAfterAHandoff(t *testing.T) {
	embeddedNodes(3, redlock.WithMaxTTL(time.Hour)).run(t, func(c *client) {
		// The holder has waited for the lock itself, so it listens for waiters and hands the lock off.
		first := c.mustAcquire(blockingLock)
		held := c.newClient().enqueueWaiter(blockingLock).mustAcquireAfterUnlock(first)
		c.setLinks(latency(10*ms, 10*ms))
		c.resetStopwatch()
		waiter := c.startAcquire(blockingLock, redlock.Fair(), redlock.Lease(time.Hour), redlock.Wait(sec))
		c.sleepUntil(950 * ms)

		// The votes on the replacement are split: one node grants, one refuses, and one does not answer.
		c.setLinks(dropRequests, node2)
		c.unlock(held)
		c.deleteKey("x", node1)
		c.assertErrorIs(waiter.waitForResult(), redlock.ErrHeld)
		c.assertEqual("replacements", c.broadcastCount(node.Resume), 1)
		c.assertElapsedBetween(sec, sec+20*ms)
	})
}
