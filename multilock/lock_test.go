package multilock_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A multi-lock is renewed automatically. When a renewal finds that one member was lost, all members are marked as lost.
// The keys of the other members remain until Unlock.
func TestLosingOneMemberLosesAll(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		for _, set := range []*multilock.Set{
			setOfXAndY(a), multilock.Join(multilock.On(b.locker, "lock:x"), multilock.On(a.locker, "lock:y")),
		} {
			lock := t.mustLock(set)
			time.Sleep(2 * ttl)
			t.assertTrue(lock.Err() == nil && time.Until(lock.Until()) > validity/2,
				"%v, with %v left", lock.Err(), time.Until(lock.Until()))
			t.runOnAllNodes(a, "DEL", "lock:y")
			time.Sleep(ttl/3 + time.Second)
			t.requireErrorIsOnly(context.Cause(lock.Context()), redlock.ErrLost)
			t.requireErrorIsOnly(lock.Err(), redlock.ErrLost)
			t.assertTrue(len(a.Keys("lock:x"))+len(b.Keys("lock:x")) == 1, "lock:x was deleted before its deadline")
			for _, member := range lock.Locks() {
				t.requireErrorIsOnly(member.Err(), redlock.ErrLost)
				reason := member.Reason().Error()
				blamesY := strings.Contains(reason, `"lock:y" in the same multi-lock was lost`)
				t.assertTrue(blamesY == (member.Name() != "lock:y"), "wrong reason for %s: %s", member.Name(), reason)
			}
			t.requireErrorIsOnly(lock.Unlock(t.Context()), redlock.ErrLost)
			t.assertKeysReleased()
			t.requireErrorIsOnly(lock.Unlock(t.Context()), redlock.ErrLost)
		}
	})
}

// Until is the earliest deadline among the members. The multi-lock is lost at exactly that time if one Locker is
// partitioned from its nodes, or if the multi-lock is a lease, which is not renewed.
func TestUntil(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		longTTL := t.addSite(redlock.WithTTL(2 * ttl))
		for _, set := range []*multilock.Set{setOfXAndY(longTTL, a), setOfXAndY(b, longTTL)} {
			lock := t.mustLock(set)
			t.assertTrue(time.Until(lock.Until()) == validity, "valid for %v", time.Until(lock.Until()))
			a.forEachNode((*redlocktest.Node).Cut)
			b.forEachNode((*redlocktest.Node).Cut)
			time.Sleep(validity - 1)
			require.NoError(t, lock.Err())
			require.NoError(t, lock.Context().Err())
			time.Sleep(time.Nanosecond)
			t.requireErrorIsOnly(lock.Err(), redlock.ErrLost)
			t.requireErrorIsOnly(context.Cause(lock.Context()), redlock.ErrLost)
			a.forEachNode((*redlocktest.Node).Mend)
			b.forEachNode((*redlocktest.Node).Mend)
			time.Sleep(2 * ttl) // Wait for the members with the longer TTL to expire.
			t.assertKeysReleased()
		}
		start := time.Now()
		<-t.mustLock(setOfXAndY(a, b), redlock.Lease(2*time.Second)).Context().Done()
		const driftAllowance = 22 * time.Millisecond // 1% of the lease, plus 2 ms
		t.assertTrue(time.Since(start) == 2*time.Second-driftAllowance,
			"the lease expired after %v", time.Since(start))
	})
}

// Unlock tries to release every member, even if one site has no quorum or ctx is cancelled, and joins the errors.
// The fixture checks at the end that no keys remain.
func TestUnlockReleasesAll(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		c := t.addSite()
		lock := t.mustLock(setOfXAndY(a, b, c))
		time.Sleep(time.Second)
		b.Node(0).Kill()
		b.Node(1).Kill()
		err := lock.Unlock(t.Context())
		t.requireErrorIsOnly(err, redlock.ErrNoQuorum)
		t.assertTrue(strings.HasPrefix(err.Error(), `locks "lock:x", "lock:y": `), "want the errors of two locks: %v", err)
		t.assertKeysReleased()

		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := t.mustLock(setOfXAndY(a, c)).Unlock(cancelled); err != nil {
			t.requireErrorIsOnly(err, redlock.ErrNoQuorum, context.Canceled)
		}
	})
}

