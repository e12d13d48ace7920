package multilock_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A set waits until all its names are free, and takes them then. Meanwhile it holds the others for short
// moments only, and the events tell the end of each. Each name has its own events of the call.
func TestWaits(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		waits := func(set *multilock.Set, busy site) {
			t.Helper()
			t.do(busy, "SET", "lock:y", "stranger")
			free, seen := time.Now().Add(2*time.Second), 0
			go func() {
				for time.Now().Before(free) {
					time.Sleep(20 * time.Millisecond)
					seen += len(a.Keys("lock:x")) + len(b.Keys("lock:x"))
				}
				t.check(seen <= 5, "held in %d of 100 looks", seen)
				t.do(busy, "DEL", "lock:y")
			}()
			t.unlock(t.lock(set))
			t.check(time.Since(free) >= 0 && time.Since(free) <= time.Second, "taken %v after it was free", time.Since(free))
			t.quiet()
		}
		waits(both(a), a)
		for _, kind := range []redlock.EventKind{
			redlock.AcquireStarted, redlock.WaitStarted, redlock.WaitEnded, redlock.AcquireEnded, redlock.ReleaseEnded,
		} {
			t.check(t.told(kind, "lock:x") == 1 && t.told(kind, "lock:y") == 1, "%v: not once for each name", kind)
		}
		waits(multilock.Join(multilock.On(a.l, "lock:y"), multilock.On(b.l, "lock:x")), a)
		waits(both(a, b), a)
		waits(both(a, b), b)
		t.check(t.told(redlock.AcquireEnded, "") == t.told(redlock.ReleaseEnded, ""), "by the events some are still held")
	})
}

// Wait and ctx limit the whole call, whichever member is held. The error is that of redlock's Lock.
func TestTotalWaitIsBounded(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		set := both(a, b)
		for _, busy := range []site{a, b} {
			t.do(busy, "SET", "lock:y", "stranger")
			began := time.Now()
			ends := func(at time.Duration, err error, kinds ...error) {
				t.Helper()
				t.is(err, kinds...)
				t.check(time.Since(began) == at, "ended at %v, want %v", time.Since(began), at)
			}
			ends(0, errOf(set.TryLock(t.Context(), redlock.Wait(time.Hour))), redlock.ErrHeld)
			ends(time.Second, errOf(set.Lock(t.Context(), redlock.Wait(time.Second))), redlock.ErrHeld)
			timed, cancel := context.WithTimeout(t.Context(), time.Second)
			ends(2*time.Second, errOf(set.Lock(timed)), redlock.ErrHeld, context.DeadlineExceeded)
			cancel()
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			ends(3*time.Second, errOf(set.Lock(ctx, redlock.Wait(time.Hour))), redlock.ErrHeld, context.Canceled)
			ends(3*time.Second, errOf(set.Lock(ctx)), context.Canceled)
			t.do(busy, "DEL", "lock:y")
			t.quiet()
		}
		// The cause of a ctx does not change which error is returned, even if it is ErrClosed.
		caused, end := context.WithCancelCause(t.Context())
		end(redlock.ErrClosed)
		t.is(errOf(set.TryLock(caused)), context.Canceled, redlock.ErrClosed)
		t.is(errOf(both(a).Lock(caused)), context.Canceled, redlock.ErrClosed)
	})
}

// The Lockers are asked in the same order, however the members are listed. If one in the middle fails, all
// is released, also what it granted, and those after it are not asked.
func TestMemberFailsInTheMiddle(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		c := t.site()
		c.onWire(func(op node.Op, _ int) { t.Errorf("the last one is asked: %v", op) })
		b.Node(0).Kill()
		b.Node(1).Kill()
		for i, set := range []*multilock.Set{both(a, b, c), both(b, c, a), both(c, b, a), both(c, a, b)} {
			_, err := set.TryLock(t.Context(), redlock.MinHold(ttl)) // which is for sets that were had
			t.is(err, redlock.ErrNoQuorum)
			var fault *redlock.NodeError
			t.check(errors.As(err, &fault) && (fault.Node == "site1" || fault.Node == "2"), "%v", err)
			t.check(t.told(redlock.AcquireEnded, "lock:x") == i+1, "the first one was not asked")
			t.quiet()
		}
		t.is(errOf(both(a, b, c).Lock(t.Context(), redlock.Wait(time.Second))), redlock.ErrNoQuorum)
		t.quiet()

		d := t.site() // with a fault that waiting does not cure, which ends the wait at once
		t.do(d, "RPUSH", "lock:y", "a list")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		t.is(errOf(both(a, d).Lock(ctx)), redlock.ErrNoQuorum)
		t.do(d, "DEL", "lock:y")
	})
}

