package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Admission limits the concurrent acquire rounds of a Locker, initially to 256. Calls that wait for admission send no
// requests and lose no validity (R7).
func TestAdmissionIsFirstInFirstOut(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	modelNodes(3, withoutObserver).run(t, func(c *client) {
		c.setLinks(latency(20*ms, 20*ms))
		waitForCallers := c.startCallers(3000, func(name string) error {
			lock, err := c.Lock(background, name)
			if err != nil {
				return err
			}
			c.keep(lock)
			if left := time.Until(lock.Until()); left < defaultValidity-100*ms {
				return fmt.Errorf("valid for %v", left)
			}
			return nil
		})
		c.assertEqual("rounds before the first answer", len(c.roundTimes()), 256)
		ends := waitForCallers()
		for i, end := range ends[1:] {
			// Links keep requests 1 ns apart.
			c.assertTrue(ends[i].Sub(end) < ms, "call %d was served %v after the next", i, ends[i].Sub(end))
		}
		c.assertEqual("rounds", len(c.roundTimes()), 3000)
		c.assertEqual("round trips, with 512 at a time after the first", int(c.elapsed()/(40*ms)), 7)
	})
}

// While thousands of calls wait for admission, Extend and Unlock are not delayed, non-blocking acquisitions take at
// most one extra round trip, and blocking calls keep their deadlines.
func TestAdmissionBacklogDoesNotDelayOtherCalls(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	modelNodes(3, withoutObserver).run(t, func(c *client) {
		const trip = 100 * ms
		held := c.mustLock(c.Lock(background, "held"))
		value := c.mustDetach(c.mustTryLockAndSleep())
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
		assertReturnedWithin(30*ms, errOf(multilock.New(c.Locker, "late", "too").Lock(background, redlock.Wait(30*ms))),
			redlock.ErrNoQuorum)
		assertReturnedWithin(30*ms, errOf(c.Lock(c.ctxWithTimeout(30*ms), "late")), context.DeadlineExceeded)
		c.assertEqual("requests of calls that gave up", len(c.requestsMatching(func(s sentRequest) bool {
			return s.Key == "late"
		})), 0)
		c.assertTrue(len(c.roundTimes()) < 5500, "the backlog drained too early")
		go holders.ReleaseOnClose(c.Locker)
		err := c.Close()
		waitForCallers()
		assertReturnedWithin(2*nodeTimeout, err)
	})
}