// Closing one Locker invalidates the multi-lock. It also fails a waiting call, even one queued on another Locker.
func TestClose(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		lock, start := t.mustLock(setOfXAndY(a, b)), time.Now()
		time.AfterFunc(time.Second, func() { _ = b.locker.Close() })
		t.requireErrorIsOnly(errOf(setOfXAndY(a, b).Lock(t.Context(), redlock.Wait(2*time.Second))), redlock.ErrClosed)
		t.assertTrue(time.Since(start) == time.Second, "the waiter did not return at Close")
		<-lock.Context().Done()
		t.requireErrorIsOnly(context.Cause(lock.Context()), redlock.ErrClosed)
		t.requireErrorIsOnly(lock.Err(), redlock.ErrClosed)
		t.mustUnlock(lock)
		t.requireErrorIsOnly(errOf(setOfXAndY(b).Lock(t.Context())), redlock.ErrClosed)
	})
}

// The multi-lock's context inherits the values of Lock's ctx, and lets Reentrant acquire a member again. Unlocking one
// member invalidates the multi-lock, even if a reentrant handle still holds that member. The other members stay locked
// until Unlock.
func TestContext(t *testing.T) {
	type key struct{}
	runWithTwoSites(t, func(t *fixture, a, _ site) {
		for _, keepNested := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, 7), time.Hour)
			lock, err := setOfXAndY(a).Lock(ctx)
			cancel()
			lockCtx := lock.Context()
			_, hasDeadline := lockCtx.Deadline()
			t.assertTrue(lockCtx.Value(key{}) == 7 && lockCtx.Err() == nil && !hasDeadline,
				"%v; the context: %v", err, lockCtx)
			t.requireErrorIsOnly(errOf(a.locker.TryLock(lockCtx, "lock:y")), redlock.ErrHeld)
			nested, err := a.locker.TryLock(context.WithoutCancel(lockCtx), "lock:y", redlock.Reentrant())
			t.assertTrue(nested.Value() == lock.Locks()[1].Value(), "nested: %v", err)
			if !keepNested {
				t.mustUnlock(nested)
			}
			require.NoError(t, lock.Err())
			t.mustUnlock(lock.Locks()[1])
			if !keepNested {
				<-lockCtx.Done()
			}
			t.requireErrorIsOnly(lock.Err(), redlock.ErrReleased)
			require.NoError(t, lock.Locks()[0].Err())
			t.requireErrorIsOnly(lock.Unlock(t.Context()), redlock.ErrReleased)
			t.requireErrorIsOnly(lock.Locks()[0].Err(), redlock.ErrReleased)
			if keepNested {
				t.mustUnlock(nested)
			}
			t.assertKeysReleased()
		}
	})
}

// A multi-lock is renewed even if the application no longer refers to it.
func TestUnreferencedMultiLockIsRenewed(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		t.mustLock(setOfXAndY(a, b))
		for range 6 {
			runtime.GC()
			time.Sleep(5 * time.Second)
		}
		_, err := setOfXAndY(a, b).TryLock(t.Context())
		require.ErrorIs(t, err, redlock.ErrHeld)
		for _, s := range []site{a, b} {
			require.NoError(t, s.locker.ForceUnlock(t.Context(), "lock:x"))
			require.NoError(t, s.locker.ForceUnlock(t.Context(), "lock:y"))
		}
	})
}

// Each slot is taken on another node, so the permits are acquired one by one, and their tokens differ.
func TestTokenOfPermitsIsTheHighest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		locker := fleet.Locker(t)
		for i, client := range fleet.Clients() {
			require.NoError(t, client.Set(t.Context(), fmt.Sprint("p:{p}:permit:", i), "leftover", time.Minute).Err())
		}
		permits, err := multilock.Permits(locker.Semaphore("p", 3), 3).TryLock(t.Context())
		require.NoError(t, err)
		for _, permit := range permits.Locks() {
			require.Equal(t, "a permit has a higher token", permit.Token() > permits.Token(), false)
		}
	})
}

