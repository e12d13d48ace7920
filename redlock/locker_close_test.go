package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Nothing is sent by a closed Locker, or with a context that is done.
func TestNoRequestsAfterCloseOrCancel(t *testing.T) {
	assertAllCallsFail := func(c *client, ctx context.Context, want ...error) {
		for range 20 { // Select may choose either case.
			for _, acquire := range []acquireFunc{blockingLock, tryLock, blockingRLock, acquirePermit(2), tryAcquirePermit(2)} {
				c.assertErrorIs(errOf(acquire(c, ctx)), want...)
			}
			c.assertErrorIs(errOf(c.Inspect(ctx, "x")), want...)
			c.assertErrorIs(errOf(c.Resume(ctx, "x", "value")), want...)
			c.assertErrorIs(errOf(multilock.New(c.Locker, "x", "y").TryLock(ctx)), want...)
			c.assertErrorIs(c.ForceUnlock(ctx, "x"), want...)
			c.assertErrorIs(c.Do(ctx, "x", nil), want...)
			c.assertErrorIs(c.TryDo(ctx, "x", nil), want...)
		}
		c.assertEqual("requests", c.totalRequests(), 0)
		c.assertLockerIdle()
	}
	modelNodes(3).subtest(t, "cancelled", func(c *client) {
		assertAllCallsFail(c, ctxCanceledAfter(0), context.Canceled, errCustom)
	})
	modelNodes(3).subtest(t, "closed", func(c *client) {
		c.assertNoError(c.Close())
		assertAllCallsFail(c, background, redlock.ErrClosed)
	})
}

// Close ends all waiters immediately, in any state, and leaves nothing of theirs on the nodes.
func TestCloseEndsWaiters(t *testing.T) {
	forEachValue(t, modelNodes(5, retryEvery(7*ms)), timeSteps(30, ms), func(c *client, at time.Duration) {
		c.plantForeignLock(noExpiry, node0, node1, node2)
		waiters := []*waiter{
			c.startAcquire(blockingLock),
			c.startAcquire(blockingLock, redlock.Wait(time.Minute)),
			c.startAcquire(blockingRLock),
		}
		closed := startCallAfter(at, func(context.Context) error { return c.Close() })
		c.assertErrorIs(c.Do(c.ctxWithTimeout(time.Hour), "x", nil), redlock.ErrClosed)
		for _, w := range waiters {
			c.assertErrorIs(w.waitForResult(), redlock.ErrClosed)
		}
		c.assertElapsed(at)
		c.assertNoError(closed())
		c.healAndAssertClean()
	})
}

// Close runs concurrently with another call. Either may be first, so each race is run many times.
func TestCloseRaces(t *testing.T) {
	for name, race := range map[string]func(c *client){
		"with a win": func(c *client) {
			w := c.startAcquire(tryLock)
			time.Sleep(4 * ms)
			closed := startCall(func(context.Context) error { return c.Close() })
			if w.waitForResult() == nil {
				<-w.lock.Context().Done()
				c.assertEndedWith(w.lock, redlock.ErrClosed)
				c.unlock(w.lock)
			}
			c.assertNoError(closed())
		},
		"with Unlock": func(c *client) {
			lock := c.mustAcquire(tryLock)
			result := make(chan error)
			go func() { result <- lock.Unlock(background) }()
			c.assertNoError(c.Close())
			c.assertNoError(<-result)
		},
	} {
		for range 150 {
			modelNodes(3).subtest(t, name, func(c *client) {
				race(c)
				c.healAndAssertClean()
			})
		}
	}
}

// When Close returns, the waiters of a Locker that has its own nodes have left the queues.
func TestCloseRemovesQueueEntries(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]acquireFunc{"Lock": blockingLock, "Fair": fairLock},
		func(holder *client, acquire acquireFunc) {
			lock := holder.mustTryLockAndSleep()
			c := holder.newDirectClient()
			w := c.startAcquire(acquire)
			time.Sleep(500 * ms)
			c.assertEqual("queue entries", c.queueEntryCount(), 3)
			c.assertNoError(c.Close())
			c.assertErrorIs(w.waitForResult(), redlock.ErrClosed)
			c.assertEqual("queue entries", c.queueEntryCount(), 0)
			c.unlockAndAssertClean(lock)
		})
}

// Close repeats a failed release immediately, since there is no later chance to repeat it.
func TestCloseRepeatsAFailedRelease(t *testing.T) {
	embeddedNodes(3).run(t, func(fleet *client) {
		c := fleet.newDirectClient(redlock.WithNodeTimeout(nodeTimeout))
		lock := c.mustTryLockAndSleep()
		time.Sleep(100 * ms)
		c.embedded.Node(2).Cut()
		c.unlock(lock)
		time.Sleep(nodeTimeout + 10*ms) // The release has timed out, and its repetition is not due yet.
		c.embedded.Node(2).ResetConnections()
		c.embedded.Node(2).Mend()
		c.assertEqual("nodes with the value before Close", c.nodesWithValue(lock.Value()), "[2]")
		c.assertNoError(c.Close())
		c.assertNoOwnKeys()
	})
}

