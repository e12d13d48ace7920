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
	. "github.com/quorumlock/redlock/redlock"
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
				c.is(err, ErrLost)
			default:
				c.is(err, ErrNoQuorum)
			}
			c.ended(k, ErrReleased)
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
			c.that((a == nil) != (b == nil) && cmp.Or(a, b) == ErrReleased, "Unlock twice: %v, %v", a, b)
		}
		c.same("releases", c.count(node.Release), 3*2000)
	})
}

// If no majority confirms the release, the error names the nodes. The lock is over all the same, and the
// nodes are released later.
func TestUnlockNotConfirmed(t *testing.T) {
	for took, s := range map[time.Duration]strike{nodeTimeout: hung, 0: dead, 10 * ms: faulty(errDown)} {
		modelled(5).play(t, func(c *client) {
			k := c.hold()
			c.set(s, 0, 3, 4)
			err := k.Unlock(background)
			c.is(err, ErrNoQuorum)
			c.took(took)
			c.blames(err, 0, 3, 4)
			c.ended(k, ErrReleased)
			c.is(k.Unlock(background), ErrReleased)
			time.Sleep(sec)
			c.same("nodes left", c.have(k.Value()), "[0 3 4]")
			c.clean()
		})
	}
}

// With a context that has ended, Unlock returns when all nodes have answered, so the program may exit, as
// after a signal. WithEarlyUnlock otherwise waits for no answer.
func TestUnlockWaitsFor(t *testing.T) {
	for name, r := range map[string]struct {
		opt            Option
		patience, took time.Duration
	}{
		"ctx over before":       {nil, 0, 10 * ms},
		"ctx over meanwhile":    {nil, 3 * ms, 10 * ms},
		"early":                 {WithEarlyUnlock(), time.Hour, 0},
		"early, ctx over after": {WithEarlyUnlock(), 0, 10 * ms},
	} {
		modelled(5, r.opt).run(t, name, func(c *client) {
			k := c.hold()
			c.ok(k.Unlock(c.ending(r.patience)))
			c.took(r.took)
			c.same("releases", c.count(node.Release), 5)
			c.ended(k, ErrReleased)
			c.is(k.Unlock(background), ErrReleased)
			c.at(10 * ms)
			c.empty()
		})
	}
	modelled(5).run(t, "hung nodes", func(c *client) {
		k := c.hold()
		c.set(hung, 0, 1, 2)
		c.is(k.Unlock(c.ending(0)), ErrNoQuorum, expired)
		c.took(nodeTimeout)
		c.clean()
	})
}

// A node that never had the lock helps to show a loss, or else that the name is free. If it refused the
// acquire, it is not asked, and another may have the lock there.
func TestUnlockOfAPartialLock(t *testing.T) {
	for i := range 4 {
		held, other := []time.Duration{600 * ms, ttl}[i/2], 1+i%2 // before and after a renewal has set it there
		rows(t, modelled(3), deadOrHung, func(c *client, away strike) {
			c.set(away, 0)
			k := c.get(trying)
			c.setAfter(300*ms, well)
			c.at(held)
			c.seize(time.Minute, 0, other)
			c.is(k.Unlock(background), ErrLost)
			c.clean()
		})
	}
	modelled(5).run(t, "not answered", func(c *client) {
		c.set(hung, 3, 4)
		k := c.get(trying)
		c.at(300 * ms) // their votes are unknown now
		c.set(well)
		c.set(dead, 0, 1)
		c.unlock(k)
		c.took(310 * ms)
		c.clean()
	})
	rows(t, modelled(5), map[string]func(c *client){
		"nothing was sent": func(c *client) { c.set(dead, 3, 4) },
		"refused":          func(c *client) { c.seize(time.Minute, 3, 4) },
	}, func(c *client, strike func(*client)) {
		strike(c)
		c.done(c.hold())
		c.same("releases", c.count(node.Release, 3, 4), 0)
	})
	modelled(5).run(t, "refused, and the stranger gets a majority", func(c *client) {
		c.seize(time.Minute, 3, 4)
		k := c.hold()
		c.seize(time.Minute, 0)
		c.is(k.Unlock(background), ErrLost)
	})
	modelled(3).run(t, "refused, and a node of the bare majority fails", func(c *client) {
		c.seize(10*ms, 2) // by a rival of that moment
		k := c.hold()
		c.set(dead, 0)
		c.unlock(k)
	})
	each(t, scripted(3), []int{1, 2}, func(c *client, seized int) { // a late grant of a hand-over is a grant
		c.embedded.Node(2).Delay(5 * ms)
		_, held, waits := c.behind()
		k := waits.after(held)
		time.Sleep(50 * ms)
		c.seize(time.Minute, seized)
		c.embedded.Node(0).Cut()
		c.is(k.Unlock(background), ErrNoQuorum)
	})
}

// What Unlock says of a lock on a bare majority, when something has happened to these two nodes. The third
// is dead, so it never had the lock, however many repairs were meant for it.
func TestUnlockOfABareMajority(t *testing.T) {
	type row struct {
		strike func(c *client)
		want   []error
	}
	rows(t, modelled(3), map[string]row{
		"a key is deleted":  {func(c *client) { c.del("x", 1) }, []error{ErrLost}},
		"a node is silent":  {func(c *client) { c.set(hung, 1) }, nil},
		"a node is emptied": {func(c *client) { c.masters[0].wipe(ttl, false) }, nil},
		"both are emptied": {func(c *client) {
			c.masters[0].wipe(ttl, false)
			c.masters[1].wipe(ttl, false)
		}, []error{ErrLost}},
	}, func(c *client, r row) {
		c.set(dead, 2)
		k := c.get(trying)
		c.ok(k.Extend(background))
		r.strike(c)
		c.is(k.Unlock(background), r.want...)
	})
	modelled(3).run(t, "an emptied node is asked once for a set", func(c *client) {
		c.set(dead, 2)
		set, err := multilock.New(c.Locker, "x", "y", "z").TryLock(background)
		c.ok(err)
		c.masters[0].wipe(ttl, false)
		c.ok(set.Unlock(background))
		c.same("questions", c.asked(node.Mark), 1)
	})
}

// After an Unlock that was not confirmed, Released says when other clients can take the lock.
func TestReleased(t *testing.T) {
	rows(t, scripted(5), map[string]way{"lock": trying, "reader": tryReading, "permit": tryAcquiring(2)}, func(c *client, take way) {
		k := c.get(take)
		released := func(want bool, kinds ...error) {
			c.Helper()
			got, err := k.Released(background)
			c.is(err, kinds...)
			c.same("Released", got, want)
		}
		released(false)
		c.set(hung, 0, 1, 2)
		c.is(k.Unlock(background), ErrNoQuorum)
		released(false, ErrNoQuorum)
		c.set(well)
		released(false)
		time.Sleep(ttl)
		released(true)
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
	rows(t, scripted(3), map[string]Option{"Unlock": nil, "early": WithEarlyUnlock()}, func(f *client, opt Option) {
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
		k := (&client{fleet: f.fleet}).open(New(clients, opt)).get(locking)
		time.Sleep(100 * ms)
		f.unlock(k)
		exited.Store(true)
		time.Sleep(sec)
		f.empty()
	})
}
