package redlock_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// R13: two Lockers hand a lock off repeatedly, each time with a greater token.
func TestHandoff(t *testing.T) {
	embeddedNodes(5).run(t, func(a *client) {
		b, held, pending := a.enqueueBehindHolder()
		lock := pending.mustAcquireAfterUnlock(held)
		time.Sleep(20 * ms) // Wait for the slowest node.
		rounds := a.broadcastCount(protocol.OpAcquire) + b.broadcastCount(protocol.OpAcquire)
		pending = b.enqueueWaiter(blockingLock)
		for i := range 20 {
			again := []*client{a, b}[i%2].startAcquire(blockingLock)
			time.Sleep(time.Duration(i) * 30 * ms)
			held = lock
			lock = pending.mustAcquireAfterUnlock(lock)
			pending = again
			a.assertTokensIncrease(held, lock)
		}
		// Each wait starts with one round, unless the lock is known to be contended.
		rounds = a.broadcastCount(protocol.OpAcquire) + b.broadcastCount(protocol.OpAcquire) - rounds
		handoffs := a.broadcastCount(protocol.OpHandoff) + b.broadcastCount(protocol.OpHandoff)
		a.assertTrue(rounds <= 21 && handoffs >= 19, "%d rounds and %d handoffs for 20 locks", rounds, handoffs)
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
			held = pending.mustAcquireAfterUnlock(held)
			pending = again
		}
		a.assertTrue(a.broadcastCount(protocol.OpAcquire)+b.broadcastCount(protocol.OpAcquire) < 10,
			"so many rounds that the test shows nothing")
		time.Sleep(20 * ms)
		a.assertEqual("nodes", len(a.nodesWithValue(held.Value())), 3)
		catchUps := append(a.events(redlock.NodeSettled), b.events(redlock.NodeSettled)...)
		a.assertTrue(len(catchUps) == 1 || len(catchUps) == 2, "events %v", catchUps)
		for _, e := range catchUps {
			a.assertNoError(e.Err)
		}
		a.unlockAndAssertClean(pending.mustAcquireAfterUnlock(held))
	})
}

// assertKeysOutliveValidity checks that a majority of the keys lives until Until.
func (f *fleet) assertKeysOutliveValidity(lock *redlock.Lock) {
	f.Helper()
	live := slices.DeleteFunc(f.nodesWithValue(lock.Value()), func(i int) bool {
		return f.keyExpiry(i) < lock.Until().Sub(f.stopwatchStart)
	})
	f.assertTrue(len(live) >= f.majority(), "only the keys on %v outlive Until", live)
}

