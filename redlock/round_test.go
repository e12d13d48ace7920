package redlock_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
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
		c.is(c.err(trying), ErrHeld)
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
			c.is(err, ErrHeld)
		case len(held) == 0:
			c.is(err, ErrNoQuorum)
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
				c.is(err, ErrNoQuorum)
				c.within(down.least, down.most)
				named := blamed(err)
				wrong := slices.ContainsFunc(named, func(i int) bool { return slices.Contains(in[0], i) })
				c.that(len(named) > len(c.links)-c.majority() && !wrong, "names %v", named)
			})
		})
	}
}

// The error names each node that failed, with its fault, and the package only once.
func TestNodeErrors(t *testing.T) {
	modelled(5).run(t, "no quorum", func(c *client) {
		oom := errors.New("OOM command not allowed")
		c.set(dead, 1)
		c.set(faulty(oom), 3)
		c.set(hung, 4)
		err := c.err(trying)
		c.is(err, ErrNoQuorum, oom, errDown, errSilence)
		c.same("text", err, "redlock: no quorum: 3 of 5 nodes did not vote, 3 must; node node2:6379: connection refused; "+
			"node node4:6379: OOM command not allowed; node node5:6379: no answer in time")
		first, _ := errors.AsType[*NodeError](err)
		c.same("errors.As", first, "redlock: node node2:6379: connection refused")
		c.same("of an error of ours", &NodeError{"a:1", ErrDuplicateNode}, "redlock: node a:1: two of the nodes are the same server")
	})
	modelled(5).run(t, "held", func(c *client) {
		c.seize(time.Minute, 0, 1, 2)
		c.set(dead, 3)
		err := c.err(trying)
		c.is(err, ErrHeld, errDown)
		c.blames(err, 3)
	})
	modelled(3).run(t, "time-outs of nodes are not the caller's", func(c *client) {
		c.set(hung)
		c.is(errOf(trying(c, c.ending(time.Minute))), ErrNoQuorum)
		c.is(errOf(locking(c, c.ending(time.Minute), Wait(sec))), ErrNoQuorum)
		c.set(well)
		c.set(faulty(expired)) // no node should do that
		c.is(c.err(trying), ErrNoQuorum, expired)
	})
}

// TryLock on a held name makes one round, whatever its Wait. Locks are independent of each other, also
// successive ones on a name.
func TestTryLockHeld(t *testing.T) {
	modelled(5).play(t, func(c *client) {
		old := c.hold()
		c.is(c.err(trying), ErrHeld)
		c.took(6 * ms)
		c.is(c.err(trying, Wait(time.Hour)), ErrHeld)
		c.same("rounds", c.asked(node.Acquire), 3)
		other := c.get(on("y", (*Locker).TryLock))
		c.unlock(old)
		c.same("locks in the Locker", c.Held(), 1)
		time.Sleep(10 * ms)
		k := c.hold()
		c.is(old.Unlock(background), ErrReleased)
		time.Sleep(20 * ms)
		c.same("nodes", len(c.have(k.Value())), 5)
		c.done(k, other)
	})
}

// An expired lock can be taken. Its holder has known since before that it is lost.
func TestExpiredCanBeTaken(t *testing.T) {
	modelled(5).play(t, func(gone *client) {
		k, next := gone.get(trying), gone.client()
		gone.setAfter(20*ms, hung)
		gone.at(ttl - ms) // the third key expires 4 ms later
		gone.ended(k, ErrLost)
		next.is(next.err(trying), ErrHeld)
		time.Sleep(10 * ms)
		taken := next.get(trying)
		gone.is(k.Unlock(background), ErrLost)
		gone.set(well)
		time.Sleep(sec) // the releases of the first lock are repeated
		next.same("nodes", len(next.have(taken.Value())), 5)
	})
}

