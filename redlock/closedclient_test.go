package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// Once its go-redis clients are closed, an idle Locker stops all connections, traffic and timers. Lock then fails, but Inspect still reconnects.
func TestIdleLockerDisconnectsAfterItsClientsAreClosed(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		locker := fixture.newLocker()
		held := c.mustHoldOnAllNodes()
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
		c.assertEqual("quiet", []bool{fixture.hasNoTraffic(node0), fixture.hasNoTraffic(node1), fixture.hasNoTraffic(node2)}, "[false true false]")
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
		fixture, next := c.newUnclosedFixture(), c.newUnclosedFixture()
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
