package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// forEachNodeSplit runs f on fleets of 1 to 5 nodes, once for every assignment of the nodes to the given number of
// subsets.
func forEachNodeSplit(t *testing.T, groups int, f func(c *client, subsets [][]int)) {
	for n, variants := 1, groups; n <= 5; n, variants = n+1, variants*groups {
		for code := range variants {
			subsets := slices.Repeat([][]int{{}}, groups) // The subsets must not be nil, which helpers treat as all nodes.
			for i, rest := 0, code; i < n; i, rest = i+1, rest/groups {
				subsets[rest%groups] = append(subsets[rest%groups], i)
			}
			modelNodes(n, withoutObserver).subtest(t, fmt.Sprint(subsets), func(c *client) { f(c, subsets) })
		}
	}
}

// forEachLatencyOrder runs f on fleets of 1 to 5 nodes, once for every permutation of the round-trip times 3, 6, 9, …
// ms.
func forEachLatencyOrder(t *testing.T, f func(c *client, slowest int)) {
	for orders := [][]int{{0}}; len(orders[0]) <= 5; {
		var longer [][]int
		for _, order := range orders {
			modelNodes(len(order), withoutObserver).subtest(t, fmt.Sprint(order), func(c *client) {
				for rank, i := range order {
					c.setLinks(latency(time.Duration(rank+1)*ms, time.Duration(rank+1)*2*ms), i)
				}
				f(c, order[len(order)-1])
			})
			for at := range len(order) + 1 {
				longer = append(longer, slices.Insert(slices.Clone(order), at, len(order)))
			}
		}
		orders = longer
	}
}

// R4: a call returns with the answer that decides it, in whatever order the nodes are asked. The nodes have round-trip
// times of 3, 6, 9, … ms, so the k-th reply arrives after 3k ms.
func TestDecidedByTheMajority(t *testing.T) {
	forEachLatencyOrder(t, func(c *client, slowest int) {
		n := len(c.links)
		need := c.majority()
		lock := c.mustAcquire(tryLock)
		c.assertElapsed(time.Duration(3*need) * ms)
		c.assertValidUntil(lock, defaultValidity)
		time.Sleep(20 * ms)
		c.assertEqual("nodes that have granted in the end", len(c.nodesWithValue(lock.Value())), n)
		if need < n {
			c.setLinks(dropRequests, slowest)
		}
		c.resetStopwatch()
		c.unlock(lock)
		c.assertElapsed(time.Duration(3*need) * ms)
		c.plantForeignLock(time.Minute)
		c.sleepUntil(20 * ms)
		c.resetStopwatch()
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
		c.assertElapsed(time.Duration(3*(n-need+1)) * ms)
		c.healAndAssertClean()
	})
}

// Each node is free, held by a foreign client, or unresponsive. Half of an even number of nodes is not a quorum.
// Foreign keys keep their values and TTLs.
func TestTryLockWithEveryMixOfNodeStates(t *testing.T) {
	forEachNodeSplit(t, 3, func(c *client, subsets [][]int) {
		n := len(c.links)
		free := subsets[0]
		held := subsets[1]
		unresponsive := subsets[2]
		c.plantForeignLock(time.Minute, held...)
		c.setLinks(dropRequests, unresponsive...)
		lock, err := tryLock(c, background)
		if len(unresponsive) == 0 {
			c.assertElapsedBetween(0, time.Duration(2*n)*ms)
		}
		switch {
		case len(free) >= c.majority():
			time.Sleep(100 * ms) // Wait for late grants.
			c.assertEqual("nodes", c.nodesWithValue(c.mustLock(lock, err).Value()), free)
			c.unlock(lock)
		case len(held) > n-c.majority():
			c.assertErrorIs(err, redlock.ErrHeld)
		case len(held) == 0:
			c.assertErrorIs(err, redlock.ErrNoQuorum)
		default:
			c.assertTrue(err != nil, "won")
		}
		c.healAndAssertClean()
		c.assertEqual("nodes with the foreign value", c.nodesWithValue(foreignValue), held)
		for _, i := range held {
			c.assertEqual("its expiry", c.keyExpiry(i), time.Minute)
		}
	})
}

// Calls do not wait for a failed minority. A failed majority costs at most a node timeout, and the error names failed
// nodes only. The nodes in subsets[0] are healthy, and those in subsets[1] fail.
func TestTryLockWithEverySubsetDown(t *testing.T) {
	for name, down := range map[string]struct {
		fault       linkFault
		least, most time.Duration
	}{
		"refuses connections": {refuseConnections, 0, 0},
		"drops requests":      {dropRequests, nodeTimeout, nodeTimeout},
		"reply lost":          {dropOp(protocol.OpAcquire, lostReply), nodeTimeout, nodeTimeout},
		"faulty":              {temporaryError(errors.New("LOADING")), 0, 10 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			forEachNodeSplit(t, 2, func(c *client, subsets [][]int) {
				defer c.healAndAssertClean()
				c.setLinks(down.fault, subsets[1]...)
				lock, err := tryLock(c, background)
				if slowest := time.Duration(2*len(c.links)) * ms; len(subsets[0]) >= c.majority() {
					c.assertElapsedBetween(0, slowest)
					c.resetStopwatch()
					c.unlock(c.mustLock(lock, err))
					c.assertElapsedBetween(0, slowest)
					return
				}
				c.assertErrorIs(err, redlock.ErrNoQuorum)
				c.assertElapsedBetween(down.least, down.most)
				named := nodesInError(err)
				wrong := slices.ContainsFunc(named, func(i int) bool { return slices.Contains(subsets[0], i) })
				c.assertTrue(len(named) > len(c.links)-c.majority() && !wrong, "names %v", named)
			})
		})
	}
}

