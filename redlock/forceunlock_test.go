package redlock_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// The deletion requests of a ForceUnlock time out, and arrive after another caller has acquired the lock.
func TestLateForceUnlockSparesLaterHolders(t *testing.T) {
	type row struct {
		acquire acquireFunc
		// stays is true if the earlier holder is still there when the request arrives.
		stays bool
	}
	forEachCase(t, embeddedNodes(3), map[string]row{
		"writer":                           {acquire: tryLock},
		"reader":                           {acquire: tryRLock},
		"reader alongside the earlier one": {acquire: tryRLock, stays: true},
	}, func(c *client, row row) {
		earlier := c.mustAcquire(row.acquire)
		operator := c.newClient()
		operator.setLinks(dropOp(protocol.OpForce, lostRequest))
		c.assertErrorIs(operator.ForceUnlock(background, "x"), redlock.ErrNoQuorum)
		if !row.stays {
			c.unlock(earlier)
		}
		later := c.mustAcquire(row.acquire)
		for _, n := range operator.links {
			n.backend.Send(*operator.sentRequests(protocol.OpForce)[0].Request, func(protocol.Reply) {})
		}
		time.Sleep(100 * ms)
		c.assertNoError(later.Extend(background))
		if row.stays {
			c.assertErrorIs(earlier.Unlock(background), redlock.ErrLost)
		}
		c.unlockAndAssertClean(later)
	})
}

func TestForceUnlockEndsMoreReadersThanInspectLists(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		for range 101 {
			c.mustAcquire(tryRLock)
		}
		c.assertNoError(c.ForceUnlock(background, "x"))
		c.assertNoOwnKeys()
	})
}

// ForceUnlock first reads the holders and then deletes them by value. Slow replies let the lock change hands between
// these steps.
func TestForceUnlockSparesAHolderThatArrivesBeforeTheDeletion(t *testing.T) {
	type holders struct{ first, next acquireFunc }
	forEachCase(t, embeddedNodes(3), map[string]holders{
		"writer, then writer":                    {tryLock, tryLock},
		"writer, then reader of the same Locker": {tryLock, tryRLock},
		"reader, then reader":                    {tryRLock, tryRLock},
		"reader, then writer":                    {tryRLock, tryLock},
	}, func(c *client, row holders) {
		first := c.mustAcquire(row.first)
		operator := c.newClient()
		operator.setLinks(latency(ms, 150*ms))
		awaitForceUnlock := startForceUnlock(operator)
		time.Sleep(80 * ms)
		c.unlock(first)
		next := c.mustAcquire(row.next)

		c.assertNoError(awaitForceUnlock())
		c.assertNoError(next.Extend(background))
		c.unlockAndAssertClean(next)
	})
}

// ForceUnlock first reads the holders and then deletes them by value. Between the operator's two steps, another
// ForceUnlock finishes and a new holder acquires the lock.
func TestOverlappingForceUnlocksSpareTheNextHolder(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.mustTryLockAndSleep()
		operator := c.newClient()
		operator.setLinks(latency(ms, 100*ms))
		awaitForceUnlock := startForceUnlock(operator)
		time.Sleep(10 * ms)
		c.assertNoError(c.ForceUnlock(background, "x"))
		next := c.mustAcquire(tryLock)

		c.assertNoError(awaitForceUnlock())
		c.assertNoError(next.Extend(background))
	})
}

// ForceUnlock first reads the holders and then deletes them by value. The read reaches node2 only after the lock has
// changed hands, and the new value must be spared.
func TestForceUnlockSparesTheNextHolderThatASlowNodeReports(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		first := c.mustTryLockAndSleep()
		operator := c.newClient()
		operator.setLinks(latency(100*ms, ms), node2)
		awaitForceUnlock := startForceUnlock(operator)
		time.Sleep(10 * ms)
		c.unlock(first)
		next := c.mustAcquire(tryLock)

		c.assertNoError(awaitForceUnlock())
		c.assertEqual("nodes with the next holder", c.nodesWithValue(next.Value()), "[0 1 2]")
	})
}

// One node is down, and the holder replaces its value between the reads of the other two. Neither value is then seen on
// a majority, but both belong to the same holder, which must not be mistaken for the next one.
func TestForceUnlockDeletesAHolderThatReplacesItsValueDuringTheRead(t *testing.T) {
	type replaceFunc func(*redlock.Lock, context.Context) error
	forEachCase(t, modelNodes(3), map[string]replaceFunc{
		"Downgrade":           (*redlock.Lock).Downgrade,
		"MinHold placeholder": (*redlock.Lock).Unlock,
	}, func(c *client, replaceValue replaceFunc) {
		lock := c.mustTryLockAndSleep(redlock.MinHold(5 * sec))
		operator := c.newClient()
		operator.setLinks(refuseConnections, node0)
		operator.setLinks(latency(100*ms, ms), node2)
		awaitForceUnlock := startForceUnlock(operator)
		time.Sleep(10 * ms)
		c.assertNoError(replaceValue(lock, background))

		c.assertNoError(awaitForceUnlock())
		operator.mustAcquire(tryLock)
	})
}

