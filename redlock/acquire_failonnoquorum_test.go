package redlock_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// failingFast adds FailOnNoQuorum to a call, and a Wait that ends the call if that option does not.
func failingFast(acquire acquireFunc) acquireFunc {
	return acquire.with(redlock.FailOnNoQuorum(), redlock.Wait(time.Minute))
}

// multiLockDo acquires a multi-lock and unlocks it immediately.
func multiLockDo(newSet func(*client) *multilock.Set) acquireFunc {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return nil, newSet(c).Do(ctx, func(context.Context, *multilock.Lock) error { return nil }, opts...)
	}
}

var (
	doWithTwoLocks   = multiLockDo(func(c *client) *multilock.Set { return multilock.New(c.Locker, "x", "y") })
	doWithTwoPermits = multiLockDo(func(c *client) *multilock.Set { return multilock.Permits(c.Semaphore("x", 2), 2) })
)

// blockedCall pairs a blocking call with a call that acquires a conflicting lock.
type blockedCall struct{ blocked, blocker acquireFunc }

var blockedCalls = map[string]blockedCall{
	"Lock":                  {blockingLock, tryLock},
	"Fair":                  {fairLock, tryLock},
	"RLock":                 {blockingRLock, tryLock},
	"permit":                {acquirePermit(1), tryAcquirePermit(1)},
	"multi-lock":            {doWithTwoLocks, tryLock},
	"multi-lock of permits": {doWithTwoPermits, tryAcquirePermit(2)},
}

// When a majority fails, both new and queued calls return ErrNoQuorum. An outage's tryTime is the extra time that a
// call may spend waiting for unresponsive nodes.
func TestFailOnNoQuorumEndsEveryCallInEveryOutage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	outages := map[string]struct {
		begin   func(*redlocktest.Node)
		tryTime time.Duration
		opts    []redlock.Option
	}{
		"killed":                    {(*redlocktest.Node).Kill, 0, nil},
		"unresponsive":              {(*redlocktest.Node).Pause, 3 * sec, nil},
		"quarantine":                {func(n *redlocktest.Node) { _ = n.RestartEmpty() }, 0, nil},
		"killed, best effort":       {(*redlocktest.Node).Kill, 0, []redlock.Option{redlock.WithBestEffort()}},
		"unresponsive, best effort": {(*redlocktest.Node).Pause, 3 * sec, []redlock.Option{redlock.WithBestEffort()}},
	}
	for name, outage := range outages {
		for _, n := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", n), func(t *testing.T) {
				forEachCase(t, embeddedNodes(n), blockedCalls, func(c *client, call blockedCall) {
					acquire := failingFast(call.blocked)
					holder := c.newDirectClient(outage.opts...)
					newcomer := c.newDirectClient(outage.opts...)
					holder.mustAcquire(call.blocker, redlock.Lease(time.Hour))
					queued := []*waiter{holder.enqueueWaiter(acquire), c.newDirectClient(outage.opts...).enqueueWaiter(acquire)}
					for _, server := range c.embedded.Nodes()[:c.majority()] {
						outage.begin(server)
					}
					c.resetStopwatch()
					c.assertErrorIs(newcomer.acquireErr(acquire), redlock.ErrNoQuorum)
					c.assertElapsedBetween(0, outage.tryTime+2*nodeTimeout)
					for _, w := range queued {
						c.assertErrorIs(w.waitForResult(), redlock.ErrNoQuorum)
					}
					c.assertElapsedBetween(0, outage.tryTime+heartbeatInterval+nodeTimeout)
				})
			})
		}
	}
}

func TestFailOnNoQuorumEndsOnlyItsOwnCallAndLeavesNothing(t *testing.T) {
	forEachCase(t, embeddedNodes(3), blockedCalls, func(c *client, call blockedCall) {
		held := c.newClient().mustAcquire(call.blocker)
		patient := c.enqueueWaiter(call.blocked)
		w := c.enqueueWaiter(failingFast(call.blocked))
		time.Sleep(6 * sec) // A multi-lock has yielded its queue positions by now.
		w.requireWaiting()

		c.setLinks(refuseConnections, node0, node1)
		c.resetStopwatch()
		c.assertErrorIs(w.waitForResult(), redlock.ErrNoQuorum)
		c.assertErrorContains(w.waitForResult(), "2 of 3 nodes", "connection refused")
		c.assertElapsedBetween(0, heartbeatInterval+50*ms)
		patient.requireWaiting()

		c.setLinks(healthy)
		c.unlock(held)
		c.assertNoError(patient.waitForResult())
		_ = patient.lock.Unlock(background) // A multi-lock is unlocked already.
		time.Sleep(4 * heartbeatInterval)   // The nodes that were out of reach drop the queue entry by themselves.
		c.healAndAssertClean()
	})
}

