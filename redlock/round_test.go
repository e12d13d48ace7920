package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// everySplit plays f on 1 to 5 nodes, for each way to put them into so many groups.
func everySplit(t *testing.T, groups int, f func(c *client, in [][]int)) {
	for n, ways := 1, groups; n <= 5; n, ways = n+1, ways*groups {
		for code := range ways {
			in := slices.Repeat([][]int{{}}, groups) // empty, and so not all
			for i, rest := 0, code; i < n; i, rest = i+1, rest/groups {
				in[rest%groups] = append(in[rest%groups], i)
			}
			modelled(n, unobserved).run(t, fmt.Sprint(in), func(c *client) { f(c, in) })
		}
	}
}

// everyOrder plays f on 1 to 5 nodes, with round trips of 3, 6, 9 … ms in each order.
func everyOrder(t *testing.T, f func(c *client, slowest int)) {
	for orders := [][]int{{0}}; len(orders[0]) <= 5; {
		var longer [][]int
		for _, order := range orders {
			modelled(len(order), unobserved).run(t, fmt.Sprint(order), func(c *client) {
				for rank, i := range order {
					c.set(takes(time.Duration(rank+1)*ms, time.Duration(rank+1)*2*ms), i)
				}
				f(c, order[len(order)-1])
			})
			for at := range len(order) + 1 {
				longer = append(longer, slices.Insert(slices.Clone(order), at, len(order)))
			}
		}
		orders = longer
	}
}

// R4: a call returns with the answer that decides it, in whatever order the nodes are asked.
func TestDecidedByTheMajority(t *testing.T) {
	everyOrder(t, func(c *client, slowest int) {
		n, need := len(c.links), c.majority()
		k := c.get(trying)
		c.took(time.Duration(3*need) * ms)
		c.until(k, valid)
		time.Sleep(20 * ms)
		c.same("nodes that have granted in the end", len(c.have(k.Value())), n)
		if need < n {
			c.set(hung, slowest)
		}
		c.start()
		c.unlock(k)
		c.took(time.Duration(3*need) * ms)
		c.seize(time.Minute)
		c.at(20 * ms)
		c.start()
		c.is(c.err(trying), redlock.ErrHeld)
		c.took(time.Duration(3*(n-need+1)) * ms)
		c.clean()
	})
}

// Each node is free, held by a stranger, or hangs. With an even N, a tie is a loss. The keys of the
// stranger keep their values and TTLs.
func TestEveryMixture(t *testing.T) {
	everySplit(t, 3, func(c *client, in [][]int) {
		n, free, held, away := len(c.links), in[0], in[1], in[2]
		c.seize(time.Minute, held...)
		c.set(hung, away...)
		k, err := trying(c, background)
		if len(away) == 0 {
			c.within(0, time.Duration(2*n)*ms)
		}
		switch {
		case len(free) >= c.majority():
			time.Sleep(100 * ms) // late grants
			c.same("nodes", c.have(c.must(k, err).Value()), free)
			c.unlock(k)
		case len(held) > n-c.majority():
			c.is(err, redlock.ErrHeld)
		case len(held) == 0:
			c.is(err, redlock.ErrNoQuorum)
		default:
			c.that(err != nil, "won")
		}
		c.clean()
		c.same("nodes of the stranger", c.have(stranger), held)
		for _, i := range held {
			c.same("its expiry", c.expiry(i), time.Minute)
		}
	})
}

// Nobody waits for a minority that is down. A majority costs at most a node timeout, and is named.
func TestEveryMaskDown(t *testing.T) {
	for name, down := range map[string]struct {
		strike      strike
		least, most time.Duration
	}{
		"dead":       {dead, 0, 0},
		"hung":       {hung, nodeTimeout, nodeTimeout},
		"reply lost": {loses(node.Acquire, lostReply), nodeTimeout, nodeTimeout},
		"faulty":     {faulty(errors.New("LOADING")), 0, 10 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			everySplit(t, 2, func(c *client, in [][]int) {
				defer c.clean()
				c.set(down.strike, in[1]...)
				k, err := trying(c, background)
				if slowest := time.Duration(2*len(c.links)) * ms; len(in[0]) >= c.majority() {
					c.within(0, slowest)
					c.start()
					c.unlock(c.must(k, err))
					c.within(0, slowest)
					return
				}
				c.is(err, redlock.ErrNoQuorum)
				c.within(down.least, down.most)
				named := blamed(err)
				wrong := slices.ContainsFunc(named, func(i int) bool { return slices.Contains(in[0], i) })
				c.that(len(named) > len(c.links)-c.majority() && !wrong, "names %v", named)
			})
		})
	}
}

// WithKeyPrefix is put before every name. Without it the name is the key (R2).
func TestKeyPrefix(t *testing.T) {
	modelled(3, redlock.WithKeyPrefix("lock:")).play(t, func(c *client) {
		plain := c.client()
		c.same("Name", c.hold().Name(), "x")
		c.same("nodes", len(c.have(plain.hold().Value())), 3)
		c.is(errOf(plain.TryLock(background, "lock:x")), redlock.ErrHeld)
	})
}

// R1: no value is used twice, not even in the rounds of one Lock.
func TestEachAttemptHasItsOwnValue(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.seize(sec, 0, 1)
		c.get(locking)
		values := map[string]bool{}
		for _, s := range c.sent(node.Acquire, 0) {
			c.that(!values[s.Value] && len(s.Value) >= protocol.LockerIDLength+27, "value %q is used again, or has less than 160 bits", s.Value)
			values[s.Value] = true
		}
		c.that(len(values) >= 5, "only %d attempts", len(values))
	})
}

