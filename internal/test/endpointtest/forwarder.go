package endpointtest

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Nowhere is a route on which new connections fail.
const Nowhere = ""

// Forwarder is an endpoint as one group of clients sees it. Unlike an [Endpoint], it has an address, and can close its
// connections. Clients with different DNS caches, or on different sides of a partition, each have their own Forwarder.
type Forwarder struct {
	listener net.Listener

	mu         sync.Mutex
	serverAddr string
	conns      []net.Conn
}

// StartForwarder starts a Forwarder that leads to serverAddr, and stops when the test ends.
func StartForwarder(t testing.TB, serverAddr string) *Forwarder {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	f := &Forwarder{listener: listener, serverAddr: serverAddr}
	var running sync.WaitGroup
	running.Go(func() {
		defer f.CloseConnections()
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			f.track(client)
			serverAddr := f.route()
			running.Go(func() { f.forward(client, serverAddr) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	return f
}

// Addr returns the address to which clients connect.
func (f *Forwarder) Addr() string { return f.listener.Addr().String() }

// RouteTo sends new connections to another server. Open connections stay with their server.
func (f *Forwarder) RouteTo(serverAddr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serverAddr = serverAddr
}

// CloseConnections closes all accepted connections before it returns. If RouteTo is called first, no later request
// reaches the previous server.
func (f *Forwarder) CloseConnections() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conn := range f.conns {
		_ = conn.Close()
	}
	f.conns = nil
}

// track records a connection for CloseConnections.
func (f *Forwarder) track(conn net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns = append(f.conns, conn)
}

func (f *Forwarder) route() (serverAddr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.serverAddr
}

// forward connects client to a server until either connection is closed.
func (f *Forwarder) forward(client net.Conn, serverAddr string) {
	defer client.Close()
	if serverAddr == Nowhere {
		return
	}
	server, err := net.Dial("tcp", serverAddr)
	if err != nil {
		return
	}
	defer server.Close()
	f.track(server)
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}
