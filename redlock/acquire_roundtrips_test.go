package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// roundTripOfThree is the time of a round trip to a majority of three nodes.
const roundTripOfThree = 4 * ms

// unlockFunc releases whatever a call has acquired.
type unlockFunc = func(context.Context) error

// unlockOf turns the results of an acquisition into the function that releases it.
func unlockOf[L interface{ Unlock(context.Context) error }](lock L, err error) (unlockFunc, error) {
	return lock.Unlock, err
}

// warmUp makes the Locker connect and load its scripts, which takes several round trips. It then resets the stopwatch.
func (c *client) warmUp() {
	c.unlock(c.mustLock(c.TryLock(background, "other")))
	c.assertNoError(multilock.New(c.Locker, "other", "another").TryDo(background, func(context.Context, *multilock.Lock) error { return nil }))
	time.Sleep(100 * ms)
	c.resetStopwatch()
}

// requestsAfterWarmUp counts the requests to the first node since warmUp. It ignores the releases that undo a lost round.
func (c *client) requestsAfterWarmUp() int {
	counts := func(s sentRequest) bool { return s.Op != protocol.OpRelease && !s.at.Before(c.stopwatchStart) }
	return len(c.requestsMatching(counts, node0))
}

// occupySlots gives all slots of the semaphore "x" to a foreign client, except for the slot free.
func (c *client) occupySlots(permits, free int) {
	family, _ := keyspace.Space{}.SemaphoreFamily("x")
	for _, s := range c.servers {
		for slot := range permits {
			if slot != free {
				s.put(keyspace.Slot(family, slot), foreignValue, time.Hour)
			}
		}
	}
}

func TestUncontendedCallTakesOneRoundTripAndNoSubscription(t *testing.T) {
	fair := redlock.Fair()
	forEachCase(t, embeddedNodes(3), map[string]func(c *client) (unlockFunc, error){
		"Fair lock":      func(c *client) (unlockFunc, error) { return unlockOf(c.Lock(background, "x", fair)) },
		"Fair read lock": func(c *client) (unlockFunc, error) { return unlockOf(c.RLock(background, "x", fair)) },
		"Fair multi-lock": func(c *client) (unlockFunc, error) {
			return unlockOf(multilock.New(c.Locker, "x", "y").Lock(background, fair))
		},
		"permit":      func(c *client) (unlockFunc, error) { return unlockOf(acquirePermit(500)(c, background)) },
		"TryAcquire":  func(c *client) (unlockFunc, error) { return unlockOf(tryAcquirePermit(5)(c, background)) },
		"Fair permit": func(c *client) (unlockFunc, error) { return unlockOf(acquirePermit(5)(c, background, fair)) },
		"permit set": func(c *client) (unlockFunc, error) {
			return unlockOf(multilock.Permits(c.Semaphore("x", 5), 3).Lock(background))
		},
		"Fair permit set": func(c *client) (unlockFunc, error) {
			return unlockOf(multilock.Permits(c.Semaphore("x", 5), 5).Lock(background, fair))
		},
		"Campaign": func(c *client) (unlockFunc, error) {
			term, err := leader.New(c.Locker, "x", "candidate").Campaign(background)
			return term.Resign, err
		},
	}, func(c *client, acquire func(c *client) (unlockFunc, error)) {
		c.warmUp()
		unlock, err := acquire(c)
		if err != nil {
			c.Fatal(err)
		}
		c.assertElapsed(roundTripOfThree)
		c.assertEqual("requests", c.requestsAfterWarmUp(), 1)
		c.assertSubscriptions(0)
		c.assertNoError(unlock(background))
	})
}

// Far more calls are under way than may search for a slot at the same time.
func TestConcurrentCallersOfAnEmptySemaphoreNeitherListNorPoll(t *testing.T) {
	const callers = 64
	embeddedNodes(3).run(t, func(c *client) {
		c.warmUp()
		var calls []*waiter
		for range callers {
			calls = append(calls, c.startAcquire(acquirePermit(callers)))
		}
		var permits []*redlock.Lock
		for _, call := range calls {
			permits = append(permits, call.waitForLock())
		}
		c.assertEqual("listings", c.requestCount(protocol.OpSlots), 0)
		c.assertEqual("polls", c.requestCount(protocol.OpPoll), 0)
		// The slots share a token counter, so a call may have to write its token back.
		c.assertEqual("other requests", c.requestsAfterWarmUp()-c.broadcastCount(protocol.OpFence), callers)
		c.assertSubscriptions(0)
		c.unlockAndAssertClean(permits...)
	})
}

