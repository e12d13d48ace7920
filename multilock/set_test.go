package multilock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// All names are taken or none, and each becomes a lock with a value of its own. They share a token. If the
// nodes have different counters, a majority has it for each name before the set is returned (R10).
func TestAllOrNothing(t *testing.T) {
	bubble(t, func(t *bed, a, _ site) {
		theirs, list := t.locker(a), []string{"lock:b", "lock:a", "lock:c"}
		ahead := uint64(time.Now().Add(20 * time.Second).UnixMicro())
		for i, n := range a.Nodes() {
			t.is(n.Client().Do(t.Context(), "ZADD", keyspace.Counters, ahead+uint64(i), keyspace.CounterMember("lock:a")).Err())
		}
		set := multilock.New(a.l, list...)
		k, seen := t.lock(set, redlock.Meta("m")), map[string]bool{}
		for i, lock := range k.Locks() {
			t.check(lock.Name() == list[i] && lock.Token() == k.Token() && k.Token() > ahead, "%s has token %d", lock.Name(), lock.Token())
			without := slices.DeleteFunc(a.Nodes(), func(n *redlocktest.Node) bool {
				return uint64(n.Client().ZScore(t.Context(), keyspace.Counters, keyspace.CounterMember(list[i])).Val()) >= k.Token()
			})
			t.check(len(without) <= 1, "no majority has the token of %s", list[i])
			state, err := theirs.Inspect(t.Context(), list[i])
			t.check(state.Value == lock.Value() && state.Meta == "m" && !seen[state.Value], "%+v, %v", state, err)
			seen[state.Value] = true
		}
		_, err := multilock.New(theirs, "lock:x", "lock:c", "lock:y").TryLock(t.Context())
		t.is(err, redlock.ErrHeld)
		t.check(strings.Contains(err.Error(), `"lock:c"`) && !strings.Contains(err.Error(), "lock:x"), "the name in the way: %v", err)
		t.is(errOf(set.TryLock(t.Context())), redlock.ErrHeld)

		t.unlock(k)
		t.is(context.Cause(k.Context()), redlock.ErrReleased)
		t.is(k.Err(), redlock.ErrReleased)
		t.is(k.Unlock(t.Context()), redlock.ErrReleased)
		next := t.lock(multilock.New(theirs, "lock:c"))
		t.check(next.Token() > k.Token(), "token %d after %d", next.Token(), k.Token())
		t.unlock(next)
		t.is((*multilock.Lock)(nil).Unlock(t.Context()), redlock.ErrNotHeld)
		t.is(new(multilock.Lock).Extend(t.Context()), redlock.ErrNotHeld) // as a mock returns it
	})
}

// A set takes one round trip: each node gets one request for 100 names.
func TestOneRoundTrip(t *testing.T) {
	bubble(t, func(t *bed, a, _ site) {
		set := multilock.New(a.l, names(100)...)
		k := t.lock(set)
		time.Sleep(1500 * time.Millisecond) // all nodes know the scripts, also the one by which a Locker looks after them
		t.unlock(k)
		t.quiet()
		var asked atomic.Int64
		a.onWire(func(op node.Op, values int) {
			t.check(op == node.Release || op == node.AcquireAll && values == 100 && asked.Add(1) <= 3, "%v of %d", op, values)
		})
		k = t.lock(set)
		time.Sleep(time.Second)
		t.check(len(a.Keys("lock:*")) == 100 && asked.Load() == 3, "%d keys by %d requests", len(a.Keys("lock:*")), asked.Load())
		t.unlock(k)
	})
}

