package multilock_test

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A set renews itself. If one name is lost, which the next renewal notices, all are.
func TestLossOfOne(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		for _, set := range []*multilock.Set{both(a), multilock.Join(multilock.On(b.l, "lock:x"), multilock.On(a.l, "lock:y"))} {
			k := t.lock(set)
			time.Sleep(2 * ttl)
			t.check(k.Err() == nil && time.Until(k.Until()) > valid/2, "%v, with %v left", k.Err(), time.Until(k.Until()))
			t.do(a, "DEL", "lock:y")
			time.Sleep(ttl/3 + time.Second)
			t.is(context.Cause(k.Context()), redlock.ErrLost)
			t.is(k.Err(), redlock.ErrLost)
			t.check(len(a.Keys("lock:x"))+len(b.Keys("lock:x")) == 1, "nothing keeps others out until the Until that was told")
			for _, lock := range k.Locks() {
				t.is(lock.Err(), redlock.ErrLost)
				why := lock.Reason().Error()
				t.check(strings.Contains(why, `"lock:y" in the same multi-lock was lost`) == (lock.Name() != "lock:y"), "%s: %s", lock.Name(), why)
			}
			t.is(k.Unlock(t.Context()), redlock.ErrLost)
			t.quiet()
			t.is(k.Unlock(t.Context()), redlock.ErrLost)
		}
	})
}

// The Until of a set is the earliest of its members, and it ends exactly then: if the nodes of one Locker
// fall silent, or if it is a Lease, which is not renewed.
func TestUntil(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		long := t.site(redlock.WithTTL(2 * ttl))
		for _, set := range []*multilock.Set{both(long, a), both(b, long)} {
			k := t.lock(set)
			t.check(time.Until(k.Until()) == valid, "valid for %v", time.Until(k.Until()))
			a.each((*redlocktest.Node).Cut)
			b.each((*redlocktest.Node).Cut)
			time.Sleep(valid - 1)
			t.is(k.Err())
			t.is(k.Context().Err())
			time.Sleep(time.Nanosecond)
			t.is(k.Err(), redlock.ErrLost)
			t.is(context.Cause(k.Context()), redlock.ErrLost)
			a.each((*redlocktest.Node).Mend)
			b.each((*redlocktest.Node).Mend)
			time.Sleep(2 * ttl) // the validity of the other locks was longer
			t.quiet()
		}
		began := time.Now()
		<-t.lock(both(a, b), redlock.Lease(2*time.Second)).Context().Done()
		t.check(time.Since(began) == 2*time.Second-22*time.Millisecond, "a Lease ended after %v", time.Since(began))
	})
}

// Unlock starts the release of all members, even if its ctx has ended, and joins their errors.
func TestUnlockReleasesAll(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		c := t.site()
		k := t.lock(both(a, b, c))
		time.Sleep(time.Second)
		b.Node(0).Kill()
		b.Node(1).Kill()
		err := k.Unlock(t.Context())
		t.is(err, redlock.ErrNoQuorum)
		t.check(strings.Count(err.Error(), "\n") == 1, "want two errors: %v", err)
		t.quiet()

		over, cancel := context.WithCancel(t.Context())
		cancel()
		if err := t.lock(both(a, c)).Unlock(over); err != nil {
			t.is(err, redlock.ErrNoQuorum, context.Canceled)
		}
	})
}

// Close of one Locker ends the set, and who waits for it, also at another Locker.
func TestClose(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		k, began := t.lock(both(a, b)), time.Now()
		time.AfterFunc(time.Second, func() { _ = b.l.Close() })
		t.is(errOf(both(a, b).Lock(t.Context(), redlock.Wait(2*time.Second))), redlock.ErrClosed)
		t.check(time.Since(began) == time.Second, "the waiter has gone on")
		<-k.Context().Done()
		t.is(context.Cause(k.Context()), redlock.ErrClosed)
		t.is(k.Err(), redlock.ErrReleased, redlock.ErrClosed)
		t.is(k.Unlock(t.Context()), redlock.ErrReleased, redlock.ErrClosed)
		t.is(errOf(both(b).Lock(t.Context())), redlock.ErrClosed)
	})
}

