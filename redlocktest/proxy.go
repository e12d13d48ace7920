package redlocktest

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlocktest/internal/pipe"
	"github.com/quorumlock/redlock/redlocktest/internal/resp"
)

// proxy simulates the network between the clients and the server of one node. It holds the current network faults
// and every connection that they apply to. Each connection is a proxyConn, which has one stream per direction.
//
// A proxy works on any net.Conn, so the same code serves TCP clients and the in-memory connections of a synctest
// bubble. Waiting for a mutex stops the clock of a bubble, so mu is never held across anything that blocks.
type proxy struct {
	// node is the node that the proxy belongs to.
	node *Node
	// tapEnabled is true if the streams are split into frames, so that a tap can be set at any time. It never changes.
	tapEnabled bool
	// streamGoroutines tracks the reading and writing goroutines of all streams.
	streamGoroutines sync.WaitGroup
	// tapCalls tracks the calls of tap that are in progress.
	tapCalls sync.WaitGroup

	// mu guards the fields below it, and the queues of all streams.
	mu sync.Mutex
	// delay is the time that data take to cross the proxy in either direction.
	delay time.Duration
	// cutToServer is true while the data that clients send are discarded.
	cutToServer bool
	// cutToClient is true while the data that the server sends are discarded.
	cutToClient bool
	// resumed is non-nil while the proxy simulates a paused server, and is closed when the pause ends.
	resumed chan struct{}
	// refusing is true while the server is down, so that no new connection is accepted.
	refusing bool
	// conns is the set of open connections.
	conns map[*proxyConn]struct{}
	// lastConnID is the ID of the newest connection.
	lastConnID uint64
	// tap is the function that was given to Node.Tap, or nil.
	tap func(Command) Action
}

// addProxy creates a proxy whose connections are closed whenever the node's server stops.
func (n *Node) addProxy(tapEnabled bool) *proxy {
	p := &proxy{node: n, tapEnabled: tapEnabled, conns: map[*proxyConn]struct{}{}}
	n.resources.proxies = append(n.resources.proxies, p)
	return p
}

// setDelay changes the delay for the data that are sent from now on.
func (p *proxy) setDelay(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = max(delay, 0)
}

// pause simulates a stopped server: until resume, the server gets no commands, and its new replies are held back.
func (p *proxy) pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed == nil {
		p.resumed = make(chan struct{})
	}
}

// resume ends a pause, if there is one.
func (p *proxy) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed != nil {
		close(p.resumed)
		p.resumed = nil
	}
}

// cut makes the proxy discard the data of the given directions. A direction that is already cut stays cut.
func (p *proxy) cut(toServer, toClient bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutToServer = p.cutToServer || toServer
	p.cutToClient = p.cutToClient || toClient
}

// mend ends the cuts of both directions. A connection that has lost data would deliver a stream with a gap, so mend
// closes that connection, as TCP would in the end.
func (p *proxy) mend() {
	p.mu.Lock()
	p.cutToServer = false
	p.cutToClient = false
	var damaged []*proxyConn
	for conn := range p.conns {
		if conn.lostData.Load() {
			damaged = append(damaged, conn)
		}
	}
	p.mu.Unlock()
	for _, conn := range damaged {
		conn.close()
	}
}

// openConns returns the connections that are open at the moment.
func (p *proxy) openConns() []*proxyConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.conns))
}

// allowConnections makes the proxy accept new connections again after disconnectAll.
func (p *proxy) allowConnections() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusing = false
}

// disconnectAll closes every connection, and refuses new ones until allowConnections is called. It returns when the
// goroutines of all streams have ended.
func (p *proxy) disconnectAll() {
	p.mu.Lock()
	p.refusing = true
	p.mu.Unlock()
	for _, conn := range p.openConns() {
		conn.close()
	}
	p.streamGoroutines.Wait()
}

// connect dials the server, and starts to forward data between the client and the server until one of them
// disconnects. The proxy takes ownership of client, and closes it even if connect fails.
func (p *proxy) connect(client net.Conn, dialServer func() (net.Conn, error)) error {
	server, err := dialServer()
	if err != nil {
		_ = client.Close()
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusing {
		_ = client.Close()
		_ = server.Close()
		return pipe.RefusedError(p.node.addr)
	}
	p.lastConnID++
	conn := &proxyConn{proxy: p, id: p.lastConnID, client: client, server: server, closed: make(chan struct{})}
	p.conns[conn] = struct{}{}
	conn.startStream(client, server)
	conn.startStream(server, client)
	return nil
}

// proxyConn is one client's connection through a proxy.
type proxyConn struct {
	proxy *proxy
	// id numbers the connections of a proxy, starting at 1.
	id uint64
	// client and server are the proxy's connections to the two sides.
	client, server net.Conn
	closeOnce      sync.Once
	// closed is closed when the connection has been closed, which wakes the goroutines of both streams.
	closed chan struct{}
	// finishedStreams counts the directions in which nothing more will be delivered.
	finishedStreams atomic.Int32
	// lostData is true once a cut or a tap has discarded data of this connection.
	lostData atomic.Bool
	// matcher finds the command that each reply answers, for the tap. It is guarded by proxy.mu.
	matcher resp.Matcher
	// bypassesTap is true once replies can no longer be matched with commands, so that the tap sees nothing more.
	bypassesTap atomic.Bool
}

// close closes the connections to both sides immediately. Data in transit are lost.
func (c *proxyConn) close() {
	c.proxy.mu.Lock()
	delete(c.proxy.conns, c)
	c.proxy.mu.Unlock()
	c.closeOnce.Do(func() {
		close(c.closed)
		_ = c.client.Close()
		_ = c.server.Close()
	})
}

// reset closes the connections to both sides, with a TCP reset (RST) where a connection supports one.
func (c *proxyConn) reset() {
	for _, side := range []net.Conn{c.client, c.server} {
		if resettable, ok := side.(interface{ SetLinger(int) error }); ok {
			_ = resettable.SetLinger(0)
		}
	}
	c.close()
}
