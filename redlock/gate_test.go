package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// startCallers starts n calls a microsecond apart, each with its own lock name, and reports the first error. The returned function waits for the calls and returns their completion times.
func (f *fleet) startCallers(n int, call func(name string) error) (waitForCallers func() []time.Time) {
	var all sync.WaitGroup
	var failed sync.Once
	ends := make([]time.Time, n)
	for i := range n {
		all.Go(func() {
			if err := call(fmt.Sprint("crowd/", i)); err != nil {
				failed.Do(func() { f.Errorf("call %d: %v", i, err) })
			}
			ends[i] = time.Now()
		})
		time.Sleep(time.Microsecond)
	}
	return func() []time.Time {
		all.Wait()
		return ends
	}
}

// lockAndUnlock returns a call for startCallers that acquires a lock and releases it immediately.
func (c *client) lockAndUnlock(opts ...redlock.LockOption) func(name string) error {
	return func(name string) error {
		return c.Do(background, name, doNothing, opts...)
	}
}

func (c *client) lockAndKeep(name string) error { return c.mustLock(c.Lock(background, name)).Err() }

// expectError returns nil if err matches expected, and a non-nil error otherwise.
func expectError(expected, err error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return cmp.Or(err, errors.New("no error"))
}

func latestTime(times []time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// Calls that wait for admission send no requests and lose no validity (R7).
func TestAdmissionIsFirstInFirstOut(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	modelNodes(3, withoutObserver).run(t, func(c *client) {
		c.setLinks(latency(20*ms, 20*ms))
		waitForCallers := c.startCallers(3000, func(name string) error {
			if left := time.Until(c.mustLock(c.Lock(background, name)).Until()); left < defaultValidity-100*ms {
				return fmt.Errorf("valid for %v", left)
			}
			return nil
		})
		c.assertEqual("rounds before the first answer", len(c.roundTimes()), 256)
		ends := waitForCallers()
		for i, end := range ends[1:] {
			c.assertTrue(ends[i].Sub(end) < ms, "call %d was served %v after the next", i, ends[i].Sub(end)) // Links keep requests 1 ns apart.
		}
		c.assertEqual("rounds", len(c.roundTimes()), 3000)
		c.assertEqual("round trips, with 512 at a time after the first", int(c.elapsed()/(40*ms)), 7)
	})
}

// While thousands of calls wait for admission, non-blocking calls are not delayed and blocking calls keep their deadlines.
func TestAdmissionBacklogDoesNotDelayOtherCalls(t *testing.T) {
	modelNodes(3, withoutObserver).run(t, func(c *client) {
		const trip = 100 * ms
		held, value := c.mustLock(c.Lock(background, "held")), c.mustDetach(c.mustHoldOnAllNodes())
		c.setLinks(latency(trip/2, trip/2))
		waitForCallers := c.startCallers(6000, func(name string) error {
			if _, err := c.Lock(background, name); err != redlock.ErrClosed {
				return err
			}
			return nil
		})
		assertReturnedWithin := func(most time.Duration, err error, want ...error) {
			c.Helper()
			c.assertErrorIs(err, want...)
			c.assertElapsedBetween(0, most+ms)
			c.resetStopwatch()
		}
		c.resetStopwatch()
		assertReturnedWithin(trip, held.Extend(background))
		assertReturnedWithin(trip, held.Unlock(background))
		assertReturnedWithin(2*trip, c.acquireErr(resumeValue(value)))
		assertReturnedWithin(2*trip, errOf(c.TryLock(background, "tried")))
		assertReturnedWithin(2*trip, errOf(c.Lock(background, "once", redlock.Wait(0))))
		assertReturnedWithin(30*ms, errOf(c.Lock(background, "late", redlock.Wait(30*ms))), redlock.ErrNoQuorum)
		assertReturnedWithin(30*ms, errOf(c.Semaphore("late", 2).Acquire(background, redlock.Wait(30*ms))), redlock.ErrNoQuorum)
		assertReturnedWithin(30*ms, errOf(multilock.New(c.Locker, "late", "too").Lock(background, redlock.Wait(30*ms))), redlock.ErrNoQuorum)
		assertReturnedWithin(30*ms, errOf(c.Lock(c.ctxWithTimeout(30*ms), "late")), context.DeadlineExceeded)
		c.assertEqual("requests of calls that gave up", len(c.requestsMatching(func(s sentRequest) bool { return s.Key == "late" })), 0)
		c.assertTrue(len(c.roundTimes()) < 5500, "the backlog drained too early")
		err := c.Close()
		waitForCallers()
		assertReturnedWithin(2*nodeTimeout, err)
	})
}

// The node serves requests sequentially, and fewer per node timeout than the initial admission limit. The limit must shrink so that a new TryLock still returns promptly.
func TestAdmissionLimitAdaptsToSlowNodes(t *testing.T) {
	modelNodes(1, withoutObserver).run(t, func(c *client) {
		var mu sync.Mutex
		var free time.Time
		c.setLinks(func(w *linkState) {
			w.timeout = time.Hour // Requests do not time out while the node keeps replying.
			w.delayFor = func(node.Request) (requestDelay, replyDelay time.Duration) {
				mu.Lock()
				defer mu.Unlock()
				free = latestTime([]time.Time{free, time.Now()}).Add(5 * ms)
				return time.Until(free), 0
			}
		})
		defer c.startCallers(3000, c.lockAndUnlock())()
		time.Sleep(15 * sec)
		c.resetStopwatch()
		c.mustAcquire(tryLock)
		c.assertElapsedBetween(0, 3*nodeTimeout)
	})
}

// During an outage, waiting calls take turns retrying. Calls that have given up do not delay the others.
func TestRetriesAreThrottledDuringAnOutage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	forEachCase(t, modelNodes(3, withoutObserver), map[string]func(c *client, name string) error{
		"locks":   func(c *client, name string) error { return c.lockAndUnlock()(name) },
		"permits": func(c *client, name string) error { return errOf(c.Semaphore(name, 2).Acquire(background)) },
		"multi-locks": func(c *client, name string) error {
			return errOf(multilock.New(c.Locker, name, name+"/2").Lock(background))
		},
	}, func(c *client, call func(*client, string) error) {
		c.setLinks(refuseConnections, node1, node2)
		c.startCallers(1000, func(name string) error {
			err := errOf(c.Lock(background, name, redlock.Wait(sec)))
			c.assertErrorNamesNodes(err, node1, node2)
			return expectError(redlock.ErrNoQuorum, err)
		})()
		waitForCallers := c.startCallers(1000, func(name string) error { return call(c, name) })
		time.Sleep(5 * sec)
		asked := func() int {
			return c.broadcastCount(node.Acquire) + c.broadcastCount(node.AcquireAll) + c.broadcastCount(node.Slots)
		}
		before := asked()
		time.Sleep(10 * sec)
		c.assertTrue(50 <= asked()-before && asked()-before <= 2000, "%d rounds in 10 s", asked()-before)
		c.resetStopwatch()
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrNoQuorum)
		c.assertElapsed(0)
		c.setLinks(healthy)
		waitForCallers()
		c.assertElapsedBetween(0, 500*ms)
	})
	// A Fair call starts by queueing, but still makes its own round, so its error can name the failed nodes.
	modelNodes(3, retryEvery(time.Minute)).subtest(t, "Fair", func(c *client) {
		c.setLinks(refuseConnections, node1, node2)
		ctx := c.ctxWithTimeout(70 * sec)
		defer c.startCallers(100, func(name string) error { return expectError(context.DeadlineExceeded, errOf(c.Lock(ctx, name))) })()
		time.Sleep(61 * sec)
		c.assertErrorNamesNodes(c.acquireErr(fairLock, redlock.Wait(sec)), node1, node2)
	})
}

