package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

func TestIdleLockerRestsAfterItsClientsAreClosed(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		u := c.unclosed()
		l := u.newLocker()
		held := c.hold()
		later(sec, func() { c.unlock(held) })
		c.ok(l.Do(background, "x", doNothing))
		u.closeClients()
		time.Sleep(5 * sec)
		u.wantQuiet()
		u.same("alarms", u.events(redlock.NodeDown, redlock.NodeRemoved), "[]")

		_, err := l.Lock(background, "x")
		c.says(err, "the Redis client was closed")
		c.ok(errOf(l.Inspect(background, "x")))
		time.Sleep(2 * sec)
		u.wantQuiet()
		u.wantNoTimer(l)
	})
}

func TestOnlyTheNodeOfAClosedClientRests(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		u := c.unclosed()
		l := u.newLocker()
		defer l.Close()
		u.closeClients(1)
		time.Sleep(2 * sec)
		c.same("quiet", []bool{u.isQuiet(0), u.isQuiet(1), u.isQuiet(2)}, "[false true false]")
		c.ok(l.Do(background, "x", func(context.Context, *redlock.Lock) error {
			c.that(u.isQuiet(1), "a lock on the others ends the quiet")
			return nil
		}))
	})
}

// A client behind Sentinel cannot dial once it is closed, so the release needs the connection that is open.
func TestHeldLockKeepsTheConnectionOfAClosedClient(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		u := c.unclosed()
		k := c.must(u.newLocker().Lock(background, "x", redlock.Lease(time.Minute)))
		u.closeClients()
		dials := u.traffic[0].dials.Load()
		time.Sleep(30 * sec)
		c.unlock(k)
		c.same("dials", u.traffic[0].dials.Load(), dials)
		time.Sleep(2 * sec)
		u.wantQuiet()
	})
}

func TestNodeThatIsDownRestsAndComesBack(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		u := c.unclosed()
		l := u.newLocker()
		c.embedded.Node(0).Kill()
		time.Sleep(5 * sec)
		u.closeClients()
		time.Sleep(2 * sec)
		u.wantQuiet()
		c.ok(c.embedded.Node(0).Restart())
		c.ok(errOf(l.Inspect(background, "x")))
		time.Sleep(4 * sec)
		u.wantQuiet()
	})
}

type wrappedClient struct{ redis.UniversalClient }

func TestLockerRestsAfterAWrappedClientIsClosed(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		u := c.unclosed()
		l := u.newLockerOn([]redis.UniversalClient{wrappedClient{u.programs[0]}})
		c.ok(l.Do(background, "x", doNothing))
		u.closeClients()
		for range 2 {
			time.Sleep(3 * sec)
			c.says(errOf(l.Lock(background, "x")), "the Redis client was closed")
		}
		time.Sleep(3 * sec)
		u.wantNoTimer(l)
	})
}

// A wrapper that has replaced its client only seems to be closed. Its node must be checked while it has a lock.
func TestNodeWakesIfItsWrapperHasAnotherClient(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		u, next := c.unclosed(), c.unclosed()
		wrapper := &wrappedClient{u.programs[0]}
		l := u.newLockerOn([]redis.UniversalClient{wrapper})
		defer l.Close()
		u.closeClients()
		time.Sleep(3 * sec)
		synctest.Wait()
		wrapper.UniversalClient = next.programs[0]
		k := c.must(l.Lock(background, "x", redlock.Lease(ttl)))
		time.Sleep(sec / 2)
		writes := next.traffic[0].writes.Load()
		time.Sleep(2 * sec)
		c.that(next.traffic[0].writes.Load() > writes, "the server is not checked")
		c.unlock(k)
	})
}
