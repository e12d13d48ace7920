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

// Some nodes have lost the value, to a stranger or to nobody, and one may be dead. If no majority can have
// had the value, Unlock returns ErrLost. The stranger is unharmed, and the other nodes are released.
func TestUnlockEveryMaskGone(t *testing.T) {
	for i := range 12 {
		taken, down := i%2 == 1, i/2
		everySplit(t, 2, func(c *client, in [][]int) {
			k, kept, gone := c.hold(), in[0], in[1]
			if c.del("x", gone...); taken {
				c.seize(time.Minute, gone...)
			}
			may, surely := len(kept), len(kept) // nodes that had it
			if slices.Contains(gone, down) {
				c.set(dead, down)
				may++
			} else if slices.Contains(kept, down) {
				c.set(dead, down)
				surely--
			}
			switch err := k.Unlock(background); {
			case surely >= c.majority():
				c.ok(err)
			case may < c.majority():
				c.is(err, redlock.ErrLost)
			default:
				c.is(err, redlock.ErrNoQuorum)
			}
			c.ended(k, redlock.ErrReleased)
			c.clean()
			c.that(!taken || len(c.have(stranger)) == len(gone), "the stranger has lost a key")
		})
	}
}

// Of two Unlocks in the shortest possible race, one releases the lock.
func TestUnlockRace(t *testing.T) {
	modelled(3, unobserved).play(t, func(c *client) {
		c.set(takes(0, 0))
		for range 2000 {
			k := c.get(trying)
			var ready atomic.Int32
			results := make(chan error, 2)
			for range 2 {
				go func() {
					ready.Add(1)
					for spins := 0; ready.Load() < 2; spins++ {
						if spins > 1000 {
							runtime.Gosched() // there is one processor, or much else to do
						}
					}
					results <- k.Unlock(background)
				}()
			}
			a, b := <-results, <-results
			c.that((a == nil) != (b == nil) && cmp.Or(a, b) == redlock.ErrReleased, "Unlock twice: %v, %v", a, b)
		}
		c.same("releases", c.count(node.Release), 3*2000)
	})
}

// Unlock asks a node of a bare majority whether it was emptied: for a set, once.
func TestUnlockOfASetBesideAnEmptiedNode(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.set(dead, 2)
		set, err := multilock.New(c.Locker, "x", "y", "z").TryLock(background)
		c.ok(err)
		c.masters[0].wipe(ttl, false)
		c.ok(set.Unlock(background))
		c.same("questions", c.asked(node.Mark), 1)
	})
}

// Unlock of a lost set waits for the release of each name, so that the program may exit.
func TestUnlockOfALostSet(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.ok(err)
		time.Sleep(20 * ms)
		c.del("x", 0, 1)
		c.is(set.Extend(background), redlock.ErrLost)
		c.is(set.Unlock(cancelled(0)), redlock.ErrLost)
		c.empty()
	})
}

// An observer may answer LockLost with Unlock, which needs the node that has just told of the loss.
func TestUnlockFromObserverOfALoss(t *testing.T) {
	scripted(1).play(t, func(f *client) {
		var lock atomic.Pointer[redlock.Lock]
		unlocked := make(chan error, 1)
		c := f.plain(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.LockLost {
				unlocked <- lock.Load().Unlock(background)
			}
		}))
		lock.Store(c.hold())
		f.del("x")
		f.is(<-unlocked, redlock.ErrLost)
		f.within(0, third+20*ms)
	})
}

// mortal is a connection of a program that may have exited.
type mortal struct {
	net.Conn
	exited *atomic.Bool
}