// Keys of the wrong type make some locks fail. The Locker must not treat that as an outage and throttle other calls.
func TestFailingLocksDoNotThrottleOthers(t *testing.T) {
	embeddedNodes(3, retryEvery(500*ms)).run(t, func(c *client) {
		c.embedded.Node(1).Kill()
		ctx := c.ctxWithTimeout(4 * sec)
		defer c.startCallers(50, func(name string) error {
			c.embedded.Node(2).Client().LPush(background, name, "no lock")
			return expectError(context.DeadlineExceeded, errOf(c.Lock(ctx, name)))
		})()
		time.Sleep(2 * sec)
		c.embedded.Node(0).Client().LPush(background, "x", "no lock either")
		c.resetStopwatch()
		pending := c.enqueueWaiter(blockingLock)
		c.deleteKey("x", node0)
		pending.waitForLock()
		c.assertElapsedBetween(0, sec)
	})
}

// R7: a request may wait for the batch before it, and for its script to be sent.
func TestDistantNodesAreNotMarkedDown(t *testing.T) {
	embeddedNodes(3).run(t, func(f *client) {
		c := f.newDirectClient()
		c.setServerLatency(110 * ms)
		for _, n := range []int{1, 2, 10, 600} {
			c.startCallers(n, func(name string) error {
				lock := c.mustLock(c.TryLock(background, name))
				time.Sleep(20 * ms)
				return lock.Unlock(background)
			})()
		}
		c.assertEqual("NodeDown events", c.events(redlock.NodeDown), "[]")
	})
}