// Some nodes have a name of the set that somebody else holds, or are silent and execute later what they
// were sent. The set is won and renewed if a majority is left. Otherwise it is lost. No key is left.
func TestEveryMask(t *testing.T) {
	bubble(t, func(t *bed, a, _ site) {
		set := multilock.New(a.l, names(3)...)
		for _, lost := range []error{redlock.ErrHeld, redlock.ErrNoQuorum} {
			for _, bad := range [][]int{{0}, {1}, {2}, {0, 1}, {0, 2}, {1, 2}, {0, 1, 2}} {
				for _, i := range bad {
					if lost == redlock.ErrNoQuorum {
						a.Node(i).Pause()
					} else { // not the same name everywhere
						t.is(a.Node(i).Client().Set(t.Context(), names(3)[i], "stranger", 0).Err())
					}
				}
				if len(bad) == 1 {
					k, err := set.TryLock(t.Context())
					t.is(err)
					time.Sleep(ttl)
					t.unlock(k)
				}
				for tries := 0; len(bad) > 1 && tries < 5; tries++ { // the silent are left out, which is known when the others are asked
					t.is(errOf(set.TryLock(t.Context())), lost)
					time.Sleep(300 * time.Millisecond) // the keys of this try are released
				}
				a.each((*redlocktest.Node).Resume)
				time.Sleep(3 * time.Second) // a node that was left out is back
				for _, i := range bad {
					value := a.Node(i).Client().GetDel(t.Context(), names(3)[i]).Val()
					t.check((value == "stranger") == (lost == redlock.ErrHeld), "%v: node %d has %q", bad, i, value)
				}
				t.quiet()
			}
		}
	})
}

// All faults are reported together, each once, and no node is asked.
func TestFaults(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		refused := func(set *multilock.Set, opts []redlock.LockOption, faults ...string) {
			t.Helper()
			for _, take := range []func(context.Context, ...redlock.LockOption) (*multilock.Lock, error){set.Lock, set.TryLock} {
				k, err := take(t.Context(), opts...)
				t.is(err, redlock.ErrConfig)
				t.check(k == nil && strings.Count(err.Error(), ";") < len(faults), "a lock, or more faults: %q", err)
				for _, fault := range faults {
					t.check(strings.Count(err.Error(), fault) == 1, "%q is not once in %q", fault, err)
				}
			}
		}
		l, on := a.l, multilock.On
		twin, prefixed := t.locker(a), t.locker(a, redlock.WithKeyPrefix("b/"))
		refused(multilock.New(l), nil, "at least one lock name")
		refused(multilock.Join(), nil, "at least one lock name")
		refused(multilock.New(l, "a", "", "b", "a", "a", "b", "", "redlock:epoch"), []redlock.LockOption{redlock.Lease(-1), redlock.Wait(-1)},
			"lock name is empty", `duplicate lock name "a"`, `duplicate lock name "b"`, `"redlock:epoch"`, "Lease -1ns", "Wait -1ns")
		refused(multilock.New(l, append(names(100), "")...), nil, "too many lock names (101)", "100", "lock name is empty")
		refused(multilock.New(l, "a"), []redlock.LockOption{redlock.Reentrant()}, "Reentrant")
		refused(multilock.New(nil, "a", ""), nil, `the Locker for lock "a" is nil`, `the Locker for lock "" is nil`)
		refused(multilock.Join(on(l, "a"), on(b.l, ""), on(l, "a"), on(nil, "b")), []redlock.LockOption{redlock.MaxHold(-1)},
			`duplicate lock name "a"`, "lock name is empty", `the Locker for lock "b" is nil`, "MaxHold -1ns")
		refused(multilock.Join(on(l, "a"), on(b.l, "a"), on(twin, "b"), on(twin, "a"), on(prefixed, "c"), on(l, "b/c")), nil,
			`"a" and "a" refer to the same lock`, `"b/c" and "c" refer to the same lock`)
		for _, n := range []int{0, -1, 6} {
			refused(multilock.Permits(l.Semaphore("pool", 5), n), nil, "of 5 permits")
		}
		t.check(len(a.Keys("*")) == 2, "more keys than the epoch and the identity: %v", a.Keys("*"))
		t.unlock(t.lock(multilock.Join(on(l, "a"), on(b.l, "a"), on(twin, "b"))))
	})
}