// The members of a multi-lock on several Lockers have unrelated tokens.
func TestMultiLockOnSeveralLockersHasNoToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := redlocktest.NewLocker(t), redlocktest.NewLocker(t)
		separate, err := multilock.Join(multilock.On(first, "x"), multilock.On(second, "y")).TryLock(t.Context())
		require.NoError(t, err)
		require.Equal(t, "token on two Lockers", separate.Token(), 0)
		require.Equal(t, "the members have tokens", separate.Locks()[1].Token() > 0, true)

		together, err := multilock.Join(multilock.On(first, "a"), multilock.On(first, "b")).TryLock(t.Context())
		require.NoError(t, err)
		require.Equal(t, "token on one Locker", together.Token(), together.Locks()[1].Token())
	})
}

// TryDo holds all members while fn runs, and afterwards for their MinHold. If a member is lost, Do's error names it.
func TestDo(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		set := setOfXAndY(a, b)
		t.requireErrorIsOnly(set.TryDo(t.Context(), func(ctx context.Context, lock *multilock.Lock) error {
			require.NoError(t, b.locker.Do(ctx, "lock:y", func(context.Context, *redlock.Lock) error { return nil }, redlock.Reentrant()))
			lock.SetMinHold(2 * ttl)
			return set.TryDo(t.Context(), nil)
		}), redlock.ErrHeld)
		start := time.Now()
		t.requireErrorIsOnly(set.TryDo(t.Context(), nil), redlock.ErrHeld)
		err := set.Do(t.Context(), func(ctx context.Context, _ *multilock.Lock) error {
			t.assertTrue(time.Since(start).Round(time.Second) == 2*ttl, "acquired after %v", time.Since(start))
			require.NoError(t, b.locker.ForceUnlock(ctx, "lock:y"))
			<-ctx.Done()
			return ctx.Err()
		})
		t.requireErrorIsOnly(err, redlock.ErrLost)
		t.assertTrue(strings.Contains(err.Error(), `"lock:y"`), "the error does not name the lost member: %v", err)
	})
}

// If Unlock finds that a member was lost, MinHold applies to none of the members.
func TestLostSetHasNoMinHold(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		lock := t.mustLock(setOfXAndY(a, b), redlock.MinHold(time.Hour))
		require.NoError(t, b.locker.ForceUnlock(t.Context(), "lock:y"))
		t.requireErrorIsOnly(lock.Unlock(t.Context()), redlock.ErrLost)
		t.assertKeysReleased()
	})
}

// MinHold applies only if the whole multi-lock was acquired. Here site a's Locker is closed after granting its members,
// while the request to site b is still in flight.
func TestCloseDuringAcquireSkipsMinHold(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		b.forEachNode(func(n *redlocktest.Node) { n.Delay(50 * time.Millisecond) })
		time.AfterFunc(40*time.Millisecond, func() { _ = a.locker.Close() })
		t.requireErrorIsOnly(errOf(setOfXAndY(a, b).TryLock(t.Context(), redlock.MinHold(time.Hour))), redlock.ErrClosed)
		t.assertTrue(t.countEvents(redlock.AcquireEnded, "lock:x") == 1, "site a's members were not acquired")
		t.assertKeysReleased()
	})
}

// After Unlock, both locks and permits remain unavailable because of the requested MinHold.
func TestMinHoldOfASet(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		for _, set := range []*multilock.Set{
			setOfXAndY(a), setOfXAndY(a, b), multilock.Permits(a.locker.Semaphore("lock:s", 2), 2),
		} {
			t.mustUnlock(t.mustLock(set, redlock.MinHold(time.Minute)))
			t.requireErrorIsOnly(errOf(set.TryLock(t.Context())), redlock.ErrHeld)
			time.Sleep(time.Minute)
		}
	})
}
