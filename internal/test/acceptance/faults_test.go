package acceptance_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// deaf is a connection that knows no deadlines, as those of some tunnels.
type deaf struct{ net.Conn }

func (deaf) SetDeadline(time.Time) error      { return nil }
func (deaf) SetReadDeadline(time.Time) error  { return nil }
func (deaf) SetWriteDeadline(time.Time) error { return nil }

func deafen(o *redis.Options) {
	dial := o.Dialer
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		return deaf{c}, err
	}
}

// A node that hangs costs nobody more than the node timeout, whatever the client's own time-outs. When
// it goes on it executes what it was sent, after the roll-back and with the whole TTL. That is deleted again.
func TestHungNodes(t *testing.T) {
	t.Parallel()
	t.Run("deaf connections", func(t *testing.T) { // these may send it later still, and it lives out its TTL
		onBoth(t, func(t *bed) { t.hang(t.lockerOf(t.clientsWith(deafen), long, brisk)) })
	})
	t.Run("clients of Open", func(t *testing.T) {
		onServers(t, 5, func(t *bed) {
			t.hang(t.lockerAt(t.URLs(), long, brisk))
			t.nothingLeft()
		})
	})
	for _, pool := range []int{0, 1} { // the default, and one connection
		inBubble(t, func(t *bed) {
			t.hang(t.lockerOf(t.clientsWith(func(o *redis.Options) { o.PoolSize = pool }), long, brisk))
			t.nothingLeft()
		})
	}
}

// hang stops two nodes, then a third, and lets them go on.
func (t *bed) hang(l *redlock.Locker) {
	t.bootstrap(l)
	ctx := t.Context()
	x, y := t.held(l, "lock:x"), t.held(l, "lock:y")
	each(t.Nodes()[:2], (*server).Pause)
	for i := range 4 { // more than it takes to leave a node out
		t.prompt(nodeTimeout, func() { t.unlock(t.try(l, fmt.Sprint("lock:won:", i))) })
		t.prompt(nodeTimeout, func() { t.ok(x.Extend(ctx)) })
	}
	t.prompt(nodeTimeout, func() { t.unlock(x) })
	t.Node(2).Pause()
	for i := range 4 {
		t.prompt(nodeTimeout, func() { t.fails(errOf(l.TryLock(ctx, fmt.Sprint("lock:lost:", i))), redlock.ErrNoQuorum) })
	}
	_, err := l.TryLock(ctx, "lock:z")
	t.fails(err, redlock.ErrNoQuorum, "marked as down since")
	t.blames(err, t.Node(0).Addr(), t.Node(1).Addr(), t.Node(2).Addr())
	t.prompt(nodeTimeout, func() { t.fails(y.Unlock(ctx), redlock.ErrNoQuorum) })
	time.Sleep(nodeTimeout) // the first repeat of the release has failed, too
	each(t.Nodes(), (*server).Resume)
	t.allVote(l, "lock:x")
	t.allVote(l, "lock:y")
}

// Waiting outlasts too few nodes, also such as were down when the Locker was made. Nodes that restart,
// one after the other or all at once, are all taken in again.
func TestRestarts(t *testing.T) {
	onEach(t, func(t *bed) {
		each(t.Nodes(), (*server).Kill)
		l := t.lockerOf(t.Clients(), 2*time.Second) // nobody bootstraps them
		t.fails(errOf(l.TryLock(t.ctx(), "lock:b")), redlock.ErrNoQuorum)
		got := t.asks(l)
		each(t.Nodes()[:2], t.restart)
		t.fails(errOf(l.TryLock(t.ctx(), "lock:c")), redlock.ErrNoQuorum) // all that are up are no majority
		each(t.Nodes()[2:], t.restart)
		o := <-got
		t.unlock(t.got(o.k, o.err))
		t.allVote(l, "lock:all")
		for i, n := range t.Nodes() {
			t.restart(n)
			t.unlock(t.lock(l, fmt.Sprint("lock:", i)))
		}
		each(t.Nodes(), t.restart)
		t.allVote(l, "lock:all")
	})
}

// A server that cannot vote, as a replica, stops a program that starts only if too few others are
// left. It votes again when it is mended.
func TestOddNodes(t *testing.T) {
	onServers(t, 3, func(t *bed) {
		first, second := t.Node(1), t.Node(2)
		host, port, _ := strings.Cut(t.Node(0).Addr(), ":")
		const ttl = 2 * time.Second // The mended node sits out a quarantine.
		t.locker(ttl)
		t.do(first, "REPLICAOF", host, port)
		var w witness
		l := t.lockerAt(t.URLs(), ttl, w.watch())
		t.unlock(t.try(l, "lock:a"))
		t.eventually("a node is down", func() bool { return len(w.of(redlock.NodeDown)) > 0 })
		t.fails(w.of(redlock.NodeDown)[0].Err, "replica")

		t.do(second, "REPLICAOF", host, port)
		t.fails(errOf(redlock.New(t.Clients(), unhurried)), redlock.ErrConfig, "replica", first.Addr(), second.Addr())
		t.fails(errOf(redlock.Open(t.URLs(), unhurried)), redlock.ErrConfig)

		t.do(first, "REPLICAOF", "NO", "ONE")
		t.eventually("the mended node votes", func() bool {
			k, err := l.TryLock(t.ctx(), "lock:a")
			return err == nil && k.Unlock(t.ctx()) == nil
		})
	})
}
