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

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Every subset of the nodes loses the key, by deletion or to a foreign client, and one node may be down. Unlock returns
// ErrLost if no majority can have had the value. It leaves foreign keys alone and releases the rest.
func TestUnlockWithKeyMissingOnEverySubset(t *testing.T) {
	for i := range 12 {
		taken, down := i%2 == 1, i/2
		forEachNodeSplit(t, 2, func(c *client, subsets [][]int) {
			lock := c.mustTryLockAndSleep()
			kept := subsets[0]
			gone := subsets[1]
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
							runtime.Gosched() // The machine has one processor or is busy.
						}
					}
					results <- lock.Unlock(background)
				}()
			}
			a, b := <-results, <-results
			c.assertTrue((a == nil) != (b == nil) && cmp.Or(a, b) == redlock.ErrReleased, "Unlock twice: %v, %v", a, b)
		}
		c.assertEqual("releases", c.requestCount(protocol.OpRelease), 3*2000)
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
		c.assertEqual("data loss checks", c.broadcastCount(protocol.OpMark), 1)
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
		c.assertNoOwnKeys()
	})
}

// An observer may call Unlock on LockLost, although the release needs the node whose reply caused the event.
func TestUnlockFromObserverOfALoss(t *testing.T) {
	embeddedNodes(1).run(t, func(f *client) {
		var held atomic.Pointer[redlock.Lock]
		unlocked := make(chan error, 1)
		c := f.newDirectClient(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.LockLost {
				unlocked <- held.Load().Unlock(background)
			}
		}))
		held.Store(c.mustTryLockAndSleep())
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
	forEachCase(t, embeddedNodes(3), map[string]redlock.Option{"Unlock": nil, "early": redlock.WithEarlyUnlock()},
		func(f *client, opt redlock.Option) {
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
			f.assertNoOwnKeys()
		})
}

// Released needs a majority of the nodes and no more, and never returns true with an error.
func TestReleasedNeedsExactlyAMajority(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustTryLockAndSleep()
		c.unlockAndAssertClean(lock)

		c.setLinks(refuseConnections, node0)
		released, err := lock.Released(background)
		c.assertNoError(err)
		c.assertEqual("Released with two of three nodes", released, true)

		c.setLinks(refuseConnections, node1)
		released, err = lock.Released(background)
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertEqual("Released with one of three nodes", released, false)

		c.assertNoError(c.Close())
		released, err = lock.Released(background)
		c.assertErrorIs(err, redlock.ErrClosed)
		c.assertEqual("Released after Close", released, false)
	})
}

// The keys of a lost lock stay until every handle is unlocked, however often one handle is unlocked.
func TestRepeatedUnlockOfALostNestedHandleCountsOnce(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustTryLockAndSleep()
		inner := c.mustLock(c.Lock(outer.Context(), "x", redlock.Reentrant()))
		c.plantForeignLock(noExpiry, node0, node1)
		c.assertErrorIs(outer.Extend(background), redlock.ErrLost)

		c.assertErrorIs(inner.Unlock(background), redlock.ErrLost)
		c.assertErrorIs(inner.Unlock(background), redlock.ErrLost)
		time.Sleep(20 * ms)
		c.assertEqual("nodes with the value", c.nodesWithValue(outer.Value()), "[2]")

		c.assertErrorIs(outer.Unlock(background), redlock.ErrLost)
		c.healAndAssertClean()
	})
}

// The lock may expire after Unlock has found it held. A nil result must still mean that the MinHold is in place. Once
// armed, the host is suspended for a TTL just after the next reading of the clock.
func TestMinHoldOfALockThatExpiresDuringUnlock(t *testing.T) {
	modelNodes(3).run(t, func(other *client) {
		var armed atomic.Bool
		c := other.withWrappedLinks(plainLink, settings.WithSuspensions[redlock.Option](func(now time.Time) time.Duration {
			suspended := other.links[0].suspendedFor(now)
			if armed.Swap(false) {
				other.suspendHost(defaultTTL)
			}
			return suspended
		}))
		lock := c.mustTryLockAndSleep(redlock.MinHold(time.Minute))
		armed.Store(true)
		c.unlock(lock)
		c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
	})
}

// An observer may call Unlock when a renewal fails, even if the renewal is still being sent.
func TestUnlockFromObserver(t *testing.T) {
	embeddedNodes(3).run(t, func(f *client) {
		var held atomic.Pointer[redlock.Lock]
		var unlocked atomic.Bool
		c := f.newDirectClient(redlock.WithEarlyUnlock(), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.RenewEnded && e.Err != nil {
				unlocked.CompareAndSwap(false, held.Load().Unlock(background) == nil)
			}
		}))
		f.embedded.Node(2).Kill()
		held.Store(c.mustAcquire(tryLock))
		f.embedded.Node(1).Kill()
		for range 5 { // Repeat until both nodes are marked down.
			c.assertErrorIs(errOf(c.TryLock(background, "y")), redlock.ErrNoQuorum)
			time.Sleep(100 * ms)
		}
		time.Sleep(defaultTTL)
		c.assertTrue(unlocked.Load(), "the Unlock of the observer has not returned")
	})
}