// A handoff also works without the guard and without tokens.
func TestHandoffWithoutGuardOrFencing(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string][]redlock.Option{
		"no fencing": {redlock.WithoutFencing()}, "no guard": {redlock.WithoutRestartGuard()}, "neither": {
			redlock.WithoutFencing(),
			redlock.WithoutRestartGuard(),
		},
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

// A holder that uses WithoutFencing raises no counter in a handoff. A waiter with fencing must still get a token above
// all earlier ones, and must not lose its turn while it requests that token.
func TestHandoffWithoutFencing(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	forEachCase(t, embeddedNodes(5), map[string]redlock.LockOption{
		"plain": nil,
		"Fair":  redlock.Fair(),
		"Lease": redlock.Lease(defaultTTL),
	}, func(a *client, opt redlock.LockOption) {
		unfenced := a.newDirectClient(redlock.WithoutFencing())
		b := a.newClient()
		a.setLinks(latency(5*ms, 0)) // Client b would win a race for a free lock.
		last := b.mustAcquire(blockingLock)
		for range 3 {
			// This holder has waited, so it is subscribed.
			held := unfenced.enqueueWaiter(blockingLock, opt).mustAcquireAfterUnlock(last)
			first := a.enqueueWaiter(blockingLock, opt)
			second := b.startAcquire(blockingLock, opt)
			time.Sleep(2 * heartbeatInterval)
			lock := first.mustAcquireAfterUnlock(held)
			next := second.mustAcquireAfterUnlock(lock)
			a.assertTokensIncrease(last, lock, next)
			last = next
		}
		a.assertEqual("tokens that were asked for", a.broadcastCount(protocol.OpResume), 3)
		a.unlockAndAssertClean(last)
	})
}

// TestCostModel checks the formulas in docs/internals/benchmarks.md. Let m be the one-way latency of the slowest node
// in the fastest majority:
//   - An acquisition takes 2m, however slow the other nodes are.
//   - A handoff takes 2m: m for the release, and m for the message to the waiter.
//   - The last of w waiters waits for w holds and w handoffs.
func TestCostModel(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, delays := range [][]time.Duration{{3}, {2, 5, 9}, {1, 2, 3, 4, 40}, {25, 25, 25, 25, 100}, {1, 1, 2, 3, 5, 8, 13}} {
		embeddedNodes(len(delays)).subtest(t, fmt.Sprintf("%d", delays), func(f *client) {
			for i, n := range f.embedded.Nodes() {
				n.Delay(delays[i] * ms)
			}
			all := []*client{f, f.newClient(), f.newClient(), f.newClient(), f.newClient()}
			m := delays[f.majority()-1] * ms
			var warm sync.WaitGroup
			for i, c := range all {
				warm.Go(func() { // Warm up until the client is connected and subscribed.
					own := acquireNamed(fmt.Sprint(i), (*redlock.Locker).Lock)
					lock, err := own(c, background)
					if err != nil {
						c.Error(err)
						return
					}
					c.keep(lock)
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
			// A request waits for a health check or poll that is in flight, so the measurement must fit between two of
			// them. Clients check once a second from their creation, which is at a whole second of simulated time.
			// Waiters poll a second after their last poll.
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

// A call behind another of its Locker queues without a first attempt. If it is handed the lock just before its Wait ends,
// the round that replaces the value must not count as that attempt, which may wait for an unresponsive node beyond the Wait.
func TestWaitLimitsTheRoundAfterAHandoff(t *testing.T) {
	embeddedNodes(3, redlock.WithMaxTTL(time.Hour)).run(t, func(c *client) {
		// The holder has waited for the lock itself, so it listens for waiters and hands the lock off.
		first := c.mustAcquire(blockingLock)
		held := c.newClient().enqueueWaiter(blockingLock).mustAcquireAfterUnlock(first)
		c.setLinks(latency(10*ms, 10*ms))
		earlier := c.enqueueWaiter(blockingLock)
		roundsBefore := c.broadcastCount(protocol.OpAcquire)
		c.resetStopwatch()
		waiter := c.startAcquire(blockingLock, redlock.Fair(), redlock.Lease(time.Hour), redlock.Wait(sec))
		time.AfterFunc(100*ms, earlier.cancel)
		c.sleepUntil(950 * ms)
		c.assertEqual("rounds", c.broadcastCount(protocol.OpAcquire), roundsBefore)

		// The votes on the replacement are split: one node grants, one refuses, and one does not answer.
		c.setLinks(dropRequests, node2)
		c.unlock(held)
		c.deleteKey("x", node1)
		c.assertErrorIs(waiter.waitForResult(), redlock.ErrHeld)
		c.assertEqual("replacements", c.broadcastCount(protocol.OpResume), 1)
		c.assertElapsedBetween(sec, sec+20*ms)
	})
}

// enqueueBehindSubscribedHolder returns a lock that will be handed off, and a call of c that waits for it. If permits
// is not 0, the lock is a permit of a semaphore of that size whose other permits are held by foreign clients.
func (c *client) enqueueBehindSubscribedHolder(permits int) (held *redlock.Lock, acquire acquireFunc, pending *waiter) {
	acquire = blockingLock
	if permits > 0 {
		acquire = acquirePermit(permits)
	}
	for slot := 1; slot < permits; slot++ {
		for _, s := range c.servers {
			s.put(keyspace.Slot("x:{x}:permit", slot), "stranger", time.Hour)
		}
	}
	first := c.mustAcquire(acquire)
	held = c.newClient().enqueueWaiter(acquire).mustAcquireAfterUnlock(first)
	return held, acquire, c.enqueueWaiter(acquire)
}

// The waiter's Locker is partitioned during the handoff, and the call gives up. After the partition heals, the next
// waiter must get the lock without waiting for the key to expire. Zero permits means a plain lock.
func TestKeyHandedToADepartedWaiterIsFound(t *testing.T) {
	for _, permits := range []int{0, 2, 101} {
		for _, anotherWaits := range []bool{false, true} {
			embeddedNodes(1).subtest(t, fmt.Sprint(permits, " permits, another call waits: ", anotherWaits), func(c *client) {
				held, acquire, pending := c.enqueueBehindSubscribedHolder(permits)
				var next *waiter
				if anotherWaits {
					next = c.enqueueWaiter(acquire)
				} else {
					next = c.newClient().enqueueWaiter(acquire)
				}
				c.setLinks(dropMessages)
				c.setLinks(dropRequests)
				c.unlock(held)
				pending.cancel()
				time.Sleep(5 * sec)
				next.requireWaiting()
				c.setLinks(healthy)
				c.resetStopwatch()
				next.waitForLock()
				c.assertElapsedBetween(0, 1500*ms)
			})
		}
	}
}

// One node hands the key off, and the waiter releases that minority grant. The other nodes hand off only afterwards,
// and their messages are lost. The waiter must still get the lock promptly.
func TestKeyHandedOffAfterItsReturnIsReleasedAgain(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder, held, pending := c.enqueueBehindHolder()
		holder.setLinks(latency(100*ms, 0), node1, node2)
		c.setLinks(dropMessagesOfKind(protocol.MessageGranted), node1, node2)
		pending.mustAcquireAfterUnlock(held)
		c.assertElapsedBetween(0, 1500*ms)
	})
}

// After the node has stalled, a handoff through Pub/Sub must still take only one round trip (2 ms) from the Unlock.
func TestSubscriptionOutlastsAStall(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		first := c.mustAcquire(blockingLock)
		held := c.newDirectClient().enqueueWaiter(blockingLock).mustAcquireAfterUnlock(first)
		pending := c.newDirectClient().enqueueWaiter(blockingLock)
		c.embedded.Node(0).Pause()
		time.Sleep(1400 * ms)
		c.embedded.Node(0).Resume()
		time.Sleep(10 * ms)
		pending.mustAcquireAfterUnlock(held)
		c.assertElapsed(2 * ms)
	})
}

// In the following tests, two sides reach different majorities, which share the node in the middle.

// partitionFrom drops all traffic between c and node i, without the node noticing.
func (c *client) partitionFrom(i int) {
	c.setLinks(dropRequests, i)
	c.setLinks(dropMessages, i)
}

// The holder's value stays on the third node, which only the waiter reaches. The waiter needs that node for a quorum,
// so it must release the value itself. Zero permits means a plain lock.
func TestWaiterReleasesWhatTheHolderCannotReach(t *testing.T) {
	forEachValue(t, embeddedNodes(3), []int{0, 2}, func(c *client, permits int) {
		held, _, pending := c.enqueueBehindSubscribedHolder(permits)
		holder := c.clients[len(c.clients)-1]
		holder.partitionFrom(node2)
		c.partitionFrom(node0)
		pending.mustAcquireAfterUnlock(held)
		c.assertElapsedBetween(0, sec)
	})
}

// A holder that cannot reach a node asks waiters to release its value there. This also works for a later waiter.
func TestRelayReachesAWaiterThatComesLater(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder, held, pending := c.enqueueBehindHolder()
		pending.cancel()
		time.Sleep(100 * ms)
		holder.partitionFrom(node2)
		c.partitionFrom(node0)
		c.unlock(held)
		time.Sleep(2 * sec)
		c.resetStopwatch()
		c.mustAcquire(blockingLock)
		c.assertElapsedBetween(0, 2*sec)
	})
}

// The first node hands the key to a waiter that does not reach it, and that gives up afterwards.
func TestOtherWaitersReleaseAHandoffThatCannotBeTakenUp(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder, held, pending := c.enqueueBehindHolder()
		next := holder.enqueueWaiter(blockingLock)
		holder.partitionFrom(node2)
		c.partitionFrom(node0)
		time.AfterFunc(50*ms, pending.cancel)
		next.mustAcquireAfterUnlock(held)
		c.assertElapsedBetween(0, sec)
	})
}