func (c mortal) Write(p []byte) (int, error) {
	if c.exited.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// A program exits right after its Unlock, on masters that answer one after the other. It leaves nothing,
// also if they have never seen the script of a release before.
func TestExitAfterUnlock(t *testing.T) {
	rows(t, scripted(3), map[string]redlock.Option{"Unlock": nil, "early": redlock.WithEarlyUnlock()}, func(f *client, opt redlock.Option) {
		var exited atomic.Bool
		var clients []redis.UniversalClient
		for i, n := range f.embedded.Nodes() {
			n.Delay(time.Duration(1+2*i) * ms)
			o := n.Options()
			dial := o.Dialer
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				return mortal{conn, &exited}, err
			}
			clients = append(clients, redis.NewClient(o))
			f.Cleanup(func() { _ = clients[i].Close() })
		}
		k := (&client{fleet: f.fleet}).open(redlock.New(clients, opt)).get(locking)
		time.Sleep(100 * ms)
		f.unlock(k)
		exited.Store(true)
		time.Sleep(sec)
		f.empty()
	})
}

// Nothing is sent by a closed Locker, or with a context that has ended.
func TestNothingIsSent(t *testing.T) {
	refuses := func(c *client, ctx context.Context, want ...error) {
		for range 20 { // select may choose either case
			for _, take := range []way{locking, trying, reading, acquiring(2), tryAcquiring(2)} {
				c.is(errOf(take(c, ctx)), want...)
			}
			c.is(errOf(c.Inspect(ctx, "x")), want...)
			c.is(errOf(c.Resume(ctx, "x", "value")), want...)
			c.is(errOf(multilock.New(c.Locker, "x", "y").TryLock(ctx)), want...)
			c.is(c.ForceUnlock(ctx, "x"), want...)
			c.is(c.Do(ctx, "x", nil), want...)
			c.is(c.TryDo(ctx, "x", nil), want...)
		}
		c.same("requests", c.total(), 0)
		c.idle()
	}
	modelled(3).run(t, "cancelled", func(c *client) { refuses(c, cancelled(0), canceled, errOwn) })
	modelled(3).run(t, "closed", func(c *client) {
		c.ok(c.Close())
		refuses(c, background, redlock.ErrClosed)
	})
}

// Close ends all waiters at once, in any state, and leaves nothing of theirs on the nodes.
func TestCloseEndsWaiters(t *testing.T) {
	each(t, modelled(5, every(7*ms)), steps(30, ms), func(c *client, at time.Duration) {
		c.seize(0, 0, 1, 2)
		waiters := []*waiter{c.ask(locking), c.ask(locking, redlock.Wait(time.Minute)), c.ask(reading)}
		closed := beginAfter(at, func(context.Context) error { return c.Close() })
		c.is(c.Do(c.ending(time.Hour), "x", nil), redlock.ErrClosed)
		for _, w := range waiters {
			c.is(w.err(), redlock.ErrClosed)
		}
		c.took(at)
		c.ok(closed())
		c.clean()
	})
}

// Close meets another call at one moment. Either may be first, so each race is run many times.
func TestCloseRaces(t *testing.T) {
	for name, race := range map[string]func(c *client){
		"with a win": func(c *client) {
			w := c.ask(trying)
			time.Sleep(4 * ms)
			c.ok(c.Close())
			if w.err() == nil {
				c.ended(w.k, redlock.ErrClosed)
			}
		},
		"with Unlock": func(c *client) {
			k, result := c.get(trying), make(chan error)
			go func() { result <- k.Unlock(background) }()
			c.ok(c.Close())
			if err := <-result; err != nil {
				c.is(err, redlock.ErrReleased, redlock.ErrClosed)
			}
		},
	} {
		for range 150 {
			modelled(3).run(t, name, func(c *client) {
				race(c)
				c.clean()
			})
		}
	}
}

// When Close returns, the waiters of a Locker that has its own nodes have left the queues.
func TestCloseOfALockerWithItsNodes(t *testing.T) {
	rows(t, scripted(3), map[string]way{"Lock": locking, "Fair": fairly}, func(holder *client, take way) {
		k, c := holder.hold(), holder.plain()
		w := c.ask(take)
		time.Sleep(500 * ms)
		c.same("places in the queues", c.queued(), 3)
		c.ok(c.Close())
		c.is(w.err(), redlock.ErrClosed)
		c.same("places in the queues", c.queued(), 0)
		c.done(k)
	})
}
