package redlocktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

var errClosed = errors.New("redlocktest: the fleet is closed")

// backend is the server of one node, without any network faults.
type backend interface {
	start(empty bool) error
	kill()
	dial() (net.Conn, error)
	alive() bool
	pause()
	resume()
}

// Node is one independent master of a Fleet. Its methods may be called from
// several goroutines.
//
// Two kinds of faults are kept apart. Kill, PowerLoss and Pause hit the server:
// a restart ends them. Delay, Cut, CutIn, CutOut and Tap hit the network before
// it, and SetClock its machine: they outlast a restart, until Delay(0), Mend,
// Tap(nil) and SetClock(0).
type Node struct {
	addr    string
	url     string // "" for redis:// and addr
	server  backend
	wire    *wire          // what clients pass; nil for a process without Proxied
	piped   bool           // the wire is not reached through a port
	front   net.Listener   // of the wire, from a start to the kill: the port of a killed node refuses
	serving sync.WaitGroup // the goroutines of front
	admin   *redis.Client
	*owned

	life   chan struct{} // see lock
	closed bool
}

// owned is behind a pointer, so that a Node stays comparable.
type owned struct {
	wires   []*wire        // that of clients, and the one of the administrative client of an embedded node, free of faults
	release []func() error // ports and files, when the node is closed
}

// lock is taken by everything that starts or stops. It is a channel of one place, so that
// waiting for it is durably blocking in a synctest bubble.
func (n *Node) lock() (unlock func()) {
	n.life <- struct{}{}
	return func() { <-n.life }
}

// Addr returns host:port as clients see it. It never changes, restarts
// included. A piped node i answers to 127.0.0.1:<i+1> through its own dialer
// only.
func (n *Node) Addr() string { return n.addr }

// URL returns redis://host:port, for clients that are configured by URLs. It
// carries no password, but for a node that is not ours (Before), and leads
// nowhere when the fleet is Piped.
func (n *Node) URL() string { return cmp.Or(n.url, "redis://"+n.addr) }

// Client returns an administrative client for looking into the node: one per
// node, closed with the fleet. It bypasses Delay and Cut and, unlike a go-redis
// client with default options, obeys a context's deadline. While the node is
// paused it still gets answers on an embedded node, since only the network to
// it stands still there; a stopped process answers nobody.
func (n *Node) Client() redis.UniversalClient { return n.admin }

// Running reports whether the node has been started and not killed. A paused
// node runs; a process that ended by itself does not.
func (n *Node) Running() bool { return n.server.alive() }

// Kill ends the node at once, paused or not: connections break and new ones
// are refused. A process gets SIGKILL and is gone when Kill returns; an
// embedded node finishes the commands it has read and answers none of them.
// It does nothing to a node that is down.
//
// Behind a Cut a client learns of the kill all the same, which a real
// partition would keep from it.
func (n *Node) Kill() {
	defer n.lock()()
	n.kill()
}

func (n *Node) kill() { n.end(n.server.kill) }

// end lets stop end the server.
func (n *Node) end(stop func()) {
	if n.front != nil {
		stopListening(n.front)
		n.front = nil
		defer n.serving.Wait() // when the server is gone, else a dial may still hang
	}
	// Cut off first: nothing sent before the kill may be executed after it.
	for _, w := range n.wires {
		w.hangUp()
	}
	stop()
}

// Restart starts the node again on the same address, with the data that
// Persist says; keys whose time has come meanwhile are gone. If the node runs,
// it is killed first. run_id and master_replid are new and the script cache is
// empty, on embedded and on real nodes.
func (n *Node) Restart() error { return n.restart(false) }

// RestartEmpty is Restart with everything forgotten, whatever Persist says:
// the disk was replaced.
func (n *Node) RestartEmpty() error { return n.restart(true) }

func (n *Node) restart(empty bool) error {
	defer n.lock()()
	if n.closed {
		return errClosed
	}
	n.kill()
	err := n.start(empty)
	// Another server may have taken the port meanwhile. Most give it back soon.
	for end := time.Now().Add(5 * time.Second); errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(end); err = n.start(empty) {
		time.Sleep(50 * time.Millisecond)
	}
	return err
}

// start brings up the server first and its port last, so that whoever gets
// through is answered.
func (n *Node) start(empty bool) error {
	if err := n.server.start(empty); err != nil {
		return err
	}
	for _, w := range n.wires {
		w.up()
	}
	if n.wire == nil || n.piped {
		return nil
	}
	front, err := net.Listen("tcp", n.addr)
	if err != nil {
		n.kill()
		return fmt.Errorf("redlocktest: node %s: %w", n.addr, err)
	}
	n.front = front
	n.serving.Go(func() { n.serve(front) })
	return nil
}

