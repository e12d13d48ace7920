package acceptance_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// R7: a client with TLS begins no second handshake with a silent server, and still finds its successor. The Dialers of
// these tests are in charge of TLS, so the bytes stay plain.

// connectTCP does with a context what a net.Dialer does while it connects to a server. It waits until the context ends
// if the host is down.
func connectTCP(ctx context.Context, server string, hostIsDown bool) error {
	trace := httptrace.ContextClientTrace(ctx)
	if trace == nil {
		return nil
	}
	trace.ConnectStart("tcp", server)
	if hostIsDown {
		<-ctx.Done()
	}
	trace.ConnectDone("tcp", server, ctx.Err())
	return ctx.Err()
}

// slowHandshakes stands for a TLS server that has little CPU. It works on one handshake at a time, also on those whose
// clients have gone.
type slowHandshakes struct {
	// usesNetDialer is false for clients whose Dialer does not report its TCP connections.
	usesNetDialer bool
	begun         atomic.Int64
	// busyUntil holds the time at which the server will be free.
	busyUntil chan time.Time
}

func (s *slowHandshakes) serve(o *redis.Options) {
	const handshakeTime = 30 * time.Millisecond
	dial := o.Dialer
	o.TLSConfig = new(tls.Config)
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if s.usesNetDialer && connectTCP(ctx, "192.0.2.1:6379", false) != nil {
			return nil, ctx.Err()
		}
		s.begun.Add(1)
		wait := max(time.Until(<-s.busyUntil), 0) + handshakeTime
		s.busyUntil <- time.Now().Add(wait)
		select {
		case <-time.After(wait):
			return dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestStallCostsEachClientOneHandshakeAtMost(t *testing.T) {
	t.Parallel()
	const clients = 40
	for _, row := range []struct {
		length         time.Duration
		usesNetDialer  bool
		wantHandshakes int64
	}{
		{length: 2 * time.Second, usesNetDialer: true, wantHandshakes: 0},
		{length: 5 * time.Second, usesNetDialer: true, wantHandshakes: clients},
		{length: 5 * time.Second, usesNetDialer: false, wantHandshakes: clients},
	} {
		inBubble(t, func(t *bed) {
			server := slowHandshakes{usesNetDialer: row.usesNetDialer, busyUntil: make(chan time.Time, 1)}
			server.busyUntil <- time.Now()
			var lockers []*redlock.Locker
			for range clients {
				lockers = append(lockers, t.lockerWithDefaults(t.clientsWith(server.serve)[:1]))
			}
			server.begun.Store(0)
			<-server.busyUntil
			server.busyUntil <- time.Now().Add(row.length)
			stall(t.Nodes()[:1], row.length)
			var calls sync.WaitGroup
			limit := time.Now().Add(row.length + 3*time.Second)
			for _, l := range lockers {
				calls.Go(func() { isReadyBy(l, limit) })
			}
			calls.Wait()
			t.check(time.Now().Before(limit), "%+v: not all clients are back 3 s after the stall", row)
			t.check(server.begun.Load() == row.wantHandshakes, "%+v: %d handshakes", row, server.begun.Load())
		})
	}
}

func isReadyBy(l *redlock.Locker, limit time.Time) bool {
	for l.Ready(context.Background()) != nil && time.Now().Before(limit) {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Now().Before(limit)
}

// silentStep is the step of a connection at which an old master stops answering.
type silentStep string

const (
	// silentInTCP is for a host that has vanished.
	silentInTCP silentStep = "TCP"
	// silentInTLS is for a frozen server.
	silentInTLS silentStep = "TLS"
	// silentInCommands is for a master that is paused for its failover.
	silentInCommands silentStep = "commands"
)

// movingAddress leads to a silent server while leadsToSilence is set, and otherwise to the node.
type movingAddress struct {
	silentIn       silentStep
	leadsToSilence atomic.Bool
}

func (a *movingAddress) serve(o *redis.Options) {
	dial := o.Dialer
	o.TLSConfig = new(tls.Config)
	o.DialTimeout = 5 * time.Second
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if a.leadsToSilence.Load() {
			return a.dialSilentServer(ctx)
		}
		if err := connectTCP(ctx, "192.0.2.2:6379", false); err != nil {
			return nil, err
		}
		return dial(ctx, network, addr)
	}
}

func (a *movingAddress) dialSilentServer(ctx context.Context) (net.Conn, error) {
	if err := connectTCP(ctx, "192.0.2.1:6379", a.silentIn == silentInTCP); err != nil {
		return nil, err
	}
	if a.silentIn == silentInTLS {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	near, far := net.Pipe()
	go io.Copy(io.Discard, far)
	return near, nil
}

func TestClientWithTLSLeavesASilentServer(t *testing.T) {
	t.Parallel()
	for _, step := range []silentStep{silentInTCP, silentInTLS, silentInCommands} {
		for silence := 3500 * time.Millisecond; silence < 9*time.Second; silence += 700 * time.Millisecond {
			inBubble(t, func(t *bed) {
				address := movingAddress{silentIn: step}
				l := t.lockerWithDefaults(t.clientsWith(address.serve)[:1])
				address.leadsToSilence.Store(true)
				t.Node(0).Cut()
				time.Sleep(silence)
				t.Node(0).Mend()
				address.leadsToSilence.Store(false)
				isBack := isReadyBy(l, time.Now().Add(2*time.Second))
				t.check(isBack, "silent in %s for %v: the client is not back 2 s after the address has moved", step, silence)
			})
		}
	}
}
