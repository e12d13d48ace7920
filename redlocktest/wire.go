package redlocktest

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// wire is the network before one node: its fault state and every connection
// (link) that runs over it. It works on any net.Conn, so the same code serves
// a TCP proxy and a net.Pipe inside a synctest bubble. For the bubble's sake
// mu is never held across anything that blocks.
type wire struct {
	mu      sync.Mutex
	delay   time.Duration
	cutIn   bool          // towards the node
	cutOut  bool          // towards the client
	paused  chan struct{} // nil, or open while paused; closed by resume
	down    bool          // no new links
	links   map[*link]struct{}
	numbers uint64
	running sync.WaitGroup // the goroutines of all links

	node    *Node // which a tap is told
	tapped  bool  // links are framed, whether there is a tap or not; never changes
	tap     func(Command) Action
	tapping sync.WaitGroup // calls of taps
}

func (n *Node) newWire(tapped bool) *wire {
	w := &wire{node: n, tapped: tapped, links: map[*link]struct{}{}}
	n.wires = append(n.wires, w)
	return w
}

// setDelay changes the delay for what is sent from now on.
func (w *wire) setDelay(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delay = max(d, 0)
}

func (w *wire) pause() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.paused == nil {
		w.paused = make(chan struct{})
	}
}

func (w *wire) resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.paused != nil {
		close(w.paused)
		w.paused = nil
	}
}

// cut adds to what is cut already.
func (w *wire) cut(in, out bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cutIn, w.cutOut = w.cutIn || in, w.cutOut || out
}

// mend ends every cut. A link that lost bytes would deliver a torn stream, so it
// is closed, as TCP would give it up in the end.
func (w *wire) mend() {
	w.mu.Lock()
	w.cutIn, w.cutOut = false, false
	torn := slices.DeleteFunc(slices.Collect(maps.Keys(w.links)), func(l *link) bool { return !l.lost.Load() })
	w.mu.Unlock()
	for _, l := range torn {
		l.close()
	}
}

func (w *wire) present() []*link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.links))
}

// up lets links in again.
func (w *wire) up() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down = false
}

// hangUp closes every link and lets none in until up. It returns when their
// goroutines have ended.
func (w *wire) hangUp() {
	w.mu.Lock()
	w.down = true
	w.mu.Unlock()
	for _, l := range w.present() {
		l.close()
	}
	w.running.Wait()
}

// connect joins a client to the server until one of them ends. It owns the connection.
func (w *wire) connect(client net.Conn, dial func() (net.Conn, error)) error {
	node, err := dial()
	if err != nil {
		_ = client.Close()
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.down {
		_ = client.Close()
		_ = node.Close()
		return refused(w.node.addr)
	}
	w.numbers++
	l := &link{wire: w, number: w.numbers, client: client, node: node, done: make(chan struct{})}
	w.links[l] = struct{}{}
	for _, d := range []*line{{from: client, to: node, toNode: true}, {from: node, to: client}} {
		d.link, d.ready, d.frames.requests = l, make(chan struct{}, 1), d.toNode
		w.running.Go(d.read)
		w.running.Go(d.write)
	}
	return nil
}
