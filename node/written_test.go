package node

import (
	"context"
	"io"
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

// Written waits for what can leave without the server's help, and for no more.
func TestWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := redlocktest.New(t, 1, redlocktest.Piped()).Node(0)
		options, takes := n.Options(), new(atomic.Int64)
		dial := options.Dialer
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return slowWriter{conn, takes}, err
		}
		client := redis.NewClient(options)
		defer client.Close()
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

// lateReturn is a connection whose Write returns long after the bytes have left.
type lateReturn struct{ net.Conn }

func (c lateReturn) Write(p []byte) (int, error) {
	defer time.Sleep(time.Second)
	return c.Conn.Write(p)
}

// A write is told once, and before its answer is read. Later it would pass for the next one.
func TestTellingBeforeTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		go io.Copy(far, far)
		var told atomic.Int64
		conn := Telling(lateReturn{near}, func() { told.Add(1) })
		go conn.Write([]byte("?"))
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		want(t, "told at the answer", told.Load(), 1)
		time.Sleep(2 * time.Second)
		want(t, "told in all", told.Load(), 1)
	})
}