// Once its go-redis clients are closed, an idle Locker stops all connections, traffic and timers. Lock then fails, but
// Inspect still reconnects.
func TestIdleLockerDisconnectsAfterItsClientsAreClosed(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		locker := fixture.newLocker()
		held := c.mustTryLockAndSleep()
		runAfter(sec, func() { c.unlock(held) })
		c.assertNoError(locker.Do(background, "x", doNothing))
		fixture.closeClients()
		time.Sleep(5 * sec)
		fixture.assertNoTraffic()
		fixture.assertEqual("unexpected events", fixture.events(redlock.NodeDown, redlock.NodeRemoved), "[]")

		_, err := locker.Lock(background, "x")
		c.assertErrorContains(err, "the Redis client was closed")
		c.assertNoError(errOf(locker.Inspect(background, "x")))
		time.Sleep(2 * sec)
		fixture.assertNoTraffic()
		fixture.assertNoTimer(locker)
	})
}

func TestOnlyTheNodeOfAClosedClientDisconnects(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		locker := fixture.newLocker()
		defer locker.Close()
		fixture.closeClients(node1)
		time.Sleep(2 * sec)
		c.assertEqual("quiet", []bool{
			fixture.hasNoTraffic(node0),
			fixture.hasNoTraffic(node1),
			fixture.hasNoTraffic(node2),
		}, "[false true false]")
		c.assertNoError(locker.Do(background, "x", func(context.Context, *redlock.Lock) error {
			c.assertTrue(fixture.hasNoTraffic(node1), "a lock on the other nodes caused traffic on the closed client")
			return nil
		}))
	})
}

// A client behind Sentinel cannot dial once it is closed, so the release needs the connection that is open.
func TestHeldLockKeepsTheConnectionOfAClosedClient(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		lock := c.mustLock(fixture.newLocker().Lock(background, "x", redlock.Lease(time.Minute)))
		fixture.closeClients()
		dials := fixture.traffic[0].dials.Load()
		time.Sleep(30 * sec)
		c.unlock(lock)
		c.assertEqual("dials", fixture.traffic[0].dials.Load(), dials)
		time.Sleep(2 * sec)
		fixture.assertNoTraffic()
	})
}

func TestDownNodeOfAClosedClientReconnectsOnlyOnDemand(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		locker := fixture.newLocker()
		c.embedded.Node(0).Kill()
		time.Sleep(5 * sec)
		fixture.closeClients()
		time.Sleep(2 * sec)
		fixture.assertNoTraffic()
		c.assertNoError(c.embedded.Node(0).Restart())
		c.assertNoError(errOf(locker.Inspect(background, "x")))
		time.Sleep(4 * sec)
		fixture.assertNoTraffic()
	})
}

type wrappedClient struct{ redis.UniversalClient }

func TestLockerStopsTimersAfterAWrappedClientIsClosed(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		locker := fixture.newLockerOn([]redis.UniversalClient{wrappedClient{fixture.redisClients[0]}})
		c.assertNoError(locker.Do(background, "x", doNothing))
		fixture.closeClients()
		for range 2 {
			time.Sleep(3 * sec)
			c.assertErrorContains(errOf(locker.Lock(background, "x")), "the Redis client was closed")
		}
		time.Sleep(3 * sec)
		fixture.assertNoTimer(locker)
	})
}

// A wrapper that has replaced its client only seems to be closed. Its node must be checked while it has a lock.
func TestNodeWakesIfItsWrapperHasAnotherClient(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		next := c.newUnclosedFixture()
		wrapper := &wrappedClient{fixture.redisClients[0]}
		locker := fixture.newLockerOn([]redis.UniversalClient{wrapper})
		defer locker.Close()
		fixture.closeClients()
		time.Sleep(3 * sec)
		synctest.Wait()
		wrapper.UniversalClient = next.redisClients[0]
		lock := c.mustLock(locker.Lock(background, "x", redlock.Lease(defaultTTL)))
		time.Sleep(sec / 2)
		writes := next.traffic[0].writes.Load()
		time.Sleep(2 * sec)
		c.assertTrue(next.traffic[0].writes.Load() > writes, "the server is not checked")
		c.unlock(lock)
	})
}

// A closed client that follows Sentinel cannot dial, so its node needs the connection that is open.
func TestClosedFailoverClientKeepsItsConnection(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		fixture.redisClients[0].Options().Addr = userclient.FailoverAddr
		locker := fixture.newLocker(redlock.WithoutRestartGuard())
		defer locker.Close()
		c.assertNoError(locker.Do(background, "x", doNothing))
		fixture.closeClients()
		traffic := fixture.traffic[0]
		dials := traffic.dials.Load()
		time.Sleep(5 * sec)
		writes := traffic.writes.Load()
		time.Sleep(time.Minute)
		c.assertEqual("writes", traffic.writes.Load(), writes)
		c.assertNoError(errOf(locker.Inspect(background, "x")))
		c.assertNoError(locker.ForceUnlock(background, "x"))
		c.assertEqual("dials", traffic.dials.Load(), dials)
	})
}