// WithKeyPrefix is put before every name. Without it the name is the key (R2).
func TestKeyPrefix(t *testing.T) {
	modelled(3, WithKeyPrefix("lock:")).play(t, func(c *client) {
		plain := c.client()
		c.same("Name", c.hold().Name(), "x")
		c.same("nodes", len(c.have(plain.hold().Value())), 3)
		c.is(errOf(plain.TryLock(background, "lock:x")), ErrHeld)
	})
}

// R1: no value is used twice, not even in the rounds of one Lock.
func TestEachAttemptHasItsOwnValue(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.seize(sec, 0, 1)
		c.get(locking)
		values := map[string]bool{}
		for _, s := range c.sent(node.Acquire, 0) {
			c.that(!values[s.Value] && len(s.Value) >= node.LockerID+27, "value %q is used again, or has less than 160 bits", s.Value)
			values[s.Value] = true
		}
		c.that(len(values) >= 5, "only %d attempts", len(values))
	})
}

// shortLived are options with which a lock is valid for 97 of 100 ms.
var shortLived = []Option{WithTTL(100 * ms), WithNodeTimeout(10 * ms)}

// No lock is returned whose validity is used up. Its keys are released.
func TestNeverReturnedUsedUp(t *testing.T) {
	each(t, modelled(5, shortLived...), []time.Duration{96 * ms, 97*ms - 1, 97 * ms, 98 * ms, 200 * ms}, func(c *client, trip time.Duration) {
		c.set(takes(0, trip), 2, 3, 4)
		k, err := trying(c, background)
		c.took(trip)
		if trip < 97*ms {
			c.until(c.must(k, err), 97*ms)
			c.unlock(k)
		} else {
			c.is(err, ErrNoQuorum)
		}
		time.Sleep(20 * ms)
		c.empty()
	})
	// The first vote after the end decides the round, although others are pending.
	each(t, modelled(5, shortLived...), []time.Duration{97 * ms, 98 * ms}, func(c *client, trip time.Duration) {
		c.set(takes(0, trip), 1)
		c.set(takes(0, 200*ms), 2, 3, 4)
		err := c.err(trying)
		c.took(trip)
		c.is(err, ErrNoQuorum)
		c.says(err, "validity")
	})
	modelled(3, shortLived...).run(t, "Lock makes another round", func(c *client) {
		c.set(takes(50*ms, 60*ms))
		c.setAfter(100*ms, takes(ms, ms))
		k := c.get(locking)
		c.same("rounds", len(c.rounds()), 2)
		c.until(k, c.rounds()[1]+97*ms)
	})
}

// The process is suspended between the grants of a majority and the return of the call.
func TestSuspendedBeforeTheReturn(t *testing.T) {
	suspend := func(c *client) {
		c.set(takes(0, 0), 0, 1)
		c.set(stalls(98*ms), 2)
		c.setAfter(50*ms, well)
	}
	modelled(3, shortLived...).run(t, "TryLock", func(c *client) {
		suspend(c)
		c.is(c.err(trying), ErrNoQuorum)
		c.same("nodes that still have it", len(c.left()), 1) // the third takes 3 ms
	})
	modelled(3, shortLived...).run(t, "Lock", func(c *client) {
		suspend(c)
		c.ok(c.get(locking).Err())
		c.same("rounds", len(c.rounds()), 2)
	})
}

// R3: validity counts from before the first request. Here the process is suspended after it, and the TTL
// on the first node has started.
func TestValidityCountsFromBeforeTheSends(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.set(stalls(sec), 0)
		k := c.get(trying)
		c.took(sec + 4*ms)
		c.until(k, valid)
		c.same("expiry", c.expiry(0), ttl+ms)
		c.start()
		c.ok(k.Extend(background))
		c.until(k, valid)
	})
}

func TestUntilFollowsOptions(t *testing.T) {
	for lease, until := range map[time.Duration]time.Duration{ttl: 7498 * ms, 40 * sec: 29998 * ms} {
		modelled(3, WithDrift(0.25), WithMaxTTL(time.Minute)).play(t, func(c *client) {
			c.until(c.get(trying, Lease(lease)), until)
			c.same("expiry", c.expiry(0), lease+ms)
		})
	}
}
