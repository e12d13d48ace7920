package node

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// slowWriter is a connection whose writes take some time, as on a busy machine.
type slowWriter struct {
	net.Conn
	takes *atomic.Int64
}

func (c slowWriter) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(c.takes.Load()))
	return c.Conn.Write(p)
}

// slowClient returns a client of n, and how long each of its writes takes.
func slowClient(t *testing.T, n *redlocktest.Node) (*redis.Client, *atomic.Int64) {
	options, takes := n.Options(), new(atomic.Int64)
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return slowWriter{conn, takes}, err
	}
	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return client, takes
}

// Written waits for what can leave without the server's help, and for no more.
func TestWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := redlocktest.New(t, 1, redlocktest.Piped()).Node(0)
		client, takes := slowClient(t, n)
		r := open(t, client, exact)
		written := func(what, value string, wanted time.Duration) {
			t.Helper()
			began := time.Now()
			r.Written(value)
			want(t, what, time.Since(began), wanted)
		}

		written("unused", "mine", 0)
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		written("idle", "mine", 0)
		takes.Store(int64(10 * time.Millisecond))
		n.Delay(2 * time.Millisecond)
		r.Send(release("k", "mine", ttl), func(Reply) {})
		written("a release of somebody else", "other", 0)
		written("a release that is about to leave", "mine", 10*time.Millisecond)
		r.Send(release("k", "other", ttl), func(Reply) {})
		written("one that is queued behind it", "other", 0)
		time.Sleep(time.Second)

		takes.Store(0)
		r = open(t, struct{ redis.UniversalClient }{client}, exact)
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		r.Send(release("k", "mine", ttl), func(Reply) {})
		written("a client that does not tell, until the answer", "mine", 4*time.Millisecond)

		r = open(t, client, exact)
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		takes.Store(int64(time.Second))
		r.Send(release("k", "mine", ttl), func(Reply) {})
		written("a connection that takes nothing", "mine", exact)
		time.Sleep(time.Second)
	})
}

// refusingOnce is a hook that keeps one pipeline from being written.
type refusingOnce struct {
	refusals
	armed *atomic.Bool
}

func (h refusingOnce) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if h.armed.Swap(false) {
			return errors.New("refused by a hook")
		}
		return next(ctx, cmds)
	}
}

// After a batch that failed without a write, the set-up of a connection does not pass for a release.
func TestWrittenAfterAnUnwrittenBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := redlocktest.New(t, 1, redlocktest.Piped()).Node(0)
		client, takes := slowClient(t, n)
		hook := refusingOnce{armed: new(atomic.Bool)}
		client.AddHook(hook)
		r := open(t, client, exact)
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		hook.armed.Store(true)
		vote(t, r, Request{Op: Extend, Key: "k", Value: "mine", TTL: ttl}, quorum.Unknown)
		takes.Store(int64(time.Millisecond))
		r.Send(release("k", "mine", ttl), func(Reply) {})
		r.Written("mine")
		synctest.Wait()
		want(t, "keys", n.Client().Exists(t.Context(), "k").Val(), 0)
		time.Sleep(time.Second)
	})
}
