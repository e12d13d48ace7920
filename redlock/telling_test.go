package redlock

import (
	"context"
	"testing"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// instant is a node that grants everything at once.
type instant string

func (n instant) Addr() string { return string(n) }

func (n instant) Send(req node.Request, done func(node.Reply)) {
	done(node.Reply{Vote: quorum.Granted, Sent: true, Token: req.Token})
}

func instantLocker(tb testing.TB, opts ...Option) *Locker {
	tb.Helper()
	l, err := NewNodes([]node.Node{instant("a"), instant("b"), instant("c")}, opts...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = l.Close() })
	return l
}

func pair(tb testing.TB, l *Locker) {
	k, err := l.TryLock(context.Background(), "x")
	if err != nil {
		tb.Fatal(err)
	}
	if err := k.Unlock(context.Background()); err != nil {
		tb.Fatal(err)
	}
}

// BenchmarkPair measures a lock and unlock without the time of the nodes, with and
// without an observer.
func BenchmarkPair(b *testing.B) {
	for name, opts := range map[string][]Option{
		"alone":    nil,
		"observed": {WithObserver(func(context.Context, Event) {})},
	} {
		b.Run(name, func(b *testing.B) {
			l := instantLocker(b, opts...)
			b.ReportAllocs()
			for b.Loop() {
				pair(b, l)
			}
		})
	}
}

// A call that wins at the moment of Close gets no lock, and there is no event for one.
func TestWonAndClosed(t *testing.T) {
	ends := 0
	l := instantLocker(t, WithObserver(func(_ context.Context, e Event) {
		if e.Kind == ReleaseEnded || e.Kind == LockLost {
			ends++
		}
	}))
	lc, err := l.cfg.lockConfig("x", nil)
	if err != nil {
		t.Fatal(err)
	}
	c := l.newCall(t.Context(), lc, "x")
	if k, err := c.result(c.round(c.wants, func() { l.closed = true })); k != nil || err != ErrClosed {
		t.Errorf("lock %v, error %v", k, err)
	}
	if ends != 0 || l.Open() != 0 {
		t.Errorf("%d ends of it told, %d claims not released", ends, l.Open())
	}
}

// Without an observer, events cost no allocation.
func TestTellingNobody(t *testing.T) {
	l := instantLocker(t)
	k, err := l.TryLock(context.Background(), "x")
	if err != nil {
		t.Fatal(err)
	}
	c, q := l.newCall(t.Context(), lockConfig{}, "x"), l.newPoll(node.Request{})
	n := testing.AllocsPerRun(100, func() {
		c.tellStart()
		c.tellWait()
		c.tellEnd(nil)
		k.h.tell(context.Background(), Event{Kind: ReleaseEnded})
		k.h.tellRenewal(context.Background(), q, false)
		l.eachNode(NodeAdded)
	})
	if n > 0 {
		t.Errorf("%v allocations", n)
	}
}
