package acceptance_test

import (
	"context"
	"crypto/tls"
	"fmt"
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

// R7: a client with TLS begins no second handshake with a silent server unless a lock is about to expire, and still
// finds that server's successor. The Dialers of these tests are in charge of TLS, so the bytes stay plain.

// connectTCP does with a context what a net.Dialer does while it connects to a server. It waits until the context ends
// if the host is down.
func connectTCP(ctx context.Context, server string, hostIsDown bool) error {
	trace := httptrace.ContextClientTrace(ctx)
	if trace == nil {
		return connectUnreported(ctx, hostIsDown)
	}
	trace.ConnectStart("tcp", server)
	err := connectUnreported(ctx, hostIsDown)
	trace.ConnectDone("tcp", server, err)
	return err
}

// connectUnreported is connectTCP without the hooks of the context.
func connectUnreported(ctx context.Context, hostIsDown bool) error {
	if hostIsDown {
		<-ctx.Done()
	}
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

func TestExpiringLocksCostFewHandshakes(t *testing.T) {
	t.Parallel()
	const clients = 40
	const length = 11 * time.Second
	inBubble(t, func(t *bed) {
		server := slowHandshakes{usesNetDialer: true, busyUntil: make(chan time.Time, 1)}
		server.busyUntil <- time.Now()
		var lockers []*redlock.Locker
		for range clients {
			lockers = append(lockers, t.lockerWithDefaults(t.clientsWith(server.serve)[:1]))
		}
		var locks []*redlock.Lock
		for i, l := range lockers {
			locks = append(locks, t.try(l, fmt.Sprint(i)))
		}
		time.Sleep(2 * time.Second)
		server.begun.Store(0)
		<-server.busyUntil
		server.busyUntil <- time.Now().Add(length)
		stall(t.Nodes()[:1], length)
		time.Sleep(length + 8*time.Second)
		for i, l := range lockers {
			t.check(locks[i].Err() != nil, "the lock of client %d has not expired", i)
			t.check(l.Ready(t.ctx()) == nil, "client %d is not back 8 s after the stall", i)
		}
		// Each client may begin one in each DialTimeout, and three while its lock is about to expire.
		t.check(server.begun.Load() <= 5*clients, "%d handshakes", server.begun.Load())
	})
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
	silentIn silentStep
	// isProxy makes both servers appear to have one IP address and port.
	isProxy bool
	// hidesServers makes the Dialer report no TCP connection, like one that ignores its context.
	hidesServers bool
	// successorHandshake is how long a TLS handshake with the successor takes, in nanoseconds.
	successorHandshake atomic.Int64
	leadsToSilence     atomic.Bool
}

const (
	silentServer    = "192.0.2.1:6379"
	successorServer = "192.0.2.2:6379"
)

func (a *movingAddress) connectTCP(ctx context.Context, server string) error {
	hostIsDown := server == silentServer && a.silentIn == silentInTCP
	if a.isProxy {
		server = silentServer
	}
	if a.hidesServers {
		return connectUnreported(ctx, hostIsDown)
	}
	return connectTCP(ctx, server, hostIsDown)
}

func (a *movingAddress) serve(o *redis.Options) {
	dial := o.Dialer
	o.TLSConfig = new(tls.Config)
	o.DialTimeout = 5 * time.Second
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if a.leadsToSilence.Load() {
			return a.dialSilentServer(ctx)
		}
		if err := a.connectTCP(ctx, successorServer); err != nil {
			return nil, err
		}
		select {
		case <-time.After(time.Duration(a.successorHandshake.Load())):
			return dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// silenceFor makes the address lead to the silent server for a time, and returns when it leads to the successor.
func (a *movingAddress) silenceFor(t *bed, silence time.Duration) {
	a.leadsToSilence.Store(true)
	t.Node(0).Cut()
	time.Sleep(silence)
	t.Node(0).Mend()
	a.leadsToSilence.Store(false)
}

func (a *movingAddress) dialSilentServer(ctx context.Context) (net.Conn, error) {
	if err := a.connectTCP(ctx, silentServer); err != nil {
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
				address.silenceFor(t, silence)
				isBack := isReadyBy(l, time.Now().Add(2*time.Second))
				t.check(isBack, "silent in %s for %v: the client is not back 2 s after the address has moved", step, silence)
			})
		}
	}
}

func TestHeldLockReachesASuccessorThatLooksLikeTheSilentServer(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"behind a proxy", "with a Dialer that hides its servers", "wrapped"} {
		for _, step := range []silentStep{silentInTCP, silentInTLS, silentInCommands} {
			// The lock has 6.9 s left when the silence begins.
			for silence := 2500 * time.Millisecond; silence <= 6100*time.Millisecond; silence += 1200 * time.Millisecond {
				inBubble(t, func(t *bed) {
					address := movingAddress{
						silentIn:     step,
						isProxy:      client == "behind a proxy",
						hidesServers: client == "with a Dialer that hides its servers",
					}
					clients := t.clientsWith(address.serve)[:1]
					if client == "wrapped" {
						clients[0] = struct{ redis.UniversalClient }{clients[0]}
					}
					lock := t.try(t.lockerWithDefaults(clients), "a")
					time.Sleep(3 * time.Second)
					address.silenceFor(t, silence)
					time.Sleep(10 * time.Second)
					t.check(lock.Err() == nil, "%s, silent in %s for %v: %v", client, step, silence, lock.Err())
				})
			}
		}
	}
}

func TestHeldLockReachesASuccessorWhoseDialOutlastsARequest(t *testing.T) {
	t.Parallel()
	for _, step := range []silentStep{silentInTLS, silentInCommands} {
		for silence := 2500 * time.Millisecond; silence <= 5*time.Second; silence += 1250 * time.Millisecond {
			inBubble(t, func(t *bed) {
				address := movingAddress{silentIn: step, isProxy: true}
				lock := t.try(t.lockerWithDefaults(t.clientsWith(address.serve)[:1]), "a")
				address.successorHandshake.Store(int64(700 * time.Millisecond))
				time.Sleep(3 * time.Second)
				address.silenceFor(t, silence)
				time.Sleep(10 * time.Second)
				t.check(lock.Err() == nil, "silent in %s for %v: %v", step, silence, lock.Err())
			})
		}
	}
}