// The node serves requests sequentially, and fewer per node timeout than the initial admission limit. The limit must
// shrink so that a new TryLock still returns promptly.
func TestAdmissionLimitAdaptsToSlowNodes(t *testing.T) {
	modelNodes(1, withoutObserver).run(t, func(c *client) {
		var mu sync.Mutex
		var free time.Time
		c.setLinks(func(state *linkState) {
			state.timeout = time.Hour // Requests do not time out while the node keeps replying.
			state.delayFor = func(protocol.Request) (requestDelay, replyDelay time.Duration) {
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
			return c.broadcastCount(protocol.OpAcquire) + c.broadcastCount(protocol.OpAcquireAll) + c.broadcastCount(protocol.OpSlots)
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
	// A Fair call makes its own round, so its error can name the failed nodes.
	modelNodes(3, retryEvery(time.Minute)).subtest(t, "Fair", func(c *client) {
		c.setLinks(refuseConnections, node1, node2)
		ctx := c.ctxWithTimeout(70 * sec)
		defer c.startCallers(100, func(name string) error {
			return expectError(context.DeadlineExceeded, errOf(c.Lock(ctx, name)))
		})()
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

// A round trip takes almost a node timeout. A request may also wait for the previous batch and for its script to be
// loaded, which must not mark the node as down (R7).
func TestDistantNodesAreNotMarkedDown(t *testing.T) {
	embeddedNodes(3).run(t, func(f *client) {
		c := f.newDirectClient()
		c.setServerLatency(110 * ms)
		for _, n := range []int{1, 2, 10, 600} {
			c.startCallers(n, func(name string) error {
				lock, err := c.TryLock(background, name)
				if err != nil {
					return err
				}
				c.keep(lock)
				time.Sleep(20 * ms)
				return lock.Unlock(background)
			})()
		}
		c.assertEqual("NodeDown events", c.events(redlock.NodeDown), "[]")
	})
}

// TryLock does not queue behind thousands of waiters that were just woken.
func TestTryLockIsNotDelayedByWokenWaiters(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	embeddedNodes(1, withoutObserver).run(t, func(c *client) {
		holder := c.newClient(withoutObserver)
		c.startCallers(2000, holder.lockAndKeep)()
		defer c.startCallers(2000, c.lockAndUnlock())()
		time.Sleep(500 * ms)
		c.setLinks(latency(0, 100*ms))
		go holders.ReleaseOnClose(holder.Locker)
		c.assertNoError(holder.Close())
		c.resetStopwatch()
		c.mustAcquire(tryLock)
		c.assertElapsedBetween(0, 250*ms)
	})
}

// ForceUnlock also waits for a slow node. A call whose context expires before that node replies deletes nothing. The
// locks are named "crowd/0" to "crowd/999", and only the last must remain, on all three nodes.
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

// serialNode takes a millisecond for each request, one after the other. So it can renew 3,300 locks at the default TTL,
// if each renewal is a request of its own.
type serialNode struct {
	fakenode.Sender
	mu        sync.Mutex
	busyUntil time.Time
}

func (n *serialNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delay := max(time.Until(n.busyUntil), 0) + ms
	n.busyUntil = time.Now().Add(delay)
	time.AfterFunc(delay, func() { n.Sender.Send(req, done) })
}

// shardedNode stands for a cluster or a proxy, on which renewals cannot be combined.
type shardedNode struct{ nodeapi.Node }

func (shardedNode) HasOneServer() bool { return false }

// newSerialClient returns a client whose nodes are serial and sharded. It has no links.
func (f *fleet) newSerialClient(opts ...redlock.Option) *client {
	var clients []node.Client
	for _, m := range f.models {
		clients = append(clients, fakenode.Client(func(options nodeapi.Options) nodeapi.Node {
			return shardedNode{fakenode.New(&serialNode{Sender: m}, options)}
		}))
	}
	return (&client{fleet: f}).mustOpen(redlock.NewClients(clients, opts...))
}

// newOverloadedClient returns a client on slow nodes, after 1,000 goroutines have kept acquiring locks for the given
// time.
func (c *client) newOverloadedClient(during time.Duration, opts ...redlock.Option) *client {
	slow := c.newSerialClient(opts...)
	ctx := c.ctxWithTimeout(during)
	var names atomic.Int64
	var callers sync.WaitGroup
	for range 1000 {
		callers.Go(func() {
			for {
				lock, err := slow.Lock(ctx, fmt.Sprint("name", names.Add(1)))
				if err != nil {
					c.assertErrorIs(err, context.DeadlineExceeded, redlock.ErrNoQuorum, redlock.ErrOverloaded)
					return
				}
				c.keep(lock)
			}
		})
	}
	callers.Wait()
	return slow
}

func (f *fleet) requireNoLockLost() {
	f.Helper()
	for _, lock := range f.acquired {
		if lock.Err() != nil {
			f.Fatalf("of %d locks, %s is lost: %v", len(f.acquired), lock.Name(), lock.Reason())
		}
	}
}

// The node serves one request per millisecond, enough to renew 3,300 locks. newOverloadedClient returns after 1,000
// goroutines have acquired and kept locks for the given time.
func TestOverload(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	modelNodes(1).subtest(t, "held locks survive, and new ones wait or are refused with the reason", func(f *client) {
		var log strings.Builder
		c := f.newOverloadedClient(60*sec, f.withEventRecorder([]redlock.Option{
			redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))),
		})...)
		c.requireNoLockLost()
		c.assertTrue(len(c.acquired) > 3300, "only %d locks were granted", len(c.acquired))

		c.resetStopwatch()
		for _, acquire := range []acquireFunc{tryLock, tryRLock, tryAcquirePermit(3), blockingLock.with(redlock.Wait(0))} {
			err := c.acquireErr(acquire)
			c.assertErrorIs(err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
			c.assertErrorContains(err, "overdue renewals", "longer TTL")
		}
		c.assertElapsed(0)
		c.assertErrorIs(c.acquireErr(blockingLock, redlock.Wait(sec)), redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.assertElapsed(sec)

		c.assertErrorIs(c.acquireErr(blockingLock, redlock.Wait(sec), redlock.FailOnNoQuorum()),
			redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.assertElapsed(2 * sec)

		waiter := c.startAcquire(blockingLock)
		time.Sleep(2 * sec)
		waiter.requireWaiting()
		lastWait := f.lastEvent(redlock.WaitStarted)
		c.assertEqual("the name of the last call that began to wait", lastWait.Name, "x")
		c.assertErrorIs(lastWait.Err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.assertErrorIs(f.lastEvent(redlock.OverloadStarted, redlock.OverloadEnded).Err, redlock.ErrOverloaded)
		for _, lock := range c.acquired[1000:] {
			go lock.Unlock(background)
			time.Sleep(2 * ms)
		}
		c.unlock(waiter.waitForLock())
		c.assertNoError(c.acquireErr(tryLock))
		c.acquired = c.acquired[:1000]
		c.requireNoLockLost()
		c.assertEqual("the last event", f.lastEvent(redlock.OverloadStarted, redlock.OverloadEnded).Kind, redlock.OverloadEnded)

		go holders.ReleaseOnClose(c.Locker)
		c.assertNoError(c.Close())
		for _, line := range []string{`WARN msg="redlock: overload started" error=`, `INFO msg="redlock: overload ended"`} {
			c.assertTrue(strings.Contains(log.String(), line), "the log lacks %s", line)
		}
	})
	modelNodes(1).subtest(t, "a short lock survives among renewals that each need a request", func(f *client) {
		c := f.newSerialClient()
		c.mustLock(c.TryLock(background, "short", redlock.TTL(600*ms)))
		for i := 0; ; i++ {
			lock, err := c.TryLock(background, fmt.Sprint("name", i), redlock.TTL(defaultTTL-time.Duration(i*37%1000)*ms))
			if err != nil {
				c.assertErrorIs(err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
				break
			}
			c.keep(lock)
		}
		time.Sleep(15 * sec)
		c.requireNoLockLost()
	})
	modelNodes(1).subtest(t, "Close ends a call that waits", func(f *client) {
		c := f.newOverloadedClient(20 * sec)
		waiter := c.enqueueWaiter(blockingLock)
		go holders.ReleaseOnClose(c.Locker)
		c.assertNoError(c.Close())
		c.assertErrorIs(waiter.waitForResult(), redlock.ErrClosed)
	})
}