func TestForceUnlockSparesTheNextHolderAfterItsDowngrade(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		first := c.mustTryLockAndSleep()
		operator := c.newClient()
		operator.setLinks(latency(100*ms, 50*ms), node2)
		awaitForceUnlock := startForceUnlock(operator)
		time.Sleep(10 * ms)
		c.unlock(first)
		next := c.mustAcquire(tryLock)
		time.Sleep(100 * ms)
		c.assertNoError(next.Downgrade(background))

		c.assertNoError(awaitForceUnlock())
		c.assertNoError(next.Extend(background))
	})
}

func TestForceUnlockSparesAnAcquireThatIsInFlight(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		operator := c.newClient()
		operator.setLinks(latency(5*ms, 5*ms))
		c.setLinks(latency(20*ms, 20*ms), node1, node2)
		awaitForceUnlock := startForceUnlock(operator)
		next := c.mustAcquire(tryLock)

		c.assertNoError(awaitForceUnlock())
		c.assertEqual("nodes with the next holder", c.nodesWithValue(next.Value()), "[0 1 2]")
	})
}

// ForceUnlock first reads the holders and then deletes them by value. The holder unlocks between these steps and leaves
// a MinHold placeholder, which must be deleted too.
func TestForceUnlockDeletesAMinHoldThatBeginsMeanwhile(t *testing.T) {
	forEachValue(t, modelNodes(3), []bool{false, true}, func(c *client, downgradesFirst bool) {
		holder := c.mustTryLockAndSleep(redlock.MinHold(time.Hour))
		operator := c.newClient()
		operator.setLinks(latency(ms, 100*ms))
		awaitForceUnlock := startForceUnlock(operator)
		time.Sleep(10 * ms)
		if downgradesFirst {
			c.assertNoError(holder.Downgrade(background))
		}
		c.unlock(holder)

		c.assertNoError(awaitForceUnlock())
		c.unlockAndAssertClean(c.mustAcquire(tryLock))
	})
}

// The holder has "x" on node0 and node1, and node2 has an earlier holder's value. ForceUnlock must delete both values.
func TestForceUnlockDeletesALeftoverKeyOnAMinority(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.servers[node2].put("x", lockShapedValue, time.Hour)
		c.mustTryLockAndSleep()
		c.assertNoError(c.ForceUnlock(background, "x"))
		c.assertNoOwnKeys()
	})
}

func TestForceUnlockDeletesAHolderThatDowngradesMeanwhile(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		holder := c.mustTryLockAndSleep(redlock.Meta("web-1"))
		operator := c.newClient()
		operator.setLinks(latency(ms, 100*ms))
		awaitForceUnlock := startForceUnlock(operator)
		time.Sleep(10 * ms)
		c.assertNoError(holder.Downgrade(background))
		laterReader := c.mustAcquire(tryRLock)

		c.assertNoError(awaitForceUnlock())
		c.assertErrorIs(holder.Extend(background), redlock.ErrLost)
		c.assertNoError(laterReader.Extend(background))
	})
}

// A deletion wakes waiters, which may then acquire any slot. So no slot may be read after the first deletion.
func TestSemaphoreForceUnlockReadsAllSlotsBeforeItDeletesAny(t *testing.T) {
	const permits = 250
	modelNodes(1).run(t, func(c *client) {
		for range permits {
			c.mustAcquire(tryAcquirePermit(permits))
		}
		c.assertNoError(c.Semaphore("x", permits).ForceUnlock(background))
		lastRead := slices.Max(c.sendTimes(c.sentRequests(protocol.OpInspect)))
		firstDeletion := slices.Min(c.sendTimes(c.sentRequests(protocol.OpForce)))
		c.assertTrue(lastRead < firstDeletion, "a slot was read at %v, after a deletion at %v", lastRead, firstDeletion)
		c.assertEqual("deletions", c.requestCount(protocol.OpForce), permits)
	})
}

// startForceUnlock starts a ForceUnlock of "x", and returns a function that waits for its result.
func startForceUnlock(operator *client) func() error {
	return startCall(func(ctx context.Context) error { return operator.ForceUnlock(ctx, "x") })
}
