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
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// These races are too narrow to be brought about from outside.

// granting is a node that grants everything, and a release after a while.
type granting struct {
	release  time.Duration
	before   func(node.Request) // if set, is called first
	sent     atomic.Int32
	released atomic.Int32
}

func (n *granting) Addr() string { return "granting" }

func (n *granting) Send(req node.Request, done func(node.Reply)) {
	n.sent.Add(1)
	if n.before != nil {
		n.before(req)
	}
	reply := node.Reply{Vote: quorum.Granted, Sent: true, Token: req.Token}
	if req.Op != node.Release || n.release == 0 {
		done(reply)
		return
	}
	time.AfterFunc(n.release, func() {
		n.released.Add(1)
		done(reply)
	})
}

// granted makes a Locker on three such nodes. Node i takes i+1 times as long for a release.
func granted(tb testing.TB, release time.Duration, opts ...redlock.Option) (*redlock.Locker, []*granting) {
	n := []*granting{{release: release}, {release: 2 * release}, {release: 3 * release}}
	l, err := redlock.NewNodes([]node.Node{n[0], n[1], n[2]}, opts...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = l.Close() })
	return l, n
}

func partsOf(l *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(l).Acquirer() }

func taken(tb testing.TB, l *redlock.Locker) *held.Handle {
	k, err := l.TryLock(context.Background(), "x")
	if err != nil {
		tb.Fatal(err)
	}
	return opaque.Value(k)
}

// A claim may be released while a request that sets its value is being given to the nodes. The release must
// not overtake that request. After it, every node gets the release once, and the Locker tracks the claim until
// all have answered.
func TestReleaseWaitsForItsBid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := granted(t, time.Second)
		claims := partsOf(l).Claims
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
		if slices.ContainsFunc(nodes, func(n *granting) bool { return n.sent.Load() != 2 }) {
			t.Error("not every node got one bid and one release")
		}
	})
}

// Unlock waits until a majority has released the lock, even if an extension finds the lock ended before the
// release has started.
func TestUnlockDuringRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := granted(t, time.Second)
		k := taken(t, l)
		unlocked := make(chan error)
		extended := make(chan struct{})
		nodes[2].before = func(req node.Request) {
			if req.Op == node.Extend {
				go func() { unlocked <- k.Unlock(context.Background()) }()
				<-k.Context().Done()
			}
		}
		// This keeps Unlock from releasing the keys until the extension has seen the ended lock.
		k.Lock().OnEnd(func(*held.Lock, error) { <-extended })
		_ = k.Extend(context.Background())
		close(extended)
		if err := <-unlocked; err != nil || nodes[1].released.Load() == 0 {
			t.Errorf("Unlock has returned %v before a majority was released", err)
		}
	})
}

// A lock ends once, and the first cause counts.
func TestEndsOnce(t *testing.T) {
	for _, first := range []error{redlock.ErrReleased, redlock.ErrLost, redlock.ErrClosed} {
		l, nodes := granted(t, 0)
		k := taken(t, l)
		lock := k.Lock()
		if !lock.FinishWith(first) || lock.FinishWith(redlock.ErrReleased) || lock.FinishWith(redlock.ErrLost) {
			t.Errorf("%v: not ended by the first alone", first)
		}
		// Unlock releases the keys of a lost lock.
		_ = k.Unlock(t.Context())
		cause := context.Cause(k.Context())
		if sent := nodes[0].sent.Load(); !errors.Is(k.Err(), first) || cause != first || sent != 2 {
			t.Errorf("ended by %v, with cause %v and %d requests, want %v", k.Err(), cause, sent, first)
		}
	}
}

// Close cannot wait for a claim that it has not seen, so a closed Locker accepts none.
func TestNoClaimAfterClose(t *testing.T) {
	l, _ := granted(t, 0)
	claims := partsOf(l).Claims
	c := claims.New(protocol.Acquire{TTL: time.Minute}.Request(), new(sync.Mutex))
	_ = l.Close()
	if claims.Track(c) || len(claims.Tracked()) > 0 {
		t.Error("a claim is tracked after Close")
	}
}

// A call that wins at the moment of Close gets no lock, and there is no event for one.
func TestWonAndClosed(t *testing.T) {
	closed := make(chan struct{})
	close(closed)
	// The call sees the win and Close at once, and picks either at random.
	for range 40 {
		l, nodes := granted(t, 0, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.ReleaseEnded || e.Kind == redlock.LockLost {
				t.Errorf("event %+v", e)
			}
		}))
		parts := partsOf(l)
		nodes[2].before = func(node.Request) { parts.Group.Closing = closed }
		k, err := l.TryLock(t.Context(), "x")
		if unreleased := len(parts.Claims.Tracked()); k != nil || err != redlock.ErrClosed || unreleased != 0 {
			t.Fatalf("lock %v, error %v, %d claims not released", k, err, unreleased)
		}
	}
}

// After the last handle has been unlocked, the lock is about to end. No new handle is made then.
func TestNotNestedInTheEnd(t *testing.T) {
	l, _ := granted(t, 0)
	k := taken(t, l)
	inner := k.Nest(k.Context(), false)
	if inner == nil || k.Lock().RemoveHandle() || !k.Lock().RemoveHandle() {
		t.Fatal("two handles were not counted")
	}
	if k.Nest(k.Context(), false) != nil {
		t.Error("nested in a lock that is being released")
	}
	runtime.KeepAlive(inner)
}

// Without an observer, the events of a lock cost no allocation.
func TestUnobservedEventsAllocateNothing(t *testing.T) {
	l, _ := granted(t, 0)
	lock := taken(t, l).Lock()
	if n := testing.AllocsPerRun(100, lock.EmitEvents); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