func TestFailOnNoQuorumKeepsWaitingForAHeldLock(t *testing.T) {
	faults := map[string]func(*client){
		"a dead minority":          func(c *client) { c.setLinks(refuseConnections, node0) },
		"an unresponsive minority": func(c *client) { c.setLinks(dropRequests, node0) },
		"lost messages":            func(c *client) { c.setLinks(dropMessages) },
		"lost polls":               func(c *client) { c.setLinks(dropOp(protocol.OpPoll, lostReply)) },
	}
	forEachCase(t, embeddedNodes(3), faults, func(c *client, begin func(*client)) {
		held := c.newClient().mustTryLockAndSleep()
		w := c.enqueueWaiter(failingFast(blockingLock))
		begin(c)
		time.Sleep(3 * sec)
		w.requireWaiting()
		c.unlock(w.mustAcquireAfterUnlock(held))
	})
}

func TestFailOnNoQuorum(t *testing.T) {
	modelNodes(3).subtest(t, "it excludes WaitForNodes", func(c *client) {
		err := c.acquireErr(tryLock, redlock.FailOnNoQuorum(), redlock.WaitForNodes(sec))
		c.assertErrorIs(err, redlock.ErrConfig)
		c.assertErrorContains(err, "WaitForNodes and FailOnNoQuorum")
	})
	modelNodes(3).subtest(t, "a tie is no outage", func(c *client) {
		c.servers[0].put("x", "one client", sec)
		c.servers[1].put("x", "another", sec)
		c.unlockAndAssertClean(c.mustAcquire(failingFast(blockingLock)))
	})
	modelNodes(3, retryEvery(time.Hour)).subtest(t, "neither a long backoff nor other retries delay it", func(c *client) {
		c.plantForeignLock(time.Hour)
		w := c.enqueueWaiter(failingFast(blockingLock))
		for i := range 10 {
			name := fmt.Sprint("name", i)
			for _, server := range c.servers {
				server.put(name, foreignValue, 200*ms)
			}
			c.startAcquire(acquireNamed(name, (*redlock.Locker).Lock))
		}
		time.Sleep(100 * ms)
		c.setLinks(refuseConnections)
		c.assertErrorIs(w.waitForResult(), redlock.ErrNoQuorum)
		c.assertElapsedBetween(0, heartbeatInterval+50*ms)
	})
	embeddedNodes(3).subtest(t, "a multi-lock lets the nodes catch up, as TryLock does", func(c *client) {
		for _, server := range c.embedded.Nodes() {
			c.assertNoError(server.RestartEmpty())
		}
		c.assertErrorIs(c.acquireErr(failingFast(doWithTwoLocks)), redlock.ErrNoQuorum, node.ErrQuarantine)
		time.Sleep(2 * defaultTTL)
		c.assertNoError(c.acquireErr(failingFast(doWithTwoLocks)))
	})
}

func TestFailOnNoQuorumEndsAMultiLockIfOneOfItsLockersIsDown(t *testing.T) {
	forEachValue(t, modelNodes(3), []int{0, 1}, func(c *client, down int) {
		lockers := []*client{c, c.newClient()}
		joined := multilock.Join(multilock.On(lockers[0].Locker, "x"), multilock.On(lockers[1].Locker, "y"))
		lockers[down].setLinks(refuseConnections)
		c.assertErrorIs(errOf(joined.Lock(background, redlock.FailOnNoQuorum(), redlock.Wait(time.Minute))), redlock.ErrNoQuorum)
		c.assertElapsedBetween(0, 50*ms)
		c.healAndAssertClean()
	})
}