// On slow nodes ctx ends in the middle of a round, or the first names are lost before the others are held.
func TestSlowNodes(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		for i, n := range append(a.Nodes(), b.Nodes()...) {
			n.Delay(time.Duration(i%3+1) * 5 * time.Millisecond)
		}
		for ms := range 50 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(ms)*time.Millisecond)
			k, err := both(a, b).Lock(ctx)
			cancel()
			if err == nil {
				t.unlock(k)
			} else {
				t.is(err, context.DeadlineExceeded)
			}
			t.quiet()
		}

		set := both(a, b, t.site(), t.site())
		t.unlock(t.lock(set))
		t.quiet() // all are connected
		for _, s := range t.sites {
			s.each(func(n *redlocktest.Node) { n.Delay(120 * time.Millisecond) })
		}
		began := time.Now()
		_, err := set.TryLock(t.Context(), redlock.Lease(520*time.Millisecond))
		t.is(err, redlock.ErrNoQuorum)
		took := time.Since(began)
		t.check(took == 4*240*time.Millisecond && strings.Contains(err.Error(), "expired before the rest was acquired"), "after %v: %v", took, err)
		t.check(!strings.Contains(err.Error(), "too late"), "a single attempt is reported as repeated: %v", err)
	})
}

// Many clients lock sets that overlap, at the same time. No name ever has two holders, and every client gets its set.
func TestOverlappingSets(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		var holders [8]atomic.Int64
		var users sync.WaitGroup
		for u := range uint64(8) {
			lockers, random := []*redlock.Locker{t.locker(a), t.locker(b)}, rand.New(rand.NewPCG(u, 1))
			users.Go(func() {
				for range 6 {
					var members []multilock.Member
					picked := random.Perm(len(holders))[:1+random.IntN(4)]
					for _, i := range picked {
						members = append(members, multilock.On(lockers[i%2], names(4)[i/2]))
					}
					k := t.lock(multilock.Join(members...))
					for _, i := range picked {
						t.check(holders[i].Add(1) == 1, "name %d has two holders", i)
						time.AfterFunc(time.Millisecond, func() { holders[i].Add(-1) })
					}
					time.Sleep(2 * time.Millisecond)
					t.unlock(k)
				}
			})
		}
		users.Wait()
	})
}

// Half of the sets queue at the second Locker when the others arrive at the first, so both queues move at once.
func TestSetsThatWaitAtDifferentLockersAreServedPromptly(t *testing.T) {
	const setsPerLocker = 6
	synctest.Test(t, func(tt *testing.T) {
		t := &bed{T: tt}
		// With short pauses, a few sets keep both queues filled.
		shortPauses := redlock.WithRetry(func(int) time.Duration { return time.Millisecond })
		a, b := t.site(shortPauses), t.site(shortPauses)
		for _, n := range append(a.Nodes(), b.Nodes()...) {
			n.Delay(time.Millisecond)
		}
		joined := multilock.Join(multilock.On(a.l, "lock:x"), multilock.On(b.l, "lock:y"))
		work := func(context.Context, *multilock.Lock) error { return nil }
		var sets sync.WaitGroup
		startSets := func() {
			for range setsPerLocker {
				sets.Go(func() {
					err := joined.Do(t.Context(), work, redlock.Wait(time.Second))
					t.check(err == nil, "a set was not served: %v", err)
				})
			}
			time.Sleep(300 * time.Millisecond)
		}
		second := t.lock(multilock.New(b.l, "lock:y"))
		startSets()
		first := t.lock(multilock.New(a.l, "lock:x"))
		startSets()

		released := time.Now()
		sets.Go(func() { t.unlock(first) })
		t.unlock(second)
		sets.Wait()
		t.check(time.Since(released) < 200*time.Millisecond, "served after %v", time.Since(released))
		t.quiet()
	})
}

func TestSetThatWaitsAtALaterLockerEndsWhenAnyIsClosed(t *testing.T) {
	for closed := range 2 {
		bubble(t, func(t *bed, a, b site) {
			t.do(b, "SET", "lock:y", "stranger")
			began := time.Now()
			time.AfterFunc(time.Second, func() { _ = t.sites[closed].l.Close() })
			t.is(errOf(both(a, b).Lock(t.Context(), redlock.Wait(3*time.Second))), redlock.ErrClosed)
			t.check(time.Since(began) == time.Second, "ended after %v", time.Since(began))
			t.do(b, "DEL", "lock:y")
		})
	}
}
