package redlock_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// An unlock after Until says that the lock was lost.
func TestUnlockExpired(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x", redlock.Lease(ttl))
		must(t, k, err)
		time.Sleep(time.Until(k.Until()))
		only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
		only(t, "Unlock again", k.Unlock(background), redlock.ErrLost)
		c.servers.quiet(t, "an expired lock")
	})
}

// All subsets of nodes have lost the value before the unlock, with and without a new
// holder, and one node may be dead. If no majority can have had the value, Unlock returns
// ErrLost. The new holder is unharmed, and the other nodes are released.
func TestUnlockEveryMaskGone(t *testing.T) {
	for i := range 12 {
		taken, dead := i%2 == 1, i/2-1
		t.Run(fmt.Sprintf("taken=%t, dead=%d", taken, dead), func(t *testing.T) {
			eachMask(t, func(t *testing.T, n int, gone []int) {
				if dead >= n {
					return
				}
				what := fmt.Sprintf("%d nodes, gone from %v", n, gone)
				c := newClient(t, n)
				k, err := c.TryLock(background, "x")
				must(t, k, err)
				time.Sleep(20 * ms)
				for _, i := range gone {
					c.servers[i].del("x")
				}
				if taken {
					c.servers.seize("x", time.Minute, gone...)
				}
				may, surely := n-len(gone), n-len(gone) // nodes that had it
				if dead >= 0 {
					c.links[dead].die()
					if slices.Contains(gone, dead) {
						may++
					} else {
						surely--
					}
				}
				err = k.Unlock(background)
				if surely >= quorum.Majority(n) {
					only(t, what, err)
				} else if may < quorum.Majority(n) {
					only(t, what, err, redlock.ErrLost)
				} else {
					only(t, what, err, redlock.ErrNoQuorum)
				}
				only(t, what+": Err", k.Err(), redlock.ErrReleased)
				c.each((*link).clear)
				c.servers.quiet(t, what)
				if taken {
					same(t, what+": nodes of the other", len(c.servers.have("x", stranger)), len(gone))
				}
			})
		})
	}
}

// Unlock of nil, a second Unlock, and many at the same time.
func TestUnlockTwice(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		var none *redlock.Lock
		only(t, "Unlock of nil", none.Unlock(background), redlock.ErrNotHeld)
		only(t, "Err of nil", none.Err(), redlock.ErrNotHeld)

		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		results := make(chan error)
		for range 10 {
			go func() { results <- k.Unlock(background) }()
		}
		released := 0
		for range 10 {
			if err := <-results; err == nil {
				released++
			} else {
				only(t, "Unlock", err, redlock.ErrReleased)
			}
		}
		same(t, "unlocks that did it", released, 1)
		only(t, "Unlock again", k.Unlock(background), redlock.ErrReleased)
		c.servers.quiet(t, "unlock")
		same(t, "releases", c.count(node.Release), 3)
	})
}

// The same with the shortest possible race, again and again.
func TestUnlockRace(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		c.each(func(n *link) { n.take(0, 0) })
		for range 2000 {
			k, err := c.TryLock(background, "x")
			must(t, k, err)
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
			if a, b := <-results, <-results; (a == nil) == (b == nil) {
				t.Fatalf("Unlock twice: %v, %v", a, b)
			}
		}
	})
}

// Unlock returns with the majority-th fastest node. A node that hangs does not delay it.
func TestUnlockConfirmedByTheMajority(t *testing.T) {
	for n := 1; n <= 5; n++ {
		bubble(t, fmt.Sprintf("N=%d", n), func(t *testing.T) {
			for _, p := range permutations(n) {
				c := newClient(t, n)
				k, err := c.TryLock(background, "x")
				must(t, k, err)
				time.Sleep(20 * ms)
				c.arrange(p)
				need := quorum.Majority(n)
				if need < n {
					c.links[p[n-1]].hang()
				}
				began := time.Now()
				only(t, "Unlock", k.Unlock(background))
				took(t, fmt.Sprint("Unlock ", p), began, time.Duration(3*need)*ms)
				c.links[p[n-1]].clear()
				c.servers.quiet(t, "Unlock") // the hung one too
			}
		})
	}
}

