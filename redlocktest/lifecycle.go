package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/redlocktest/internal/pipe"
)

var errFleetClosed = errors.New("redlocktest: the fleet is closed")

// nodeServer is the Redis server behind a Node, without any network faults: an embedded server, a redis-server
// process, or an external server. Except for Dial and Running, its methods are called under the lifecycle lock.
type nodeServer interface {
	// Start starts the server. If discardData is true, the server starts empty whatever its persistence is.
	Start(discardData bool) error
	// Kill stops the server immediately, and does nothing if the server is down.
	Kill()
	// Dial opens a connection directly to the server.
	Dial() (net.Conn, error)
	// Running reports whether the server is up. A paused server counts as running.
	Running() bool
	// Pause keeps the server from executing the commands of clients until Resume is called.
	Pause()
	// Resume ends a pause, if there is one.
	Resume()
}

// nodeResources holds the slices of a Node. A Node refers to them through a pointer, so that the exported type Node
// is comparable.
type nodeResources struct {
	// proxies holds the proxy for clients and, on an embedded node, the proxy for the administrative client.
	proxies []*proxy
	// cleanups holds the functions that free the node's ports and files when the node is closed.
	cleanups []func() error
}

// newNode returns a node that has no server yet.
func newNode() *Node {
	return &Node{resources: &nodeResources{}, lifecycleLock: make(chan struct{}, 1)}
}

// onClose registers a function that frees a resource when the node is closed.
func (n *Node) onClose(cleanup func() error) {
	n.resources.cleanups = append(n.resources.cleanups, cleanup)
}

func (n *Node) lockLifecycle()   { n.lifecycleLock <- struct{}{} }
func (n *Node) unlockLifecycle() { <-n.lifecycleLock }

// start starts the server before it opens the node's port, so that every client that can connect is answered.
func (n *Node) start(discardData bool) error {
	if err := n.server.Start(discardData); err != nil {
		return err
	}
	for _, p := range n.resources.proxies {
		p.allowConnections()
	}
	if n.clientProxy == nil || n.piped {
		return nil
	}
	listener, err := net.Listen("tcp", n.addr)
	if err != nil {
		n.killLocked()
		return fmt.Errorf("redlocktest: node %s: %w", n.addr, err)
	}
	n.listener = listener
	n.acceptGoroutines.Go(func() { n.acceptLoop(listener) })
	return nil
}

// acceptLoop passes each connection that the listener accepts to the client proxy, until the listener is closed.
func (n *Node) acceptLoop(listener net.Listener) {
	for {
		client, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed), errors.Is(err, syscall.EINVAL):
			return // Accept fails with EINVAL after StopListening has shut the socket down.
		case err != nil:
			time.Sleep(5 * time.Millisecond) // The error may be temporary, such as a lack of file descriptors.
		default:
			// Dialing a stopped process blocks if its backlog is full, and the next client must not wait for that.
			n.acceptGoroutines.Go(func() { _ = n.clientProxy.connect(client, n.serverDialer(n.clientProxy)) })
		}
	}
}

// pipeDialer returns a go-redis dialer that connects to the server through the given proxy, without a socket.
func (n *Node) pipeDialer(p *proxy) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		clientEnd, proxyEnd := pipe.New()
		if err := p.connect(proxyEnd, n.serverDialer(p)); err != nil {
			return nil, err
		}
		return clientEnd, nil
	}
}

// serverDialer returns the function with which a proxy connects to the server. An embedded server has no passwords, so
// it must be told which connections belong to clients and are subject to RejectLogins.
func (n *Node) serverDialer(p *proxy) func() (net.Conn, error) {
	if server, isEmbedded := n.server.(*embeddedServer); isEmbedded && p == n.clientProxy {
		return server.DialAsClient
	}
	return n.server.Dial
}

// killLocked disconnects all clients and kills the server. The caller holds the lifecycle lock.
func (n *Node) killLocked() { n.disconnectAndStop(n.server.Kill) }

// disconnectAndStop closes the node's port and connections, and then calls stopServer. The connections are closed
// first because nothing that was sent before a kill may be executed after the kill.
func (n *Node) disconnectAndStop(stopServer func()) {
	if n.listener != nil {
		ports.StopListening(n.listener)
		n.listener = nil
		defer n.acceptGoroutines.Wait() // These goroutines may be blocked in a dial until the server is gone.
	}
	for _, p := range n.resources.proxies {
		p.disconnectAll()
	}
	stopServer()
}

// restart kills the server if it is running, and starts it again on the same address.
func (n *Node) restart(discardData bool) error {
	n.lockLifecycle()
	defer n.unlockLifecycle()
	if n.closed {
		return errFleetClosed
	}
	n.killLocked()
	err := n.start(discardData)
	// Another process may have taken the port while the node was down. Most programs free such a port soon.
	deadline := time.Now().Add(5 * time.Second)
	for errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(deadline) {
		time.Sleep(50 * time.Millisecond)
		err = n.start(discardData)
	}
	return err
}

// close kills the server and frees the node's resources. It also works on a node that was only partly configured.
func (n *Node) close() {
	n.lockLifecycle()
	n.closed = true
	if n.server != nil {
		_ = n.adminClient.Close()
		n.killLocked()
	}
	for _, cleanup := range n.resources.cleanups {
		_ = cleanup()
	}
	n.unlockLifecycle()
	// Wait only after unlocking, because a tap may be waiting for the lifecycle lock in order to kill the node.
	if n.clientProxy != nil {
		n.clientProxy.tapCalls.Wait()
	}
}