// The guesses get no listings, as happens to all but the first few of a batch.
func TestOnlyEightCallersOfALockerSearchBeforeTheyQueue(t *testing.T) {
	const callers = 20
	embeddedNodes(3).run(t, func(direct *client) {
		c := direct.withRefusedGuesses()
		c.occupySlots(callers, -1)
		c.warmUp()
		var calls []*waiter
		for range callers {
			calls = append(calls, c.startAcquire(acquirePermit(callers), redlock.Wait(sec)))
		}
		time.Sleep(500 * ms)
		c.assertEqual("listings", c.broadcastCount(protocol.OpSlots), 8)
		c.assertTrue(c.broadcastCount(protocol.OpPoll) > 0, "no call has joined the queue")
		for _, call := range calls {
			call.requireWaiting()
		}
		for _, call := range calls {
			c.assertErrorIs(call.waitForResult(), redlock.ErrHeld)
		}
	})
}

func TestFullSemaphoreIsDetectedInOneRoundTrip(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]tryFunc{
		"TryAcquire": func(c *client, name string) (handle, error) { return c.Semaphore(name, 5).TryAcquire(background) },
		"permit set": tryPermits(2, 5),
	}, func(c *client, try tryFunc) {
		c.occupySlots(5, -1)
		c.warmUp()
		c.assertErrorIs(errOf(try(c, "x")), redlock.ErrHeld)
		c.assertElapsed(roundTripOfThree)
		c.assertEqual("requests", c.requestsAfterWarmUp(), 1)
	})
}

// The Locker guesses the slot that it has released, but another client has taken all slots except for the next one.
func TestWrongGuessNeedsNoSeparateListing(t *testing.T) {
	const permits = 5
	forEachCase(t, embeddedNodes(3), map[string]acquireFunc{
		"TryAcquire":   tryAcquirePermit(permits),
		"Acquire":      acquirePermit(permits),
		"Fair Acquire": acquirePermit(permits).with(redlock.Fair()),
	}, func(c *client, acquire acquireFunc) {
		c.unlock(c.mustAcquire(acquire))
		time.Sleep(100 * ms)
		_, released, _ := keyspace.ParseSlot(c.sentRequests(protocol.OpAcquire)[0].Key)
		c.occupySlots(permits, (released+1)%permits)
		c.warmUp()
		permit := c.mustAcquire(acquire)
		c.assertElapsed(2 * roundTripOfThree)
		c.assertEqual("requests", c.requestsAfterWarmUp(), 2)
		c.assertEqual("listings", c.requestCount(protocol.OpSlots), 0)
		c.unlock(permit)
	})
}

// The standing decides whether the nodes let a request overtake a waiter that has just arrived.
func TestFirstRequestYieldsIfTheCallIsFairOrGuesses(t *testing.T) {
	type row struct {
		acquire  acquireFunc
		standing protocol.Standing
	}
	forEachCase(t, modelNodes(3), map[string]row{
		"Lock":         {blockingLock, protocol.Newcomer},
		"Fair Lock":    {fairLock, protocol.Yielding},
		"Fair RLock":   {blockingRLock.with(redlock.Fair()), protocol.Yielding},
		"Acquire":      {acquirePermit(2), protocol.Yielding},
		"Fair Acquire": {acquirePermit(2).with(redlock.Fair()), protocol.Yielding},
		"TryAcquire":   {tryAcquirePermit(2), protocol.Trying},
	}, func(c *client, r row) {
		c.unlock(c.mustAcquire(r.acquire))
		c.assertEqual("standing", c.sentRequests(protocol.OpAcquire)[0].Standing, r.standing)
	})
}