// If no majority confirms the release, Unlock returns an error that names the nodes. The
// lock is over all the same, and the nodes are released later.
func TestUnlockNotConfirmed(t *testing.T) {
	for name, c := range map[string]struct {
		strike func(*link)
		took   time.Duration
	}{
		"hung":   {(*link).hang, 250 * ms},
		"dead":   {(*link).die, 0},
		"faulty": {func(n *link) { n.fail(errDown, false) }, 10 * ms},
	} {
		bubble(t, name, func(t *testing.T) {
			l := newClient(t, 5)
			k, err := l.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(20 * ms)
			l.each(c.strike, 0, 3, 4)
			began := time.Now()
			err = k.Unlock(background)
			only(t, "Unlock", err, redlock.ErrNoQuorum)
			took(t, "Unlock", began, c.took)
			if named := l.servers.nodeErrors(err); !slices.Equal(named, []int{0, 3, 4}) {
				t.Errorf("names %v: %v", named, err)
			}
			only(t, "Err", k.Err(), redlock.ErrReleased)
			only(t, "Unlock again", k.Unlock(background), redlock.ErrReleased)
			time.Sleep(20 * ms)
			same(t, "nodes left", len(l.servers.have("x", k.Value())), 3)
			time.Sleep(time.Second)
			l.each((*link).clear)
			l.servers.quiet(t, "Unlock")
		})
	}
}

// Unlock sends all releases even if its context has ended. It returns when all nodes have
// answered, so the program may exit, as after a signal.
func TestUnlockWithDeadContext(t *testing.T) {
	for name, d := range map[string]time.Duration{"over before": 0, "over meanwhile": 3 * ms} {
		bubble(t, name, func(t *testing.T) {
			c := newClient(t, 5)
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(20 * ms)
			ctx, cancel := deadline(d)
			defer cancel()
			began := time.Now()
			err = k.Unlock(ctx)
			only(t, "Unlock", err)
			took(t, "Unlock", began, 10*ms) // the slowest node
			same(t, "releases", c.count(node.Release), 5)
			only(t, "Err", k.Err(), redlock.ErrReleased)
			want(t, "cause", context.Cause(k.Context()), redlock.ErrReleased)
			if left := c.servers.ours(""); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		})
	}
	bubble(t, "a hung node", func(t *testing.T) {
		c := newClient(t, 5)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		c.each((*link).hang, 0, 1, 2)
		ctx, cancel := deadline(0)
		defer cancel()
		began := time.Now()
		only(t, "Unlock", k.Unlock(ctx), redlock.ErrNoQuorum, context.DeadlineExceeded)
		took(t, "Unlock", began, 250*ms)
		c.each((*link).clear)
		c.servers.quiet(t, "Unlock")
	})
}