func TestBothSidesOfAPartitionGetTurns(t *testing.T) {
	forEachCase(t, embeddedNodes(5), lockOrPermit, func(c *client, acquire acquireFunc) {
		var callers sync.WaitGroup
		end := c.ctxWithTimeout(4 * sec)
		for _, unreachable := range [][]int{{0, 1}, {3, 4}} {
			side := c.newClient(redlock.WithRevocation()) // It subscribes immediately.
			side.unlock(side.mustAcquire(tryLock))
			time.Sleep(100 * ms)
			for _, i := range unreachable {
				side.setLinks(refuseConnections, i)
				side.links[i].reportSubscribed(false)
			}
			for range 3 {
				time.Sleep(ms)
				callers.Go(func() {
					time.Sleep(300 * ms)
					turns := 0
					for end.Err() == nil {
						if lock, err := acquire(side, end); err == nil {
							turns++
							time.Sleep(50 * ms)
							c.unlock(lock)
						}
					}
					c.assertTrue(turns >= 4, "a caller without the nodes %v has had %d turns", unreachable, turns)
				})
			}
		}
		callers.Wait()
	})
}

// A holder that cannot reach node2 asks the waiter to release its values there (a relay). The waiter must send one
// release per value. The holder has never waited, and so is not subscribed.
func TestEachRelayedValueIsReleasedOnce(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder := c.newDirectClient()
		readers := []*redlock.Lock{
			holder.mustAcquire(blockingRLock),
			holder.mustAcquire(blockingRLock),
			holder.mustAcquire(blockingRLock),
		}
		time.Sleep(100 * ms)
		c.enqueueWaiter(blockingLock)
		c.embedded.Node(2).Cut()
		c.unlock(readers[:2]...)
		time.Sleep(defaultTTL)
		for _, lock := range readers[:2] {
			releases := c.requestsMatching(func(s sentRequest) bool { return s.Value == lock.Value() }, node2)
			c.assertEqual("releases", len(releases), 1)
		}
	})
}