// The context has the values of Lock's ctx, and the locks of the set, for Reentrant. If one name is unlocked
// by itself, the set ends, even if another handle keeps that name. The others stay locked until Unlock.
func TestContext(t *testing.T) {
	type key struct{}
	bubble(t, func(t *bed, a, _ site) {
		for _, keeps := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, 7), time.Hour)
			k, err := both(a).Lock(ctx)
			cancel()
			inside := k.Context()
			_, bounded := inside.Deadline()
			t.check(inside.Value(key{}) == 7 && inside.Err() == nil && !bounded, "%v; the context: %v", err, inside)
			t.is(errOf(a.l.TryLock(inside, "lock:y")), redlock.ErrHeld)
			nested, err := a.l.TryLock(context.WithoutCancel(inside), "lock:y", redlock.Reentrant())
			t.check(nested.Value() == k.Locks()[1].Value(), "nested: %v", err)
			if !keeps {
				t.unlock(nested)
			}
			t.is(k.Err())
			t.unlock(k.Locks()[1])
			if !keeps {
				<-inside.Done()
			}
			t.is(k.Err(), redlock.ErrReleased)
			t.is(k.Locks()[0].Err())
			t.is(k.Unlock(t.Context()), redlock.ErrReleased)
			t.is(k.Locks()[0].Err(), redlock.ErrReleased)
			if keeps {
				t.unlock(nested)
			}
			t.quiet()
		}
	})
}

// A set that is dropped without Unlock is not renewed any more, like a lock; but only when neither its
// context nor the channel of that is in use. The garbage collector does not reach into a bubble.
func TestDropped(tt *testing.T) {
	t := &bed{T: tt}
	l := t.locker(site{Fleet: redlocktest.New(t, 1)}, redlock.WithoutRestartGuard(), redlock.WithNodeTimeout(3*time.Second))
	forgotten := func() int {
		runtime.GC()
		time.Sleep(5 * time.Millisecond)
		return t.told(redlock.LockForgotten, "")
	}
	ctx := t.lock(multilock.New(l, names(3)...)).Context()
	t.lock(multilock.New(l, "a", "b")).Context().Done()
	for range 5 {
		t.check(forgotten() == 0, "forgotten while it is in use")
	}
	t.is(ctx.Err())
	for end := time.Now().Add(30 * time.Second); forgotten() != 3; {
		if time.Now().After(end) {
			t.Fatalf("%d of 3 names are forgotten", forgotten())
		}
	}
}

// Do holds all names while fn runs, and then for their MinHold. If one is lost, it says which.
func TestDo(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		set := both(a, b)
		t.is(set.TryDo(t.Context(), func(ctx context.Context, k *multilock.Lock) error {
			t.is(b.l.Do(ctx, "lock:y", func(context.Context, *redlock.Lock) error { return nil }, redlock.Reentrant()))
			k.SetMinHold(2 * ttl)
			return set.TryDo(t.Context(), nil)
		}), redlock.ErrHeld)
		began := time.Now()
		t.is(set.TryDo(t.Context(), nil), redlock.ErrHeld)
		err := set.Do(t.Context(), func(ctx context.Context, _ *multilock.Lock) error {
			t.check(time.Since(began).Round(time.Second) == 2*ttl, "it had the set after %v", time.Since(began))
			t.is(b.l.ForceUnlock(ctx, "lock:y"))
			<-ctx.Done()
			return ctx.Err()
		})
		t.is(err, redlock.ErrLost)
		t.check(strings.Contains(err.Error(), `"lock:y"`), "%v does not say which", err)
	})
}

// A set that Unlock finds lost keeps none of its names for the MinHold.
func TestLostSetHasNoMinHold(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		k := t.lock(both(a, b), redlock.MinHold(time.Hour))
		t.is(b.l.ForceUnlock(t.Context(), "lock:y"))
		t.is(k.Unlock(t.Context()), redlock.ErrLost)
		t.quiet()
	})
}

// The MinHold of a set begins only if its caller gets it. Here Close releases the first names earlier.
func TestSetThatCloseEndsHasNoMinHold(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		b.each(func(n *redlocktest.Node) { n.Delay(50 * time.Millisecond) })
		time.AfterFunc(40*time.Millisecond, func() { _ = a.l.Close() })
		t.is(errOf(both(a, b).TryLock(t.Context(), redlock.MinHold(time.Hour))), redlock.ErrClosed)
		t.check(t.told(redlock.AcquireEnded, "lock:x") == 1, "the first names were not held")
		t.quiet()
	})
}

// Names and permits are kept for the MinHold that the call has asked for.
func TestMinHoldOfASet(t *testing.T) {
	bubble(t, func(t *bed, a, b site) {
		for _, set := range []*multilock.Set{both(a), both(a, b), multilock.Permits(a.l.Semaphore("lock:s", 2), 2)} {
			t.unlock(t.lock(set, redlock.MinHold(time.Minute)))
			t.is(errOf(set.TryLock(t.Context())), redlock.ErrHeld)
			time.Sleep(time.Minute)
		}
	})
}
