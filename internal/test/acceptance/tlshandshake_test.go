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

// A TLS client starts no second handshake with an unresponsive server unless a lock is about to expire, but still finds
// that server's successor (R7). The Dialers in these tests only simulate TCP and TLS, and exchange plaintext.

// connectTCP simulates a net.Dialer by calling the trace hooks of the context. If the host is down, it blocks until the
// context is cancelled.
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

// slowHandshakes simulates a TLS server with little CPU. It processes one handshake at a time, including those that
// their clients have abandoned.
type slowHandshakes struct {
	// reportsTCPConnect is false for clients whose Dialer does not report its TCP connections.
	reportsTCPConnect bool
	begun             atomic.Int64
	// busyUntil holds the time at which the server will be free.
	busyUntil chan time.Time
}

func (s *slowHandshakes) install(o *redis.Options) {
	const handshakeTime = 30 * time.Millisecond
	dial := o.Dialer
	o.TLSConfig = new(tls.Config)
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if s.reportsTCPConnect && connectTCP(ctx, "192.0.2.1:6379", false) != nil {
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

// A simulated TLS server handles one handshake at a time, even abandoned ones, so repeated dials would delay its
// recovery. A 2 s stall must cause no new handshake, and a 5 s stall one per client.
func TestStallCostsEachClientOneHandshakeAtMost(t *testing.T) {
	t.Parallel()
	const clients = 40
	for _, row := range []struct {
		length            time.Duration
		reportsTCPConnect bool
		wantHandshakes    int64
	}{
		{length: 2 * time.Second, reportsTCPConnect: true, wantHandshakes: 0},
		{length: 5 * time.Second, reportsTCPConnect: true, wantHandshakes: clients},
		{length: 5 * time.Second, reportsTCPConnect: false, wantHandshakes: clients},
	} {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			server := slowHandshakes{reportsTCPConnect: row.reportsTCPConnect, busyUntil: make(chan time.Time, 1)}
			server.busyUntil <- time.Now()
			var lockers []*redlock.Locker
			for range clients {
				lockers = append(lockers, t.lockerWithDefaults(t.clientsWith(server.install)[:1]))
			}
			server.begun.Store(0)
			<-server.busyUntil
			server.busyUntil <- time.Now().Add(row.length)
			pauseFor(t.Nodes()[:1], row.length)
			var calls sync.WaitGroup
			limit := time.Now().Add(row.length + 3*time.Second)
			for _, locker := range lockers {
				calls.Go(func() { isReadyBy(locker, limit) })
			}
			calls.Wait()
			t.assertTrue(time.Now().Before(limit), "%+v: not all clients are back 3 s after the stall", row)
			t.assertTrue(server.begun.Load() == row.wantHandshakes, "%+v: %d handshakes", row, server.begun.Load())
		})
	}
}

// A simulated TLS server stalls for longer than the 10 s TTL. Clients redial to save their locks, but must not overload
// the server, which handles one handshake at a time.
func TestExpiringLocksCostFewHandshakes(t *testing.T) {
	t.Parallel()
	const clients = 40
	const length = 11 * time.Second
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		server := slowHandshakes{reportsTCPConnect: true, busyUntil: make(chan time.Time, 1)}
		server.busyUntil <- time.Now()
		var lockers []*redlock.Locker
		for range clients {
			lockers = append(lockers, t.lockerWithDefaults(t.clientsWith(server.install)[:1]))
		}
		var locks []*redlock.Lock
		for i, locker := range lockers {
			locks = append(locks, t.mustTryAcquire(locker, fmt.Sprint(i)))
		}
		time.Sleep(2 * time.Second)
		server.begun.Store(0)
		<-server.busyUntil
		server.busyUntil <- time.Now().Add(length)
		pauseFor(t.Nodes()[:1], length)
		time.Sleep(length + 8*time.Second)
		for i, locker := range lockers {
			t.assertTrue(locks[i].Err() != nil, "the lock of client %d has not expired", i)
			t.assertTrue(locker.Ready(t.ctx()) == nil, "client %d is not back 8 s after the stall", i)
		}
		// Each client may start one handshake per DialTimeout, and three while its lock is about to expire.
		t.assertTrue(server.begun.Load() <= 5*clients, "%d handshakes", server.begun.Load())
	})
}