// The error of a node can be found with errors.As and errors.Is. A text has the name of the package once.
func TestNodeErrors(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.set(dead, 1)
		c.set(faulty(expired), 2) // no node should say that
		err := c.err(trying)
		c.is(err, redlock.ErrNoQuorum, errDown, expired)
		c.same("text", err, "redlock: no quorum: 2 of 3 nodes did not vote (quorum is 2); node node2:6379: connection refused; "+
			"node node3:6379: context deadline exceeded")
		first, _ := errors.AsType[*redlock.NodeError](err)
		c.same("errors.As", first, "redlock: node node2:6379: connection refused")
		c.same("text", &redlock.NodeError{"a:1", redlock.ErrDuplicateNode}, "redlock: node a:1: two of the nodes are the same server")
	})
}

// A cancel at any millisecond of a round leaves no key, no renewal, and no request that could still set one.
func TestCancelAtEveryMillisecond(t *testing.T) {
	for name, strike := range map[string]func(c *client){
		"in order":   func(*client) {},
		"overtaking": func(c *client) { c.set(overtaken, 1, 2, 3, 4) },
		"no replies": func(c *client) { c.set(loses(node.Acquire, lostReply), 0, 2, 4) },
		"overdue":    func(c *client) { c.set(overdue, 2, 3, 4) },
		"two hung, one slow": func(c *client) {
			c.set(hung, 0, 1)
			c.set(takes(12*ms, 15*ms), 2)
		},
	} {
		for _, at := range steps(45, ms) {
			t.Run(fmt.Sprint(name, " ", at), func(t *testing.T) {
				rows(t, modelled(5, unobserved), lockOrTry, func(c *client, take way) {
					strike(c)
					ctx := cancelled(at)
					if k, err := take(c, ctx); err == nil {
						c.unlock(k)
					} else if ctx.Err() != nil {
						c.took(at)
						c.that(errors.Is(err, canceled) && errors.Is(err, errOwn), "error %v", err)
					}
					c.clean()
					c.silent(ttl)
				})
			})
		}
	}
}

// Calls that really run at the same time leave nothing. This is for -race.
func TestAllCallsAtOnce(t *testing.T) {
	for n := range 300 {
		modelled(3, unobserved).play(t, func(c *client) {
			c.set(takes(0, 0))
			c.set(dead, 2) // so that an extension repairs it
			k := c.get(trying)
			c.set(well)
			c.masters[0].outrun(time.Duration(n%2) * ms)
			calls := []func(){
				func() { _ = k.Extend(background) },
				func() { _ = k.Downgrade(background) },
				func() { _, _, _ = k.Token(), k.Reason(), k.Until() },
				func() { _ = k.Unlock(background) },
				func() { _ = c.Close() },
			}
			var wg sync.WaitGroup
			for i := range calls {
				wg.Go(calls[(i+n)%len(calls)])
			}
			wg.Wait()
			c.clean()
		})
	}
}

// Ten clients start the same job within 4 ms, each with one try. The nodes are 10 ms away. One gets the
// lock, however the votes are split, and also if the clients have other TTLs, or other names for the nodes.
func TestOneOfThoseWhoTryAtOnce(t *testing.T) {
	each(t, modelled(5), []string{"alike", "other names", "other TTLs"}, func(f *client, how string) {
		dice := newDice(1)
		var clients []*client
		for i := range 10 {
			c := f.client(unobserved)
			c.set(func(w *weather) {
				w.delay = func(node.Request) (there, back time.Duration) { return 8*ms + dice.upTo(4*ms), 8*ms + dice.upTo(4*ms) }
			})
			for j := 0; j < 5 && i%2 == 1 && how == "other names"; j++ {
				c.links[j].name = "abcde"[j : j+1]
			}
			clients = append(clients, c)
		}
		for range 100 {
			var tries []*waiter
			for i, c := range clients {
				tries = append(tries, c.ask(func(c *client, ctx context.Context, _ ...redlock.LockOption) (*redlock.Lock, error) {
					time.Sleep(dice.upTo(4 * ms))
					if i%2 == 1 && how == "other TTLs" {
						return trying(c, ctx, redlock.Lease(3*sec))
					}
					return trying(c, ctx)
				}))
			}
			won := slices.DeleteFunc(tries, func(w *waiter) bool { return errors.Is(w.err(), redlock.ErrHeld) })
			if len(won) != 1 {
				f.Fatalf("%d of 10 were not told that it is held", len(won))
			}
			f.unlock(won[0].lock())
			time.Sleep(sec)
		}
	})
}

// Two clients try at once. Each is near to another node, and the third node is away, so every round that
// both make together ends in a draw. Their TTLs may differ, and so may their addresses for the nodes.
func TestOneOfTwoThatAreNearToOtherNodes(t *testing.T) {
	for i := range 60 {
		take, other := on(fmt.Sprint("job", i/3), (*redlock.Locker).TryLock), []time.Duration{ttl, ttl + 100*ms, 2 * ttl}[i%3]
		// The last TTL is above the MaxTTL of a.
		rows(t, modelled(3, redlock.WithMaxTTL(ttl+100*ms), every(4*ms)), deadOrHung, func(a *client, away strike) {
			b := a.client(redlock.WithMaxTTL(2*ttl), every(12*ms)) // in place of pauses that differ at random
			b.set(takes(2*ms, 2*ms), 0)
			b.set(takes(ms, ms), 1)
			for j, n := range b.links[:i%2*3] {
				n.host = fmt.Sprintf("host%d:6379", j)
			}
			a.set(away, 2)
			b.set(away, 2)
			first, err := a.ask(take), b.err(take, redlock.TTL(other))
			a.that((first.err() == nil) != (err == nil), "errors %v and %v", first.err(), err)
		})
	}
}