// Each database of a server has its own locks.
func TestDatabases(tt *testing.T) {
	t := &bed{T: tt}
	url := redlocktest.New(t, 1).Node(0).URL()
	var sites []site
	for db := range 3 {
		l, err := redlock.Open([]string{fmt.Sprint(url, "/", db)}, redlock.WithNodeTimeout(3*time.Second), redlock.WithoutRestartGuard())
		t.is(err)
		defer l.Close()
		sites = append(sites, site{l: l})
	}
	k := t.lock(both(sites...))
	t.is(errOf(both(sites[2]).TryLock(t.Context())), redlock.ErrHeld)
	t.unlock(k)
}

// Several permits are taken all or none, and released together.
func TestPermits(t *testing.T) {
	bubble(t, func(t *bed, a, _ site) {
		s := a.l.Semaphore("pool", 5)
		permit := func(i int) string { return fmt.Sprint("pool:{pool}:permit:", i) }
		two, all, began := t.lock(multilock.Permits(s, 2)), multilock.Permits(s, 5), time.Now()
		t.is(errOf(multilock.Permits(s, 4).TryLock(t.Context())), redlock.ErrHeld)
		three := t.lock(multilock.Permits(s, 3))
		t.is(errOf(s.TryAcquire(t.Context())), redlock.ErrHeld)
		time.AfterFunc(time.Second, func() { t.unlock(two) })
		time.AfterFunc(2*time.Second, func() { t.unlock(three) })
		t.unlock(t.lock(all))
		t.check(time.Since(began) >= 2*time.Second, "5 while 3 are held")

		// Each permit is free on a majority, but only one node has them all. They are then taken one by one.
		time.Sleep(time.Second)
		for i, n := range a.Nodes()[:2] {
			t.is(n.Client().Set(t.Context(), permit(i), "left", time.Hour).Err())
		}
		k, err := all.TryLock(t.Context())
		t.is(err)
		t.unlock(k)
		fails := func(afterTheFirst func(), want error) {
			time.Sleep(2 * time.Second)
			var asked atomic.Int64
			a.onWire(func(op node.Op, _ int) {
				if op != node.Acquire {
					return
				}
				request := asked.Add(1)
				if request == 4 {
					go afterTheFirst()
				}
				if request >= 4 { // All later requests wait, since any two nodes would grant the remaining permits at once.
					time.Sleep(time.Millisecond)
				}
			})
			t.is(errOf(all.TryLock(t.Context())), want)
		}
		fails(func() {
			for i := range 15 {
				a.Node(i/5).Client().SetNX(t.Context(), permit(i%5), "other", time.Second)
			}
		}, redlock.ErrHeld)
		fails(func() { _ = a.l.Close() }, redlock.ErrClosed)
		time.Sleep(2 * time.Second)
		t.check(t.told(redlock.AcquireEnded, "") == t.told(redlock.ReleaseEnded, ""), "by the events some are still held")
	})
}

// A Fair set keeps its free name from later callers. It must be able to queue for all its names.
func TestFairSet(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		theirs := t.locker(a)
		held := t.lock(multilock.New(theirs, "x"))
		served := make(chan *multilock.Lock)
		go func() { served <- t.lock(multilock.New(a.l, "x", "y"), redlock.Fair()) }()
		time.Sleep(100 * time.Millisecond)
		t.is(errOf(theirs.Lock(t.Context(), "y", redlock.Wait(time.Second/2))), redlock.ErrHeld)
		t.unlock(held)
		t.unlock(<-served)

		t.unlock(t.lock(multilock.Permits(a.l.Semaphore("pool", 3), 2), redlock.Fair()))
		joined := multilock.Join(multilock.On(a.l, "x"), multilock.On(b.l, "y"))
		t.is(errOf(joined.Lock(t.Context(), redlock.Fair())), redlock.ErrConfig)
	})
}