func isReadyBy(locker *redlock.Locker, limit time.Time) bool {
	for locker.Ready(context.Background()) != nil && time.Now().Before(limit) {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Now().Before(limit)
}

// hangStep is the step of a connection at which an old master stops responding.
type hangStep string

const (
	// hangInTCP is for a host that has vanished.
	hangInTCP hangStep = "TCP"
	// hangInTLS is for a frozen server.
	hangInTLS hangStep = "TLS"
	// hangInCommands is for a master that is paused for its failover.
	hangInCommands hangStep = "commands"
)

// movingAddress points to an unresponsive server while pointsToHungServer is set, and otherwise to the node.
type movingAddress struct {
	hangsIn hangStep
	// isProxy makes both servers appear to have one IP address and port.
	isProxy bool
	// hidesServers makes the Dialer report no TCP connection, like one that ignores its context.
	hidesServers bool
	// successorHandshake is how long a TLS handshake with the successor takes, in nanoseconds.
	successorHandshake atomic.Int64
	pointsToHungServer atomic.Bool
}

const (
	hungServer      = "192.0.2.1:6379"
	successorServer = "192.0.2.2:6379"
)

func (a *movingAddress) connectTCP(ctx context.Context, server string) error {
	hostIsDown := server == hungServer && a.hangsIn == hangInTCP
	if a.isProxy {
		server = hungServer
	}
	if a.hidesServers {
		return connectUnreported(ctx, hostIsDown)
	}
	return connectTCP(ctx, server, hostIsDown)
}

func (a *movingAddress) install(o *redis.Options) {
	dial := o.Dialer
	o.TLSConfig = new(tls.Config)
	o.DialTimeout = 5 * time.Second
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if a.pointsToHungServer.Load() {
			return a.dialHungServer(ctx)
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

// hangFor points the address to the unresponsive server for the given time, and then to the successor.
func (a *movingAddress) hangFor(t *fixture, outage time.Duration) {
	a.pointsToHungServer.Store(true)
	t.Node(0).Cut()
	time.Sleep(outage)
	t.Node(0).Mend()
	a.pointsToHungServer.Store(false)
}

func (a *movingAddress) dialHungServer(ctx context.Context) (net.Conn, error) {
	if err := a.connectTCP(ctx, hungServer); err != nil {
		return nil, err
	}
	if a.hangsIn == hangInTLS {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	near, far := net.Pipe()
	go io.Copy(io.Discard, far)
	return near, nil
}

// During the outage the address leads to a server that hangs at the given step, and afterwards to a healthy server. The
// Locker must be ready within 2 s of the switch.
func TestClientWithTLSLeavesAHungServer(t *testing.T) {
	t.Parallel()
	for _, step := range []hangStep{hangInTCP, hangInTLS, hangInCommands} {
		for outage := 3500 * time.Millisecond; outage < 9*time.Second; outage += 700 * time.Millisecond {
			runOnFiveSimulatedNodes(t, func(t *fixture) {
				address := movingAddress{hangsIn: step}
				locker := t.lockerWithDefaults(t.clientsWith(address.install)[:1])
				address.hangFor(t, outage)
				isBack := isReadyBy(locker, time.Now().Add(2*time.Second))
				t.assertTrue(isBack, "hung in %s for %v: the client is not ready 2 s after the address has moved",
					step, outage)
			})
		}
	}
}

// The client cannot tell from the TCP connection that the address has moved. A lock that is about to expire must
// trigger a new handshake anyway.
func TestHeldLockReachesASuccessorThatLooksLikeTheHungServer(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"behind a proxy", "with a Dialer that hides its servers", "wrapped"} {
		for _, step := range []hangStep{hangInTCP, hangInTLS, hangInCommands} {
			// The lock has 6.9 s left when the outage begins.
			for outage := 2500 * time.Millisecond; outage <= 6100*time.Millisecond; outage += 1200 * time.Millisecond {
				runOnFiveSimulatedNodes(t, func(t *fixture) {
					address := movingAddress{
						hangsIn:      step,
						isProxy:      client == "behind a proxy",
						hidesServers: client == "with a Dialer that hides its servers",
					}
					clients := t.clientsWith(address.install)[:1]
					if client == "wrapped" {
						clients[0] = struct{ redis.UniversalClient }{clients[0]}
					}
					lock := t.mustTryAcquire(t.lockerWithDefaults(clients), "a")
					time.Sleep(3 * time.Second)
					address.hangFor(t, outage)
					time.Sleep(10 * time.Second)
					t.assertTrue(lock.Err() == nil, "%s, hung in %s for %v: %v", client, step, outage, lock.Err())
				})
			}
		}
	}
}

// A proxy leads to a hung server during the outage, and then to a healthy server whose TLS handshake takes 700 ms. The
// Locker must let that slow handshake finish and keep its lock.
func TestHeldLockReachesASuccessorWhoseDialOutlastsARequest(t *testing.T) {
	t.Parallel()
	for _, step := range []hangStep{hangInTLS, hangInCommands} {
		for outage := 2500 * time.Millisecond; outage <= 5*time.Second; outage += 1250 * time.Millisecond {
			runOnFiveSimulatedNodes(t, func(t *fixture) {
				address := movingAddress{hangsIn: step, isProxy: true}
				lock := t.mustTryAcquire(t.lockerWithDefaults(t.clientsWith(address.install)[:1]), "a")
				address.successorHandshake.Store(int64(700 * time.Millisecond))
				time.Sleep(3 * time.Second)
				address.hangFor(t, outage)
				time.Sleep(10 * time.Second)
				t.assertTrue(lock.Err() == nil, "hung in %s for %v: %v", step, outage, lock.Err())
			})
		}
	}
}
