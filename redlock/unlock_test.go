package redlock_test

import (
	"cmp"
	"context"
	"net"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Every subset of the nodes loses the key, by deletion or to a foreign client, and one node may be down. Unlock returns ErrLost if no majority can have had the value. It leaves foreign keys alone and releases the rest.
func TestUnlockWithKeyMissingOnEverySubset(t *testing.T) {
	for i := range 12 {
		taken, down := i%2 == 1, i/2
		forEachNodeSplit(t, 2, func(c *client, subsets [][]int) {
			lock, kept, gone := c.mustHoldOnAllNodes(), subsets[0], subsets[1]
			c.deleteKey("x", gone...)
			if taken {
				c.plantForeignLock(time.Minute, gone...)
			}
			possibly, certainly := len(kept), len(kept) // These count the nodes that possibly and certainly had the key.
			if slices.Contains(gone, down) {
				c.setLinks(refuseConnections, down)
				possibly++
			} else if slices.Contains(kept, down) {
				c.setLinks(refuseConnections, down)
				certainly--
			}
			switch err := lock.Unlock(background); {
			case certainly >= c.majority():
				c.assertNoError(err)
			case possibly < c.majority():
				c.assertErrorIs(err, redlock.ErrLost)
			default:
				c.assertErrorIs(err, redlock.ErrNoQuorum)
			}
			c.assertEndedWith(lock, redlock.ErrReleased)
			c.healAndAssertClean()
			c.assertTrue(!taken || len(c.nodesWithValue(foreignValue)) == len(gone), "a foreign key was deleted")
		})
	}
}

// Of two Unlocks in the shortest possible race, one releases the lock.
func TestUnlockRace(t *testing.T) {
	modelNodes(3, withoutObserver).run(t, func(c *client) {
		c.setLinks(latency(0, 0))
		for range 2000 {
			lock := c.mustAcquire(tryLock)
			var ready atomic.Int32
			results := make(chan error, 2)
			for range 2 {
				go func() {
					ready.Add(1)
					for spins := 0; ready.Load() < 2; spins++ {
						if spins > 1000 {
							runtime.Gosched() // There is one processor, or much else to do.
						}
					}
					results <- lock.Unlock(background)
				}()
			}
			a, b := <-results, <-results
			c.assertTrue((a == nil) != (b == nil) && cmp.Or(a, b) == redlock.ErrReleased, "Unlock twice: %v, %v", a, b)
		}
		c.assertEqual("releases", c.requestCount(node.Release), 3*2000)
	})
}

// With a bare majority, Unlock asks a node that lacks the key whether it lost its data. A multi-lock asks only once.
func TestMultiLockUnlockChecksForDataLossOnce(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.setLinks(refuseConnections, node2)
		set, err := multilock.New(c.Locker, "x", "y", "z").TryLock(background)
		c.assertNoError(err)
		c.models[0].wipeAndQuarantine(defaultTTL, keepCounters)
		c.assertNoError(set.Unlock(background))
		c.assertEqual("data loss checks", c.broadcastCount(node.Mark), 1)
	})
}

// Unlock of a lost multi-lock waits for the release of each name, so that the application may exit.
func TestUnlockOfALostMultiLock(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.assertNoError(err)
		time.Sleep(20 * ms)
		c.deleteKey("x", node0, node1)
		c.assertErrorIs(set.Extend(background), redlock.ErrLost)
		c.assertErrorIs(set.Unlock(ctxCanceledAfter(0)), redlock.ErrLost)
		c.assertNoKeys()
	})
}

// An observer may answer LockLost with Unlock, which needs the node that has just told of the loss.
func TestUnlockFromObserverOfALoss(t *testing.T) {
	embeddedNodes(1).run(t, func(f *client) {
		var held atomic.Pointer[redlock.Lock]
		unlocked := make(chan error, 1)
		c := f.newDirectClient(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.LockLost {
				unlocked <- held.Load().Unlock(background)
			}
		}))
		held.Store(c.mustHoldOnAllNodes())
		f.deleteKey("x")
		f.assertErrorIs(<-unlocked, redlock.ErrLost)
		f.assertElapsedBetween(0, renewalInterval+20*ms)
	})
}

// exitableConn is a connection of an application that may have exited.
type exitableConn struct {
	net.Conn
	exited *atomic.Bool
}

func (c exitableConn) Write(p []byte) (int, error) {
	if c.exited.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// An application exits right after its Unlock, on masters that answer one after the other. It leaves nothing,
// even if they have never seen the script of a release before.
func TestExitAfterUnlock(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]redlock.Option{"Unlock": nil, "early": redlock.WithEarlyUnlock()}, func(f *client, opt redlock.Option) {
		var exited atomic.Bool
		var clients []redis.UniversalClient
		for i, n := range f.embedded.Nodes() {
			n.Delay(time.Duration(1+2*i) * ms)
			o := n.Options()
			dial := o.Dialer
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				return exitableConn{conn, &exited}, err
			}
			clients = append(clients, redis.NewClient(o))
			f.Cleanup(func() { _ = clients[i].Close() })
		}
		lock := (&client{fleet: f.fleet}).mustOpen(redlock.New(clients, opt)).mustAcquire(blockingLock)
		time.Sleep(100 * ms)
		f.unlock(lock)
		exited.Store(true)
		time.Sleep(sec)
		f.assertNoKeys()
	})
}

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
	modelNodes(3).subtest(t, "cancelled", func(c *client) { assertAllCallsFail(c, ctxCanceledAfter(0), context.Canceled, errCustom) })
	modelNodes(3).subtest(t, "closed", func(c *client) {
		c.assertNoError(c.Close())
		assertAllCallsFail(c, background, redlock.ErrClosed)
	})
}

// Close ends all waiters immediately, in any state, and leaves nothing of theirs on the nodes.
func TestCloseEndsWaiters(t *testing.T) {
	forEachValue(t, modelNodes(5, retryEvery(7*ms)), timeSteps(30, ms), func(c *client, at time.Duration) {
		c.plantForeignLock(noExpiry, node0, node1, node2)
		waiters := []*waiter{c.startAcquire(blockingLock), c.startAcquire(blockingLock, redlock.Wait(time.Minute)), c.startAcquire(blockingRLock)}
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

// Close meets another call at one moment. Either may be first, so each race is run many times.
func TestCloseRaces(t *testing.T) {
	for name, race := range map[string]func(c *client){
		"with a win": func(c *client) {
			w := c.startAcquire(tryLock)
			time.Sleep(4 * ms)
			c.assertNoError(c.Close())
			if w.waitForResult() == nil {
				c.assertEndedWith(w.lock, redlock.ErrClosed)
			}
		},
		"with Unlock": func(c *client) {
			lock, result := c.mustAcquire(tryLock), make(chan error)
			go func() { result <- lock.Unlock(background) }()
			c.assertNoError(c.Close())
			if err := <-result; err != nil {
				c.assertErrorIs(err, redlock.ErrReleased, redlock.ErrClosed)
			}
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
	forEachCase(t, embeddedNodes(3), map[string]acquireFunc{"Lock": blockingLock, "Fair": fairLock}, func(holder *client, acquire acquireFunc) {
		lock, c := holder.mustHoldOnAllNodes(), holder.newDirectClient()
		w := c.startAcquire(acquire)
		time.Sleep(500 * ms)
		c.assertEqual("queue entries", c.queueEntryCount(), 3)
		c.assertNoError(c.Close())
		c.assertErrorIs(w.waitForResult(), redlock.ErrClosed)
		c.assertEqual("queue entries", c.queueEntryCount(), 0)
		c.unlockAndAssertClean(lock)
	})
}
