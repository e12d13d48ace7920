package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// This file tests the log record about a holder that keeps calls waiting.

const stuckMessage = `level=INFO msg="redlock: calls have been waiting for the same holder for 30s"`

// stuckRecord returns the complete record about a holder.
func stuckRecord(name, holder string, isOwn bool) string {
	const help = "https://github.com/quorumlock/redlock/blob/main/docs/operations.md#stuck-locks"
	return fmt.Sprintf("%s name=%s holder=%s held_by_this_locker=%t help=%s\n", stuckMessage, name, holder, isOwn, help)
}

func withoutQueues(_ int, n *link) fakenode.Sender { return struct{ fakenode.Sender }{n} }

var waysToWait = map[string]linkWrapper{"in the queues": plainLink, "by retrying": withoutQueues}

// newLoggingWaiter creates a Locker with links of its own. closeAndReadLog returns all that it has logged.
func (f *fleet) newLoggingWaiter(wrap linkWrapper) (c *client, closeAndReadLog func() string) {
	var log strings.Builder
	c = f.newWrappedClient(wrap, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	return c, func() string {
		_ = c.Close()
		return log.String()
	}
}

// waitInVain requires a call for the named lock to time out after d.
func (c *client) waitInVain(name string, d time.Duration) {
	c.Helper()
	c.assertErrorIs(errOf(c.Lock(background, name, redlock.Wait(d))), redlock.ErrHeld)
}

// startWaiting makes a call for the named lock in the background, and returns a function that waits for its error.
func (c *client) startWaiting(name string, d time.Duration) func() error {
	return startCall(func(ctx context.Context) error { return c.Do(ctx, name, doNothing, redlock.Wait(d)) })
}

func TestStuckHolderIsLoggedAfter30Seconds(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, nodeCount := range []int{1, 3, 4} {
		forEachCase(t, embeddedNodes(nodeCount), waysToWait, func(holder *client, wrap linkWrapper) {
			held := holder.mustLock(holder.Lock(background, "stock", redlock.Meta("host-7")))
			for wait, records := range map[time.Duration]int{29 * sec: 0, 32 * sec: 1} {
				c, closeAndReadLog := holder.newLoggingWaiter(wrap)
				c.waitInVain("stock", wait)
				c.assertEqual("log", withoutTimes(closeAndReadLog()), strings.Repeat(stuckRecord("stock", "host-7", false), records))
			}
			holder.unlock(held)
		})
	}
}

func withoutTimes(log string) string {
	return regexp.MustCompile(`time=\S+ `).ReplaceAllString(log, "")
}

func TestStuckHolderIsLoggedForEachKindOfCall(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	calls := maps.Clone(callsForLocks)
	delete(calls, "TryLock")
	forEachCase(t, embeddedNodes(1), calls, func(fleet *client, call namedCall) {
		c, closeAndReadLog := fleet.newLoggingClient()
		held := c.mustLock(c.Lock(background, "stock", redlock.Meta("host-7")))
		c.assertErrorIs(call(background, c, "stock", redlock.Wait(32*sec)), redlock.ErrHeld)
		c.unlock(held)
		c.assertEqual("log", withoutTimes(closeAndReadLog()), stuckRecord("stock", "host-7", true))
	})
}

func TestStuckHolderOfMultiLockIsLoggedWithANodeDown(t *testing.T) {
	forEachCase(t, embeddedNodes(3), waysToWait, func(holder *client, wrap linkWrapper) {
		held := holder.mustLock(holder.Lock(background, "stock", redlock.Meta("host-7")))
		c, closeAndReadLog := holder.newLoggingWaiter(wrap)
		c.setLinks(refuseConnections, node0)
		c.assertErrorIs(callsForLocks["multi-lock"](background, c, "stock", redlock.Wait(32*sec)), redlock.ErrHeld)
		c.assertOccurs(closeAndReadLog(), stuckRecord("stock", "host-7", false), 1)
		holder.unlock(held)
	})
}

func TestEachStuckHolderIsLoggedOnce(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	forEachCase(t, embeddedNodes(3), waysToWait, func(holder *client, wrap linkWrapper) {
		c, closeAndReadLog := holder.newLoggingWaiter(wrap)
		for _, meta := range []string{"first", "second"} {
			held := holder.mustLock(holder.Lock(background, "stock", redlock.Meta(meta)))
			concurrent := c.startWaiting("stock", 70*sec)
			c.waitInVain("stock", 70*sec)
			c.assertErrorIs(concurrent(), redlock.ErrHeld)
			time.Sleep(10 * sec)
			c.waitInVain("stock", 40*sec)
			holder.unlock(held)
		}
		want := stuckRecord("stock", "first", false) + stuckRecord("stock", "second", false)
		c.assertEqual("log", withoutTimes(closeAndReadLog()), want)
	})
}

func TestShortCallsLogAStuckHolderUnlessTheyDoNotWait(t *testing.T) {
	for wait, records := range map[time.Duration]int{sec: 1, 0: 0} {
		forEachCase(t, embeddedNodes(3), waysToWait, func(holder *client, wrap linkWrapper) {
			held := holder.mustLock(holder.Lock(background, "stock"))
			c, closeAndReadLog := holder.newLoggingWaiter(wrap)
			for range 4 {
				c.waitInVain("stock", wait)
				time.Sleep(12 * sec)
			}
			c.assertOccurs(closeAndReadLog(), stuckMessage, records)
			holder.unlock(held)
		})
	}
}

// Each writer makes a reader wait, which then joins the forgotten reader.
func TestShortCallsLogAForgottenReader(t *testing.T) {
	embeddedNodes(1).run(t, func(other *client) {
		forgotten := other.mustLock(other.RLock(background, "stock", redlock.Meta("forgotten")))
		c, closeAndReadLog := other.newLoggingWaiter(plainLink)
		for range 4 {
			writer := c.startWaiting("stock", sec)
			time.Sleep(sec / 2)
			c.assertNoError(c.RDo(background, "stock", doNothing))
			c.assertErrorIs(writer(), redlock.ErrHeld)
			time.Sleep(30 * sec)
		}
		c.assertEqual("log", withoutTimes(closeAndReadLog()), stuckRecord("stock", "forgotten", false))
		other.unlock(forgotten)
	})
}

func TestHoldersThatWaitForASecondPermitAreLogged(t *testing.T) {
	forEachCase(t, embeddedNodes(1), waysToWait, func(other *client, wrap linkWrapper) {
		c, closeAndReadLog := other.newLoggingWaiter(wrap)
		theirs := other.mustLock(other.Semaphore("pool", 2).Acquire(background))
		pool := c.Semaphore("pool", 2)
		nested := func(ctx context.Context, _ *redlock.Lock) error {
			return pool.Do(ctx, doNothing, redlock.Wait(65*sec))
		}
		c.assertErrorIs(pool.Do(background, nested, redlock.Meta("handler")), redlock.ErrHeld)
		log := regexp.MustCompile(`permit:\d`).ReplaceAllString(withoutTimes(closeAndReadLog()), "permit:N")
		c.assertEqual("log", log, stuckRecord("pool:{pool}:permit:N", "handler", true))
		other.unlock(theirs)
	})
}

func TestShortCallsLogAForgottenPermit(t *testing.T) {
	embeddedNodes(1).run(t, func(other *client) {
		forgotten := other.mustLock(other.Semaphore("pool", 1).Acquire(background, redlock.Meta("forgotten")))
		c, closeAndReadLog := other.newLoggingWaiter(plainLink)
		for range 4 {
			c.assertErrorIs(c.Semaphore("pool", 1).Do(background, doNothing, redlock.Wait(sec)), redlock.ErrHeld)
			time.Sleep(30 * sec)
		}
		c.assertEqual("log", withoutTimes(closeAndReadLog()), stuckRecord("pool:{pool}:permit:0", "forgotten", false))
		other.unlock(forgotten)
	})
}

func TestLongHoldIsNotLoggedWhileOtherPermitsChangeHands(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(1).run(t, func(other *client) {
		pool := other.Semaphore("pool", 2)
		long := other.mustLock(pool.Acquire(background))
		work := func(context.Context, *redlock.Lock) error {
			time.Sleep(20 * sec)
			return nil
		}
		for range 5 {
			startCall(func(ctx context.Context) error { return pool.Do(ctx, work, redlock.Fair()) })
			time.Sleep(100 * ms)
		}
		c, closeAndReadLog := other.newLoggingWaiter(plainLink)
		c.assertNoError(c.Semaphore("pool", 2).Do(background, doNothing, redlock.Fair()))
		c.assertEqual("inspections", c.broadcastCount(protocol.OpInspect), 6)
		c.assertEqual("log", closeAndReadLog(), "")
		other.unlock(long)
	})
}

// Three holders with the same Meta take turns of 20 s. The nodes show the same key for all shared locks.
func TestLockThatChangesHandsIsNotLogged(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	const turn = 20 * sec
	for name, isShared := range map[string]bool{"writers": false, "readers": true} {
		embeddedNodes(3).subtest(t, name, func(holder *client) {
			hold := holder.Do
			if isShared {
				hold = holder.RDo
			}
			work := func(context.Context, *redlock.Lock) error {
				time.Sleep(turn)
				return nil
			}
			for range 3 {
				startCall(func(ctx context.Context) error { return hold(ctx, "stock", work, redlock.Fair()) })
				time.Sleep(100 * ms)
				holder.newClient().startWaiting("stock", time.Hour) // A brief writer keeps the readers apart.
				time.Sleep(100 * ms)
			}
			c, closeAndReadLog := holder.newLoggingWaiter(plainLink)
			c.assertNoError(c.startWaiting("stock", time.Hour)())
			c.assertElapsedBetween(3*turn, 3*turn+2*sec)
			c.assertEqual("log", closeAndReadLog(), "")
		})
	}
}

// A call that retries outside the queues does not keep new readers out.
func TestReadersThatTakeTurnsAreNotLogged(t *testing.T) {
	embeddedNodes(3).run(t, func(readers *client) {
		c, closeAndReadLog := readers.newLoggingWaiter(withoutQueues)
		held := readers.mustLock(readers.RLock(background, "stock"))
		result := c.startWaiting("stock", 65*sec)
		for range 7 {
			time.Sleep(10 * sec)
			next := readers.mustLock(readers.RLock(background, "stock"))
			readers.unlock(held)
			held = next
		}
		readers.unlock(held)
		c.assertErrorIs(result(), redlock.ErrHeld)
		c.assertEqual("log", closeAndReadLog(), "")
	})
}

func TestStuckReaderIsLoggedAfterTwoInspections(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	forEachCase(t, embeddedNodes(3), waysToWait, func(other *client, wrap linkWrapper) {
		c, closeAndReadLog := other.newLoggingWaiter(wrap)
		own := c.mustLock(c.RLock(background, "stock", redlock.Meta("own")))
		for range 5 {
			defer other.unlock(other.mustLock(other.RLock(background, "stock", redlock.Meta("other"))))
		}
		c.waitInVain("stock", 29*sec)
		c.assertEqual("inspections by a shorter call", c.broadcastCount(protocol.OpInspect), 0)
		time.Sleep(sec)
		c.waitInVain("stock", 70*sec)
		c.assertEqual("inspections", c.broadcastCount(protocol.OpInspect), 2)
		c.unlock(own)
		c.assertEqual("log", withoutTimes(closeAndReadLog()), stuckRecord("stock", "own", true))
	})
}

func TestSlowReaderDoesNotHideAForgottenOne(t *testing.T) {
	embeddedNodes(1).run(t, func(other *client) {
		forgotten := other.mustLock(other.RLock(background, "stock", redlock.Meta("forgotten")))
		c, closeAndReadLog := other.newLoggingWaiter(plainLink)
		slow := c.mustLock(c.RLock(background, "stock", redlock.Meta("slow")))
		time.AfterFunc(35*sec, func() { c.unlock(slow) })
		c.assertErrorIs(callsForLocks["multi-lock"](background, c, "stock", redlock.Wait(70*sec)), redlock.ErrHeld)
		c.assertEqual("log", withoutTimes(closeAndReadLog()), stuckRecord("stock", "forgotten", false))
		other.unlock(forgotten)
	})
}

func TestStuckHolderIsLoggedIfTheLevelChangesDuringTheWait(t *testing.T) {
	embeddedNodes(1).run(t, func(holder *client) {
		held := holder.mustLock(holder.Lock(background, "stock"))
		var log strings.Builder
		var level slog.LevelVar
		level.Set(slog.LevelWarn)
		handler := slog.NewTextHandler(&log, &slog.HandlerOptions{Level: &level})
		c := holder.newDirectClient(redlock.WithLogger(slog.New(handler)))
		time.AfterFunc(40*sec, func() { level.Set(slog.LevelInfo) })
		c.waitInVain("stock", 70*sec)
		c.assertNoError(c.Close())
		c.assertOccurs(log.String(), stuckMessage, 1)
		holder.unlock(held)
	})
}

func TestWhichKeysAreLoggedAsStuckHolders(t *testing.T) {
	type row struct {
		ttl  time.Duration
		want string
	}
	rows := map[string]row{
		"lock of another library": {ttl: time.Minute, want: stuckRecord("stock", `""`, false)},
		"data key":                {},
	}
	forEachCase(t, embeddedNodes(1), rows, func(fleet *client, row row) {
		c, closeAndReadLog := fleet.newLoggingClient()
		c.setKey("app:stock", "secret:secret", row.ttl)
		c.waitInVain("stock", 32*sec)
		log := closeAndReadLog()
		c.assertEqual("record", regexp.MustCompile(`level=INFO.*\n`).FindString(log), row.want)
		c.assertOccurs(log, "secret", 0)
		c.deleteKey("app:stock")
	})
}

func TestKeyOnAMinorityIsNotLoggedAsStuckHolder(t *testing.T) {
	embeddedNodes(3).run(t, func(holder *client) {
		holder.servers[0].put("stock", "left behind", time.Minute)
		c, closeAndReadLog := holder.newLoggingWaiter(plainLink)
		first := holder.mustLock(holder.Lock(background, "stock"))
		second := startCall(func(ctx context.Context) error {
			return holder.Do(ctx, "stock", func(context.Context, *redlock.Lock) error {
				time.Sleep(20 * sec)
				return nil
			})
		})
		time.AfterFunc(20*sec, func() { holder.unlock(first) })
		time.Sleep(sec)
		c.waitInVain("stock", 35*sec)
		c.assertNoError(second())
		c.assertEqual("log", closeAndReadLog(), "")
		holder.deleteKey("stock")
	})
}
