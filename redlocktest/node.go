package redlocktest

import (
	"cmp"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/address"
)

// Node is one independent master of a Fleet. Its methods may be called from several goroutines.
//
// There are two kinds of faults. Kill, PowerLoss and Pause affect the server, and a restart ends them. Delay,
// Cut, CutIn, CutOut and Tap affect the network in front of the server, and SetClock affects its machine.
// These faults outlast a restart, and end with Delay(0), Mend, Tap(nil) and SetClock(0).
type Node struct {
	// addr is the host:port that clients connect to.
	addr string
	// externalURL is the URL that clients use for a node made by Before, and "" for any other node.
	externalURL string
	server      nodeServer
	// clientProxy applies the network faults to the connections of clients. It is nil for a process without Proxied.
	clientProxy *proxy
	// piped is true if clients reach clientProxy through in-memory connections instead of a TCP port.
	piped bool
	// adminClient is the client that the method Client returns. It bypasses clientProxy.
	adminClient *redis.Client
	resources   *nodeResources

	// lifecycleLock is held by every method that starts, stops or pauses the server, and guards the fields below.
	// It is a channel with a buffer of one, because waiting for a sync.Mutex would stop the clock of a synctest bubble.
	lifecycleLock chan struct{}
	// listener accepts TCP connections for clientProxy. It is nil while the node is down, so that the port refuses them.
	listener net.Listener
	// acceptGoroutines tracks the goroutines that accept connections from listener and dial the server for them.
	acceptGoroutines sync.WaitGroup
	// hasReplica is true from Replicate until Promote.
	hasReplica bool
	// closed is true once the fleet has closed the node.
	closed bool
}

// Addr returns the host:port that clients connect to. The address never changes, not even with a restart.
// Piped node i has the address 127.0.0.1:<i+1>, but can be reached only through its own dialer.
func (n *Node) Addr() string { return n.addr }

// URL returns redis://host:port, for clients that are configured by URLs. The URL contains a password only for
// a node made by [Before]. The URL of a Piped node cannot be dialed.
func (n *Node) URL() string { return cmp.Or(n.externalURL, "redis://"+n.addr) }

// Client returns an administrative client for inspecting the node. There is one such client per node, and it
// is closed with the fleet. It bypasses Delay and Cut and, unlike a go-redis client with default options,
// obeys a context's deadline. A paused embedded node still answers this client, because its pause only holds
// up the network. A paused process answers no client.
func (n *Node) Client() redis.UniversalClient { return n.adminClient }

// Running reports whether the node has been started and not killed. A paused node counts as running, and a
// process that has exited by itself does not.
func (n *Node) Running() bool { return n.server.Running() }

// Kill stops the node at once, even if it is paused: connections break, and new ones are refused. A process
// gets SIGKILL and has exited when Kill returns. An embedded node finishes the commands that it has read, and
// answers none of them. Kill does nothing to a node that is down.
//
// Clients notice the kill even during a Cut, although a real partition would hide it from them.
func (n *Node) Kill() {
	n.lockLifecycle()
	defer n.unlockLifecycle()
	n.killLocked()
}

// Restart starts the node again on the same address, and kills it first if it is running. The option [Persist]
// decides which data survive; keys that have expired in the meantime are gone. On embedded and on real nodes,
// run_id and master_replid are new and the script cache is empty.
func (n *Node) Restart() error { return n.restart(false) }

// RestartEmpty is like Restart, but the node loses all data whatever [Persist] says, as if its disk had been
// replaced.
func (n *Node) RestartEmpty() error { return n.restart(true) }

// Pause stops the node as SIGSTOP does, and sends that signal to a process. Connections stay open, new ones
// are accepted and data are received, but nothing is answered. The commands are executed after Resume, and
// their TTLs count from then. An embedded node finishes the command that it is executing, and holds back the
// reply. Pause does nothing to a node that is down.
func (n *Node) Pause() {
	n.lockLifecycle()
	defer n.unlockLifecycle()
	if n.server.Running() {
		n.server.Pause()
	}
}

// Resume ends a Pause. The node then executes the commands that it was sent during the pause.
func (n *Node) Resume() {
	n.lockLifecycle()
	defer n.unlockLifecycle()
	n.server.Resume()
}

// Delay makes all data that are sent from now on take d longer in each direction, so that a round trip grows
// by twice d. Order is kept, throughput is not limited, and opening a connection takes no longer. Delay(0)
// ends the delay. In a synctest bubble d is exact; elsewhere d is a lower bound.
//
// On a process, Delay panics without the option Proxied.
func (n *Node) Delay(d time.Duration) {
	if d > 0 || n.clientProxy != nil {
		n.requireProxy("Delay").setDelay(d)
	}
}

// Cut makes the network in front of the node discard all data in both directions, including data in transit.
// Connections stay open, and new ones are accepted but receive nothing. Real TCP retransmits lost data if a
// partition heals soon; here the data are lost for good (see [Node.Mend]).
//
// On a process, Cut, CutIn, CutOut, ResetConnections and CloseConnections panic without the option Proxied.
func (n *Node) Cut() { n.requireProxy("Cut").cut(true, true) }

// CutIn is like Cut, but discards only what clients send: commands are lost, and what the node sends still
// arrives.
func (n *Node) CutIn() { n.requireProxy("CutIn").cut(true, false) }

// CutOut is like Cut, but discards only what the node sends: commands are executed, and no reply arrives.
func (n *Node) CutOut() { n.requireProxy("CutOut").cut(false, true) }

// Mend ends Cut, CutIn and CutOut. Connections that have lost data are closed. Idle connections and new ones
// work.
func (n *Node) Mend() {
	if n.clientProxy != nil {
		n.clientProxy.mend()
	}
}

// ResetConnections breaks every open connection of a client to the node, as a TCP reset does. New connections
// work at once. Data in transit are lost, so a command may have been executed without a reply. The connections
// of [Node.Client] are not affected.
func (n *Node) ResetConnections() {
	for _, conn := range n.requireProxy("ResetConnections").openConns() {
		conn.reset()
	}
}

// CloseConnections closes every open connection of a client to the node in an orderly way, as CLIENT KILL, the idle
// timeout of a server, or a proxy that is being replaced does. In all other respects it is like [Node.ResetConnections].
func (n *Node) CloseConnections() {
	for _, conn := range n.requireProxy("CloseConnections").openConns() {
		conn.close()
	}
}

// requireProxy returns the client proxy. If the node has none, requireProxy panics with a message that names
// the calling method.
func (n *Node) requireProxy(method string) *proxy {
	if n.clientProxy == nil {
		panic("redlocktest: Node." + method + " on a redis-server process requires the Proxied option")
	}
	return n.clientProxy
}

// Options returns new options from which the caller can build a client: the node's address, the dialer of a
// piped node, and go-redis's defaults for the rest. Use Options instead of copying the options of an existing
// client, which makes go-redis complain.
func (n *Node) Options() *redis.Options {
	if n.externalURL != "" {
		proxy, _ := address.Parse(n.externalURL) // Before has made the URL.
		return proxy.Options()
	}
	opts := &redis.Options{Addr: n.addr}
	if n.piped {
		opts.Dialer = n.pipeDialer(n.clientProxy)
	}
	return opts
}
