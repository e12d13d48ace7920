package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Err of a set is right at once, even if timers are late.
func TestSetIsLostWithoutTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		l, err := redlock.New(fleet.Clients(), redlock.WithoutRestartGuard(), redlock.WithoutFencing())
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		k, err := multilock.New(l, "a", "b").Lock(background)
		if err != nil {
			t.Fatal(err)
		}
		ctx, again := k.Context(), k.Context()
		redlock.StopTimer(k.Locks()[0])
		time.Sleep(valid - 1)
		only(t, "just before", again.Err())
		only(t, "just before", k.Err())
		time.Sleep(time.Nanosecond)
		if ctx.Err() == nil {
			t.Error("the context is not done")
		}
		only(t, "then", k.Err(), redlock.ErrLost)
		only(t, "then", k.Unlock(background), redlock.ErrLost)
	})
}

// Close ends a round that is under way.
func TestCloseEndsSeveral(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		l, err := redlock.New(fleet.Clients())
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range fleet.Nodes() {
			n.Cut()
		}
		began := time.Now()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_, err := multilock.New(l, "a", "b").Lock(background)
			only(t, "closed", err, redlock.ErrClosed)
			took(t, "Take", began, 10*time.Millisecond)
		}()
		time.Sleep(10 * time.Millisecond)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		<-ended
	})
}

// Package multilock tests the results for several names. This test checks that the Locker
// keeps nothing afterwards.
func TestSeveralLeaveNothingInMind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 5, redlocktest.Piped())
		l, err := redlock.New(fleet.Clients())
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		c := &client{Locker: l}
		if err := l.Bootstrap(background); err != nil {
			t.Fatal(err)
		}
		abc := multilock.New(l, "a", "b", "c")
		take := func(d time.Duration) ([]*redlock.Lock, error) {
			ctx, cancel := context.WithTimeout(background, d)
			defer cancel()
			set, err := abc.TryLock(ctx, redlock.Meta("m"))
			if err != nil {
				return nil, err
			}
			return set.Locks(), nil
		}
		for _, n := range fleet.Nodes() {
			n.Delay(10 * time.Millisecond)
		}
		for d := range 60 { // the round is abandoned at every stage
			locks, err := take(time.Duration(d) * time.Millisecond)
			if err == nil {
				same(t, "locks kept in mind", l.Held(), 3)
				for _, k := range locks {
					only(t, "unlock", k.Unlock(background))
				}
			}
			time.Sleep(time.Second)
			c.idle(t)
			same(t, "keys", len(fleet.Keys("[abc]")), 0)
		}
		locks, err := take(time.Second)
		only(t, "lock", err)
		_, err = take(time.Second)
		only(t, "again", err, redlock.ErrHeld)
		same(t, "locks kept in mind", l.Held(), 3)
		for _, n := range fleet.Nodes() {
			n.Cut()
		}
		time.Sleep(ttl)
		for _, k := range locks {
			only(t, "cut off", k.Err(), redlock.ErrLost)
		}
		time.Sleep(2 * ttl)
		c.idle(t)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		locks, err = take(time.Second)
		if locks != nil {
			t.Error("locks of a closed Locker")
		}
		only(t, "closed", err, redlock.ErrClosed)
		c.idle(t)
	})
}

// Permits are no lock on the name of their semaphore. So a ctx that comes from them neither
// gives that lock nor stands in its way, and leads to the lock in which they were taken.
func TestPermitsAreNoLock(t *testing.T) {
	take := map[string]func(ctx context.Context, s *redlock.Semaphore) (context.Context, error){
		"one": func(ctx context.Context, s *redlock.Semaphore) (context.Context, error) {
			k, err := s.Acquire(ctx)
			return k.Context(), err
		},
		"several": func(ctx context.Context, s *redlock.Semaphore) (context.Context, error) {
			k, err := multilock.Permits(s, 2).Lock(ctx)
			return k.Context(), err
		},
	}
	for name, permits := range take {
		bubble(t, name, func(t *testing.T) {
			f := newTelling(t, 3)
			a, b := f.locker(), f.locker()
			inside, err := permits(background, a.Semaphore("x", 3))
			only(t, "permits", err)
			for _, opts := range [][]redlock.LockOption{nil, {redlock.Reentrant()}} {
				k, err := a.TryLock(inside, "x", opts...)
				unlock(t, must(t, k, err))
				held := b.writer(t)
				_, err = a.TryLock(inside, "x", opts...)
				only(t, "TryLock of what another holds", err, redlock.ErrHeld)
				_, err = a.TryRLock(inside, "x", opts...)
				only(t, "TryRLock of what another holds", err, redlock.ErrHeld)
				unlock(t, held)
			}
			outer := b.writer(t)
			inside, err = permits(outer.Context(), b.Semaphore("x", 5))
			only(t, "permits in a lock", err)
			inner, err := b.TryLock(inside, "x", redlock.Reentrant())
			same(t, "value of the inner lock", must(t, inner, err).Value(), outer.Value())
		})
	}
}

// Where too few nodes have all free permits, clients take them one by one, and may get in
// each other's way. All get theirs in the end. What they give back meanwhile has its events.
func TestPermitsOneByOne(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 5)
		for i, n := range f.Nodes() {
			n.Delay(time.Duration(i+1) * ms)
			if i < 4 {
				n.Client().Set(background, fmt.Sprint("x:{x}:permit:", i/2), "left", time.Hour)
			}
		}
		var w witness
		var wg sync.WaitGroup
		for range 4 {
			l := f.locker(redlock.WithObserver(w.see))
			wg.Go(func() {
				for range 10 {
					both, err := multilock.Permits(l.Semaphore("x", 2), 2).Lock(background, redlock.Wait(time.Minute))
					if err != nil {
						t.Error(err)
						return
					}
					time.Sleep(20 * ms)
					only(t, "Unlock", both.Unlock(background))
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Second)
		had := map[uint64]int{}
		for _, e := range w.of(redlock.AcquireEnded, redlock.ReleaseEnded, redlock.LockLost) {
			if e.Kind != redlock.AcquireEnded {
				had[e.ID]--
			} else if e.Err == nil {
				had[e.ID]++
			}
			if had[e.ID] < 0 {
				t.Fatalf("an end of a lock that was not acquired: %+v", e)
			}
		}
	})
}

// A set holds nothing, and keeps its Wait, while nodes of one of its Lockers catch up.
func TestJoinAndCatchUp(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a, b := newClient(t, 3), newClient(t, 3)
		b.servers[0].wipe(time.Second, true)
		b.servers[1].wipe(time.Second, true)
		b.links[2].hang()
		time.Sleep(1100 * ms)
		began := time.Now()
		time.AfterFunc(600*ms, func() {
			if keys := a.servers.ours("a"); keys != nil {
				t.Errorf("holds %d keys of the first Locker while it waits", len(keys))
			}
		})
		_, err := multilock.Join(multilock.On(a.Locker, "a"), multilock.On(b.Locker, "b")).Lock(background, redlock.Wait(50*ms))
		only(t, "Lock", err, redlock.ErrNoQuorum)
		took(t, "Lock", began, 50*ms)
		time.Sleep(5 * time.Second)
	})
}

// No timer stays for the names of a lost set.
func TestUnlockOfALostSetLeavesNothing(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		k, _ := multilock.New(c.Locker, "x", "y").TryLock(background)
		time.Sleep(time.Second)
		c.servers.seize("x", ttl, 0, 1, 2)
		<-k.Context().Done()
		time.Sleep(100 * ms)
		only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
		c.servers.quiet(t, "a lost set")
		c.idle(t)
	})
}