// serve runs the connections to a port over the wire, until the port is closed.
func (n *Node) serve(front net.Listener) {
	for {
		switch client, err := front.Accept(); {
		case errors.Is(err, net.ErrClosed), errors.Is(err, syscall.EINVAL): // EINVAL follows the shutdown in stopListening.
			return
		case err != nil: // no file descriptor left, or the like: it may pass
			time.Sleep(5 * time.Millisecond)
		default: // a stopped process with a full backlog may delay its dial: the next client must not wait for that
			n.serving.Go(func() { _ = n.wire.connect(client, n.server.dial) })
		}
	}
}

// Pause stops the node as SIGSTOP does (and, for a process, with it):
// connections stay open and are accepted, bytes are taken in, nothing is
// answered. What was sent is executed after Resume, with the time-to-live
// counted from then. It does nothing to a node that is down. An embedded node
// finishes what it is executing and keeps the reply back.
func (n *Node) Pause() {
	defer n.lock()()
	if n.server.alive() {
		n.server.pause()
	}
}

// Resume ends Pause; the node then works off what it was sent meanwhile.
func (n *Node) Resume() {
	defer n.lock()()
	n.server.resume()
}

// Delay makes everything sent from now on take d longer in each direction, so
// that a round trip grows by twice d. It is a delay line: order is kept,
// throughput is not limited and opening a connection takes no longer. Zero
// ends it. In a synctest bubble it is exact; elsewhere it is a lower bound.
//
// On a process it needs Proxied and panics without.
func (n *Node) Delay(d time.Duration) {
	if d > 0 || n.wire != nil {
		n.network("Delay").setDelay(d)
	}
}

// Cut makes the network before the node a black hole: bytes of both
// directions vanish, those under way too. Connections stay open; new ones are
// accepted and get nothing. Real TCP sends again what was lost once a
// partition heals soon; here it is lost for good, see Mend.
//
// On a process it needs Proxied and panics without, as CutIn, CutOut and
// ResetConnections do.
func (n *Node) Cut() { n.network("Cut").cut(true, true) }

// CutIn is Cut for what clients send only: commands vanish, and what the node
// has to say still arrives.
func (n *Node) CutIn() { n.network("CutIn").cut(true, false) }

// CutOut is Cut for what the node sends only: commands are executed, and no
// reply arrives.
func (n *Node) CutOut() { n.network("CutOut").cut(false, true) }

// Mend ends Cut, CutIn and CutOut. Connections that lost bytes are closed, idle
// ones go on, new ones work.
func (n *Node) Mend() {
	if n.wire != nil {
		n.wire.mend()
	}
}

// ResetConnections breaks every connection that clients have to the node at
// the moment, as an RST does; new ones work at once. What was under way is
// lost, so a command may have been executed without an answer. Node.Client
// keeps its connections.
func (n *Node) ResetConnections() {
	for _, l := range n.network("ResetConnections").present() {
		l.reset()
	}
}

// network is the wire, for a fault that cannot do without.
func (n *Node) network(fault string) *wire {
	if n.wire == nil {
		panic("redlocktest: Node." + fault + " on a process needs the option Proxied")
	}
	return n.wire
}

// dialer connects a client over w without a socket.
func (n *Node) dialer(w *wire) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		client, far := newPipe()
		if err := w.connect(far, n.server.dial); err != nil {
			return nil, err
		}
		return client, nil
	}
}

// Options returns new options for a client of one's own: the address, the
// dialer of a piped node, and go-redis's defaults for the rest. (Copying the
// options of a client that exists already makes go-redis complain.)
func (n *Node) Options() *redis.Options {
	if n.url != "" {
		o, _ := redis.ParseURL(n.url) // we made it
		return o
	}
	o := &redis.Options{Addr: n.addr}
	if n.piped {
		o.Dialer = n.dialer(n.wire)
	}
	return o
}

// close also takes a node whose building has failed.
func (n *Node) close() {
	unlock := n.lock()
	n.closed = true
	if n.server != nil {
		_ = n.admin.Close()
		n.kill()
	}
	for _, release := range n.release {
		_ = release()
	}
	unlock()
	if n.wire != nil {
		n.wire.tapping.Wait() // a tap may be waiting for its turn to kill the node
	}
}