// A node that never had the lock helps to show a loss, or else that the name is free.
// If it refused the acquire, it is not asked, and another may have the lock there.
func TestUnlockOfAPartialLock(t *testing.T) {
	for how, away := range map[string]func(*link){"not answered": (*link).hang, "not sent": (*link).die} {
		for _, held := range []time.Duration{300 * ms, ttl} { // before and after a renewal has set it there
			for other := 1; other < 3; other++ {
				bubble(t, fmt.Sprint(how, ", and another has a majority after ", held), func(t *testing.T) {
					c := newClient(t, 3)
					away(c.links[0])
					k, err := c.TryLock(background, "x")
					must(t, k, err)
					time.Sleep(300 * ms)
					c.links[0].clear()
					time.Sleep(held)
					c.servers.seize("x", time.Minute, 0, other)
					only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
					c.servers.quiet(t, "Unlock")
				})
			}
		}
	}
	bubble(t, "not answered", func(t *testing.T) {
		c := newClient(t, 5)
		c.each((*link).hang, 3, 4)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(300 * ms) // their votes are unknown now
		c.each((*link).clear)
		c.each((*link).die, 0, 1)
		began := time.Now()
		only(t, "Unlock", k.Unlock(background))
		took(t, "Unlock", began, 10*ms)
		c.each((*link).clear)
		c.servers.quiet(t, "Unlock")
	})
	bubble(t, "refused", func(t *testing.T) {
		c := newClient(t, 5)
		c.servers.seize("x", time.Minute, 3, 4)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		only(t, "Unlock", k.Unlock(background))
		same(t, "releases on a stranger's node", c.links[3].count(node.Release), 0)
		c.servers.quiet(t, "Unlock")
		same(t, "nodes of the stranger", len(c.servers.have("x", stranger)), 2)

		k, err = c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		c.servers.seize("x", time.Minute, 0)
		only(t, "Unlock, when the stranger has a majority", k.Unlock(background), redlock.ErrLost)
	})
	bubble(t, "refused, and a node of the bare majority fails", func(t *testing.T) {
		c := newClient(t, 3)
		c.servers.seize("x", 10*ms, 2) // by a rival of that moment
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		c.links[0].die()
		only(t, "Unlock", k.Unlock(background))
	})
	for emptied, want := range map[int][]error{1: nil, 2: {redlock.ErrLost}} {
		bubble(t, fmt.Sprint("emptied of a bare majority: ", emptied), func(t *testing.T) {
			c := newClient(t, 3)
			c.links[2].die()
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			for _, s := range c.servers[:emptied] {
				s.wipe(ttl, false)
			}
			only(t, "Unlock", k.Unlock(background), want...)
		})
	}
	bubble(t, "an emptied node is asked once for a set", func(t *testing.T) {
		c := newClient(t, 3)
		c.links[2].die()
		k, err := multilock.New(c.Locker, "x", "y", "z").TryLock(background)
		only(t, "TryLock", err)
		c.servers[0].wipe(ttl, false)
		only(t, "Unlock", k.Unlock(background))
		same(t, "questions", c.links[0].count(node.Mark), 1)
	})
	bubble(t, "a late grant of a hand-over is a grant", func(t *testing.T) {
		for seized := 1; seized < 3; seized++ {
			f := newTelling(t, 3)
			f.Node(2).Delay(5 * ms)
			_, _, held, waits := f.pair()
			unlock(t, held)
			g := <-waits
			time.Sleep(50 * ms)
			f.Node(seized).Client().Set(background, "x", stranger, time.Minute)
			f.Node(0).Cut()
			only(t, "Unlock", g.k.Unlock(background), redlock.ErrNoQuorum)
		}
	})
	bubble(t, "a node that refuses a Downgrade had the lock", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		c.servers.seize("x", time.Minute, 0, 2)
		c.links[0].hang()
		go k.Downgrade(background)
		time.Sleep(ms / 2)
		only(t, "Unlock", k.Unlock(background), redlock.ErrNoQuorum)
	})
	bubble(t, "nothing was sent", func(t *testing.T) {
		c := newClient(t, 5)
		c.each((*link).die, 3, 4)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		only(t, "Unlock", k.Unlock(background))
		same(t, "releases", c.links[3].count(node.Release)+c.links[4].count(node.Release), 0)
		c.each((*link).clear)
		c.servers.quiet(t, "Unlock")
	})
}

// With the option, Unlock waits for no answer, and the nodes are released all the same.
func TestEarlyUnlock(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 5, redlock.WithEarlyUnlock())
		for _, over := range []bool{false, true} {
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(20 * ms)
			ctx, cancel := context.WithCancel(background)
			if over {
				cancel()
			}
			began := time.Now()
			only(t, "Unlock", k.Unlock(ctx))
			cancel()
			if over {
				took(t, "Unlock with a ctx that has ended", began, 10*ms) // the slowest node
			} else {
				took(t, "Unlock", began, 0)
			}
			only(t, "Unlock again", k.Unlock(background), redlock.ErrReleased)
			time.Sleep(20 * ms)
			if left := c.servers.ours(""); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		}
	})
}
