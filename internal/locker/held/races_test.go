package held_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// These races are too narrow to reproduce through the public API.

// grantingNode grants every request. It delays only its replies to releases.
type grantingNode struct {
	releaseDelay time.Duration
	before       func(protocol.Request) // if set, is called first
	sent         atomic.Int32
	released     atomic.Int32
}

func (n *grantingNode) Addr() string { return "granting" }

func (n *grantingNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n.sent.Add(1)
	if n.before != nil {
		n.before(req)
	}
	reply := protocol.Reply{Vote: quorum.Granted, Sent: true, Token: req.Token}
	if req.Op != protocol.OpRelease || n.releaseDelay == 0 {
		done(reply)
		return
	}
	time.AfterFunc(n.releaseDelay, func() {
		n.released.Add(1)
		done(reply)
	})
}

// newGrantingLocker returns a Locker on three grantingNodes. Node i takes i+1 times the given delay for a release.
func newGrantingLocker(tb testing.TB, releaseDelay time.Duration, opts ...redlock.Option) (*redlock.Locker, []*grantingNode) {
	n := []*grantingNode{{releaseDelay: releaseDelay}, {releaseDelay: 2 * releaseDelay}, {releaseDelay: 3 * releaseDelay}}
	locker, err := redlock.NewClients(fakenode.Clients(n...), opts...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { holders.ReleaseAndClose(locker) })
	return locker, n
}

func internalsOf(locker *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(locker).Acquirer() }

func mustLockHandle(tb testing.TB, locker *redlock.Locker) *held.Handle {
	lock, err := locker.TryLock(context.Background(), "x")
	if err != nil {
		tb.Fatal(err)
	}
	return opaque.Value(lock)
}

// A claim may be released while a request that sets its value is being given to the nodes. The release must
// not overtake that request. After it, every node gets the release once, and the Locker tracks the claim until
// all have answered.
func TestReleaseWaitsForItsBid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The nodes answer a release after 1 s, 2 s and 3 s.
		locker, nodes := newGrantingLocker(t, time.Second)
		claims := internalsOf(locker).Claims
		writer := claims.New(protocol.Acquire{TTL: time.Minute}.Request(), new(sync.Mutex))
		bid := writer.NewDowngradeLocked(time.Minute, time.Now())
		reader := bid.Claims[0]
		reader.Release(nil)
		time.Sleep(time.Second)
		if sent := nodes[0].sent.Load(); sent != 0 {
			t.Errorf("%d requests were sent before the bid", sent)
		}

		began := time.Now()
		bid.SendDowngrade()
		reader.Release(nil)
		time.Sleep(3*time.Second - 1)
		trackedBefore := len(claims.Tracked())
		<-reader.Gone()
		synctest.Wait()
		if took := time.Since(began); took != 3*time.Second || trackedBefore != 1 || len(claims.Tracked()) != 0 {
			t.Errorf("released after %v, want 3s; tracked until then: %d, and after: %d", took, trackedBefore, len(claims.Tracked()))
		}
		if slices.ContainsFunc(nodes, func(n *grantingNode) bool { return n.sent.Load() != 2 }) {
			t.Error("not every node got one bid and one release")
		}
	})
}

// Unlock waits until a majority has released the lock, even if an extension finds the lock ended before the
// release has started.
func TestUnlockDuringRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The nodes answer a release after 1 s, 2 s and 3 s.
		locker, nodes := newGrantingLocker(t, time.Second)
		handle := mustLockHandle(t, locker)
		unlocked := make(chan error)
		extended := make(chan struct{})
		nodes[2].before = func(req protocol.Request) {
			if req.Op == protocol.OpExtend {
				go func() { unlocked <- handle.Unlock(context.Background()) }()
				<-handle.Context().Done()
			}
		}
		// This keeps Unlock from releasing the keys until the extension has seen the ended lock.
		handle.Lock().OnCancel(func(*held.Lock, error) { <-extended })
		_ = handle.Extend(context.Background())
		close(extended)
		if err := <-unlocked; err != nil || nodes[1].released.Load() == 0 {
			t.Errorf("Unlock has returned %v before a majority was released", err)
		}
	})
}

// A lock ends once, and the first cause counts.
func TestLockEndsOnlyOnce(t *testing.T) {
	for _, first := range []error{redlock.ErrReleased, redlock.ErrLost, redlock.ErrClosed} {
		locker, nodes := newGrantingLocker(t, 0)
		handle := mustLockHandle(t, locker)
		lock := handle.Lock()
		if !lock.FinishWith(first) || lock.FinishWith(redlock.ErrReleased) || lock.FinishWith(redlock.ErrLost) {
			t.Errorf("%v: want only the first FinishWith to succeed", first)
		}
		// Unlock releases the keys of a lost lock, but not those that Close has left to expire.
		wantRequests := 2
		if first == redlock.ErrClosed {
			wantRequests = 1
		}
		_ = handle.Unlock(t.Context())
		cause := context.Cause(handle.Context())
		if sent := nodes[0].sent.Load(); !errors.Is(handle.Err(), first) || !errors.Is(cause, first) || int(sent) != wantRequests {
			t.Errorf("ended by %v, with cause %v and %d requests, want %v", handle.Err(), cause, sent, first)
		}
	}
}

// Close cannot wait for a claim that it has not seen, so a closed Locker accepts none.
func TestNoClaimAfterClose(t *testing.T) {
	locker, _ := newGrantingLocker(t, 0)
	claims := internalsOf(locker).Claims
	c := claims.New(protocol.Acquire{TTL: time.Minute}.Request(), new(sync.Mutex))
	_ = locker.Close()
	if claims.Track(c) || len(claims.Tracked()) > 0 {
		t.Error("a claim is tracked after Close")
	}
}

// The Locker starts closing just as the last of three granting nodes receives the acquire request. TryLock must return
// ErrClosed and release the keys. The caller never had a lock, so no release or loss event is emitted.
func TestAcquireRacingWithCloseReturnsErrClosed(t *testing.T) {
	closed := make(chan struct{})
	close(closed)
	// The call sees the win and Close simultaneously, and picks either at random.
	for range 40 {
		locker, nodes := newGrantingLocker(t, 0, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.ReleaseEnded || e.Kind == redlock.LockLost {
				t.Errorf("event %+v", e)
			}
		}))
		parts := internalsOf(locker)
		nodes[2].before = func(protocol.Request) { parts.Group.Closing = closed }
		lock, err := locker.TryLock(t.Context(), "x")
		if unreleased := len(parts.Claims.Tracked()); lock != nil || err != redlock.ErrClosed || unreleased != 0 {
			t.Fatalf("lock %v, error %v, %d claims not released", lock, err, unreleased)
		}
	}
}

// After the last handle has been unlocked, the lock is about to end. No new handle is made then.
func TestNestFailsAfterLastHandleIsRemoved(t *testing.T) {
	locker, _ := newGrantingLocker(t, 0)
	handle := mustLockHandle(t, locker)
	inner := handle.Nest(handle.Context(), false)
	if inner == nil || handle.Lock().RemoveHandle() || !handle.Lock().RemoveHandle() {
		t.Fatal("two handles were not counted")
	}
	if handle.Nest(handle.Context(), false) != nil {
		t.Error("nested in a lock that is being released")
	}
	runtime.KeepAlive(inner)
}

// Without an observer, the events of a lock cost no allocation.
func TestUnobservedEventsAllocateNothing(t *testing.T) {
	locker, _ := newGrantingLocker(t, 0)
	lock := mustLockHandle(t, locker).Lock()
	if n := testing.AllocsPerRun(100, lock.EmitEvents); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