// WithKeyPrefix is put before every name. Without it the name is the key (R2).
func TestKeyPrefix(t *testing.T) {
	modelNodes(3, redlock.WithKeyPrefix("lock:")).run(t, func(c *client) {
		plain := c.newClient()
		c.assertEqual("Name", c.mustTryLockAndSleep().Name(), "x")
		c.assertEqual("nodes", len(c.nodesWithValue(plain.mustTryLockAndSleep().Value())), 3)
		c.assertErrorIs(errOf(plain.TryLock(background, "lock:x")), redlock.ErrHeld)
	})
}

// R1: no value is used twice, not even in the rounds of one Lock. A value has the Locker's ID and at least 27 base64
// characters (160 bits).
func TestEachAttemptHasItsOwnValue(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.plantForeignLock(sec, node0, node1)
		c.mustAcquire(blockingLock)
		values := map[string]bool{}
		for _, s := range c.sentRequests(protocol.OpAcquire, node0) {
			c.assertTrue(!values[s.Value] && len(s.Value) >= protocol.LockerIDLength+27,
				"value %q is used again, or has less than 160 bits", s.Value)
			values[s.Value] = true
		}
		c.assertTrue(len(values) >= 5, "only %d attempts", len(values))
	})
}

// errors.As and errors.Is find the error of a node. A message has the "redlock:" prefix only once.
func TestNodeErrors(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.setLinks(refuseConnections, node1)
		c.setLinks(temporaryError(context.DeadlineExceeded), node2) // A well-behaved node never returns this error.
		err := c.acquireErr(tryLock)
		c.assertErrorIs(err, redlock.ErrNoQuorum, errDown, context.DeadlineExceeded)
		c.assertEqual("text", err, `redlock: no quorum (lock "x"): 2 of 3 nodes did not vote (quorum is 2); `+
			"node node2:6379: connection refused; "+
			"node node3:6379: context deadline exceeded")
		first, _ := errors.AsType[*redlock.NodeError](err)
		c.assertEqual("errors.As", first, "redlock: node node2:6379: connection refused")
		c.assertEqual("text", &redlock.NodeError{"a:1", redlock.ErrDuplicateNode},
			"redlock: node a:1: two of the nodes are the same server")
	})
}

// A cancel at any millisecond of a round leaves no key, no renewal, and no request that could still set one.
func TestCancelAtEveryMillisecond(t *testing.T) {
	for name, inject := range map[string]func(c *client){
		"in order":   func(*client) {},
		"overtaking": func(c *client) { c.setLinks(deliverReleaseFirst, node1, node2, node3, node4) },
		"no replies": func(c *client) { c.setLinks(dropOp(protocol.OpAcquire, lostReply), node0, node2, node4) },
		"overdue":    func(c *client) { c.setLinks(deliverAfterTimeout, node2, node3, node4) },
		"two hung, one slow": func(c *client) {
			c.setLinks(dropRequests, node0, node1)
			c.setLinks(latency(12*ms, 15*ms), node2)
		},
	} {
		for _, at := range timeSteps(45, ms) {
			t.Run(fmt.Sprint(name, " ", at), func(t *testing.T) {
				forEachCase(t, modelNodes(5, withoutObserver), lockAndTryLock, func(c *client, acquire acquireFunc) {
					inject(c)
					ctx := ctxCanceledAfter(at)
					if lock, err := acquire(c, ctx); err == nil {
						c.unlock(lock)
					} else if ctx.Err() != nil {
						c.assertElapsed(at)
						c.assertTrue(errors.Is(err, context.Canceled) && errors.Is(err, errCustom), "error %v", err)
					}
					c.healAndAssertClean()
					c.assertNoRequestsFor(defaultTTL)
				})
			})
		}
	}
}

// Calls that really run at the same time leave nothing. This is for -race.
func TestConcurrentLockMethods(t *testing.T) {
	for n := range 300 {
		modelNodes(3, withoutObserver).run(t, func(c *client) {
			c.setLinks(latency(0, 0))
			c.setLinks(refuseConnections, node2) // The extension will have to repair this node.
			lock := c.mustAcquire(tryLock)
			c.setLinks(healthy)
			c.models[0].advanceTokenCounter(time.Duration(n%2) * ms)
			calls := []func(){
				func() { _ = lock.Extend(background) },
				func() { _ = lock.Downgrade(background) },
				func() { _, _, _ = lock.Token(), lock.Reason(), lock.Until() },
				func() { _ = lock.Unlock(background) },
				func() { _ = c.Close() },
			}
			var wg sync.WaitGroup
			for i := range calls {
				wg.Go(calls[(i+n)%len(calls)])
			}
			wg.Wait()
			c.healAndAssertClean()
		})
	}
}

// One node's token counter is ahead, so the acquisition needs a second round trip to write its fencing token back. A
// deadline or Close during either round trip ends the call immediately and leaves no key.
func TestWriteBackCancelled(t *testing.T) {
	for _, at := range timeSteps(16, ms/2) {
		for _, end := range []error{context.DeadlineExceeded, redlock.ErrClosed} {
			forEachCase(t, modelNodes(3), lockAndTryLock, func(c *client, acquire acquireFunc) {
				c.models[0].advanceTokenCounter(time.Hour)
				ctx := background
				if end == context.DeadlineExceeded {
					ctx = c.ctxWithTimeout(at)
				} else {
					runAfter(at, func() { _ = c.Close() })
				}
				c.assertErrorIs(errOf(acquire(c, ctx)), end)
				c.assertElapsed(at)
				c.healAndAssertClean()
			})
		}
	}
}
