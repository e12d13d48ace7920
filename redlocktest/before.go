package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis"
)

// Before returns a fleet that injects network faults in front of existing masters. It starts a proxy for each URL and
// does not modify the masters themselves. Clients that use the fleet's URLs connect through the proxies. Before accepts
// the same addresses as redlock.Open.
//
// Server faults are simulated by the proxy. Kill closes the proxy so that the node appears to be down, and Restart
// reopens it with all data intact. Pause stops forwarding traffic. RestartEmpty returns an error.
//
// [Node.URL] contains the username and password from the original URL, so do not log it. Each proxy listens on
// 127.0.0.1 without TLS, and handles TLS and Sentinel discovery on behalf of its clients. Any local process can
// therefore reach the master through the proxy, without its own client certificate or permission to access the master's
// Unix socket. If the password is specified as redis://secret@host, or in a Sentinel URL without sentinel_password, the
// proxy also authenticates, so local processes do not need the password.
//
// For a Redis Cluster, the fleet has one node for each voter (a hash slot that acts as a node), and each proxy forwards
// to the current master of its hash slot. Connect to a cluster fleet using its URLs. The hash slot and the namespace,
// guard and groups options are included in [Node.URL], but not in [Node.Options] or [Fleet.Clients]. A cluster URL with
// ?guard=best-effort has no voters and is rejected.
func Before(urls []string) (*Fleet, error) {
	masters, err := mastersAt(urls)
	if err != nil {
		return nil, fmt.Errorf("redlocktest: %w", err)
	}
	f := newFleet(Abilities{Network: true, Tap: true})
	var faults []error
	for i, master := range masters {
		n, err := startNode(func(n *Node) error { return n.configureExternal(master) })
		if err != nil {
			faults = append(faults, fmt.Errorf("node %d: %w", i+1, err))
			continue
		}
		f.nodes = append(f.nodes, n)
	}
	if err := errs.Join(faults...); err != nil {
		f.Close()
		return nil, fmt.Errorf("redlocktest: %w", err)
	}
	return f, nil
}

// mastersAt returns the address of each node of all groups.
func mastersAt(urls []string) (masters []*address.Address, err error) {
	if len(urls) == 0 {
		return nil, errors.New("no nodes: at least one URL is required")
	}
	addresses, faults := address.ParseList(urls)
	if faults != nil {
		return nil, errs.Join(faults...)
	}
	groups := address.GroupCount(addresses)
	for group := range groups {
		nodes, err := address.Fleet(addresses, group, groups)
		if err != nil {
			return nil, err
		}
		masters = append(masters, nodes...)
	}
	return masters, nil
}

// externalTimeout limits each reply of a Sentinel. A whole dial to an existing server may take twice as long.
const externalTimeout = 5 * time.Second

// configureExternal makes the node a proxy for an existing master.
func (n *Node) configureExternal(master *address.Address) (err error) {
	if master.IsWholeCluster() {
		return errors.New("cannot proxy a cluster with ?guard=best-effort, because clients connect directly to each master: " +
			"remove the option")
	}
	n.addr, err = n.reserveFreePort()
	if err != nil {
		return err
	}
	n.externalURL = master.URLOfProxy(n.addr)
	n.clientProxy = n.addProxy(true)
	server := &externalServer{dialingClient: master.NewClient(externalTimeout), clientProxy: n.clientProxy}
	n.onClose(server.dialingClient.Close)
	n.server = server

	adminOptions := n.Options()
	adminOptions.Addr = master.Name()
	adminOptions.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) { return server.dialMaster(ctx) }
	adminOptions.ContextTimeoutEnabled = true
	n.adminClient = redis.NewClient(adminOptions)
	n.adminClient.AddHook(goredis.PasswordHook{})
	return nil
}

// externalServer is a server that this package did not start and must not stop. Kill and Pause are simulated by
// the proxy in front of the server.
type externalServer struct {
	// dialingClient sends no commands. Only its Dialer is used, which handles TLS and Sentinel discovery.
	dialingClient *redis.Client
	clientProxy   *proxy
	// running is false while a kill is being simulated.
	running atomic.Bool
	// untilKill is the context of the proxy's dials, and cancelDials cancels it. Start sets both before the proxy
	// accepts a client.
	untilKill   context.Context
	cancelDials context.CancelFunc
}

func (s *externalServer) Start(discardData bool) error {
	if discardData {
		return errors.New("redlocktest: cannot erase the data of an external server")
	}
	s.untilKill, s.cancelDials = context.WithCancel(context.Background())
	s.running.Store(true)
	return nil
}

func (s *externalServer) Kill() {
	if wasRunning := s.running.Swap(false); wasRunning {
		s.cancelDials()
	}
	s.clientProxy.resume()
}

// Dial returns as soon as the server is killed, because Node.Kill waits for it. The dial may continue in the
// background, since a handshake with an unresponsive master or Sentinel ignores the cancellation of its context.
func (s *externalServer) Dial() (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	ctx := s.untilKill
	dialed := make(chan result)
	go func() {
		conn, err := s.dialMaster(ctx)
		select {
		case dialed <- result{conn, err}:
		case <-ctx.Done():
			if err == nil {
				_ = conn.Close()
			}
		}
	}()
	select {
	case r := <-dialed:
		return r.conn, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// dialMaster connects to the master, even while a kill is being simulated.
func (s *externalServer) dialMaster(ctx context.Context) (net.Conn, error) {
	options := s.dialingClient.Options()
	conn, err := options.Dialer(ctx, options.Network, options.Addr)
	if failed, isFailure := conn.(driver.NoConn); isFailure {
		return nil, failed.Err
	}
	return conn, err
}

func (s *externalServer) Running() bool { return s.running.Load() }
func (s *externalServer) Pause()        { s.clientProxy.pause() }
func (s *externalServer) Resume()       { s.clientProxy.resume() }