// TryLock does not queue behind thousands of waiters that were just woken.
func TestTryLockIsNotDelayedByWokenWaiters(t *testing.T) {
	t.Parallel()
	embeddedNodes(1, withoutObserver).run(t, func(c *client) {
		holder := c.newClient(withoutObserver)
		c.startCallers(2000, holder.lockAndKeep)()
		defer c.startCallers(2000, c.lockAndUnlock())()
		time.Sleep(500 * ms)
		c.setLinks(latency(0, 100*ms))
		c.assertNoError(holder.Close())
		c.resetStopwatch()
		c.mustAcquire(tryLock)
		c.assertElapsedBetween(0, 250*ms)
	})
}

// ForceUnlock waits for a slow node too, and deletes nothing if its caller has gone before that has answered.
func TestManyConcurrentForceUnlocks(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(3).run(t, func(c *client) {
		c.startCallers(1000, c.lockAndKeep)()
		time.Sleep(100 * ms)
		c.embedded.Node(2).Delay(100 * ms)
		waitForCallers := c.startCallers(999, func(name string) error { return c.ForceUnlock(background, name) })
		c.assertErrorIs(c.ForceUnlock(c.ctxWithTimeout(50*ms), "crowd/999"), context.DeadlineExceeded)
		waitForCallers()
		time.Sleep(500 * ms)
		c.assertEqual("keys", c.embedded.Keys("crowd/*"), "map[crowd/999:[0 1 2]]")
	})
}

// acquireAndHold returns a call for startCallers that holds "x" for d.
func (c *client) acquireAndHold(acquire acquireFunc, d time.Duration, opts ...redlock.LockOption) func(string) error {
	return func(string) error {
		lock := c.mustAcquire(acquire, opts...)
		time.Sleep(d)
		return lock.Unlock(background)
	}
}

// One poll serves all waiters of a Locker (R13). Waiters that are not queued on the nodes yet keep their order, even if they arrived before the Locker had subscribed and read the clocks.
func TestWaitersForOneLockSharePolls(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(1).run(t, func(c *client) {
		lock := c.newClient().mustAcquire(blockingLock)
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
		c.setServerLatency(10 * ms)
		waitForCallers := c.startCallers(300, c.acquireAndHold(fairLock, 0))
		time.Sleep(500 * ms)
		other, before := c.startCallers(1, c.newClient().acquireAndHold(fairLock, 0)), c.broadcastCount(node.Poll)
		time.Sleep(4 * heartbeatInterval)
		c.assertEqual("polls", c.broadcastCount(node.Poll)-before, 4)
		c.unlock(lock)
		c.assertTrue(slices.IsSortedFunc(slices.Concat(waitForCallers(), other()), time.Time.Compare), "not served in their order")
	})
}

// A waiter that gives up at the back of its Locker's queue reports the error that the first waiters saw.
func TestWaiterAtBackOfQueueReportsTheReason(t *testing.T) {
	type row struct {
		acquire acquireFunc
		wait    time.Duration
		want    error
	}
	forEachCase(t, embeddedNodes(1), map[string]row{
		"before the first answer": {fairLock, ms, redlock.ErrHeld},
		"held":                    {fairLock, 200 * ms, redlock.ErrHeld},
		"in a quarantine":         {blockingLock, 7 * sec, redlock.ErrNoQuorum},
	}, func(c *client, r row) {
		c.assertNoError(c.lockAndUnlock(redlock.Fair())("listens"))
		c.newClient().mustHoldOnAllNodes()
		waitForCallers := c.startCallers(200, func(string) error {
			return expectError(r.want, c.acquireErr(r.acquire, redlock.Wait(r.wait-c.elapsed())))
		})
		time.Sleep(300 * ms)
		c.assertNoError(c.embedded.Node(0).RestartEmpty())
		waitForCallers()
		c.assertTrue(!slices.ContainsFunc(c.events(redlock.WaitStarted), func(e redlock.Event) bool { return e.Err == nil }), "a WaitStarted has no reason")
	})
}

// R15: a writer bars later readers, however many earlier ones its Locker has. With Fair it waits for all of those.
func TestWriterBehindManyReaders(t *testing.T) {
	forEachCase(t, embeddedNodes(1), map[string]redlock.LockOption{"plain": nil, "Fair": redlock.Fair()}, func(a *client, opt redlock.LockOption) {
		b := a.newClient()
		lock, readers := b.mustAcquire(blockingLock), a.startCallers(300, a.acquireAndHold(blockingRLock, 50*ms, opt))
		time.Sleep(200 * ms)
		writer := a.startCallers(1, a.acquireAndHold(fairLock, 0))
		time.Sleep(200 * ms)
		late := a.startCallers(1, b.acquireAndHold(blockingRLock, 50*ms, redlock.Fair()))
		time.Sleep(200 * ms)
		a.unlock(lock)
		read, written := latestTime(readers()), writer()[0]
		a.assertTrue(written.Before(late()[0]), "the later reader came before the writer")
		a.assertTrue(opt == nil || read.Before(written), "the writer came before earlier readers")
	})
}
