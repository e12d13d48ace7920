package redlock_test

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// loss is how the network loses one request.
type loss int

const (
	delivered loss = iota
	lostRequest
	lostReply
)

// loseAcquireReplies executes acquires, but loses their replies.
func loseAcquireReplies(req node.Request) loss {
	if req.Op == node.Acquire {
		return lostReply
	}
	return delivered
}

var (
	errDown    = errors.New("connection refused")
	errSilence = errors.New("no answer in time")
)

// weather is the state of a link. The state at the time of a Send applies to the whole
// request.
type weather struct {
	there, back time.Duration
	timeout     time.Duration // of the node: an Unknown vote by then
	hung        bool          // takes requests, answers nothing
	dead        bool          // certainly not sent, and said so at once
	unsent      time.Duration // an acquire is answered after it, and was not sent
	fault       error         // what the server answers in place of a vote
	permanent   bool          // … and goes on doing so
	reorder     bool          // requests may overtake one another
	delay       func(node.Request) (there, back time.Duration)
	lose        func(node.Request) loss
	stall       time.Duration // Send returns this much later, except for a release: the process was suspended
	halt        time.Duration // the same for a release: it has thousands to send
}

// link is one Locker's connection to a server. It does what node.Node promises: each
// request gets one answer in time; a release comes after its acquire, unless requests are
// reordered; a release that did not arrive is repeated.
type link struct {
	*server
	name string // if it is not the server's
	host string // another address of the same server

	mu       sync.Mutex
	now      weather
	log      []sent
	arrivals time.Time         // when the last request gets to the server
	pending  int               // requests on their way to it
	released map[string]string // what to put back, by value; "" is nothing
	slept    time.Duration     // see sleep
}

// sent is a request that the Locker has sent.
type sent struct {
	op     node.Op
	value  string
	repair bool
	at     time.Time
}

func (n *link) Target() node.Target { return node.Target{Name: cmp.Or(n.host, n.addr)} }

func (n *link) Addr() string { return cmp.Or(n.name, n.addr) }

func (n *link) Send(req node.Request, done func(node.Reply)) {
	n.mu.Lock()
	now, w := time.Now(), n.now
	n.log = append(n.log, sent{req.Op, req.Value, req.Repair, now})
	if req.Op == node.Release {
		n.released[req.Value] = req.Other
	}
	n.mu.Unlock()
	switch {
	case w.dead:
		n.owe(req, now)
		done(node.Reply{Vote: quorum.Unknown, Err: errDown})
	case w.unsent > 0 && req.Op == node.Acquire:
		later(w.unsent, func() { done(node.Reply{Vote: quorum.Unknown, Err: errDown}) })
	case w.fault != nil && !w.permanent && req.Op == node.Release:
		n.owe(req, now)
		fallthrough
	default:
		n.travel(req, done, w)
	}
	if req.Op == node.Release {
		time.Sleep(w.halt)
	} else {
		time.Sleep(w.stall)
	}
}

// travel takes one request to the server and its answer back, or loses it.
func (n *link) travel(req node.Request, done func(node.Reply), w weather) {
	there, back, fate := w.there, w.back, delivered
	if w.delay != nil {
		there, back = w.delay(req)
	}
	if w.lose != nil {
		fate = w.lose(req)
	}
	if w.hung {
		fate = lostRequest
	}
	if fate == lostRequest {
		later(w.timeout, func() {
			n.owe(req, time.Now())
			done(node.Reply{Vote: quorum.Unknown, Sent: true, Err: errSilence})
		})
		return
	}
	trip := n.board(there, w)
	silent := fate == lostReply || trip+back > w.timeout
	if silent {
		later(w.timeout, func() { done(node.Reply{Vote: quorum.Unknown, Sent: true, Err: errSilence}) })
	}
	later(trip, func() {
		reply := n.arrive(req, w, trip > w.timeout)
		if !silent {
			later(back, func() { done(reply) })
		}
	})
}

// board returns when a request reaches the server. Requests arrive in order, as on a
// connection.
func (n *link) board(there time.Duration, w weather) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	arrives := time.Now().Add(there)
	if !w.reorder && n.pending > 0 && !arrives.After(n.arrivals) {
		arrives = n.arrivals.Add(1)
	}
	if arrives.After(n.arrivals) {
		n.arrivals = arrives
	}
	n.pending++
	return time.Until(arrives)
}

// arrive executes a request at the server. If an acquire was given up, and its release
// has overtaken it, its key is deleted: a real node repeats such a release.
func (n *link) arrive(req node.Request, w weather, givenUp bool) node.Reply {
	n.mu.Lock()
	n.pending--
	sets := req.Op == node.Acquire || req.Op == node.Resume || req.Repair
	other, released := n.released[req.Value]
	overtaken := sets && givenUp && released
	n.mu.Unlock()
	if w.fault != nil {
		return node.Reply{Vote: quorum.Unknown, Sent: true, Err: w.fault, Permanent: w.permanent}
	}
	reply := n.execute(req)
	if overtaken {
		req.Op, req.Other = node.Release, other
		n.owe(req, time.Now())
	}
	return reply
}

// owe repeats a release until the server answers, for as long as the key may live.
func (n *link) owe(req node.Request, since time.Time) {
	if req.Op != node.Release {
		return
	}
	time.AfterFunc(250*time.Millisecond, func() {
		n.mu.Lock()
		up := !n.now.dead && !n.now.hung && n.now.fault == nil
		n.mu.Unlock()
		switch {
		case up:
			n.execute(req)
		case time.Since(since) < req.TTL:
			n.owe(req, since)
		}
	})
}

// later runs f after d. If d is 0, it runs f at once: a node may answer from within Send.
func later(d time.Duration, f func()) {
	if d <= 0 {
		f()
		return
	}
	time.AfterFunc(d, f)
}

// set changes the weather.
func (n *link) set(change func(w *weather)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.now)
}

func (n *link) hang()  { n.set(func(w *weather) { w.hung = true }) }
func (n *link) die()   { n.set(func(w *weather) { w.dead = true }) }
func (n *link) clear() { n.set(func(w *weather) { *w = fair(w.there, w.back) }) }
func (n *link) take(there, back time.Duration) {
	n.set(func(w *weather) { w.there, w.back = there, back })
}
func (n *link) fail(err error, permanent bool) {
	n.set(func(w *weather) { w.fault, w.permanent = err, permanent })
}

func fair(there, back time.Duration) weather {
	return weather{there: there, back: back, timeout: 250 * time.Millisecond}
}

// count is how many requests of a kind the Locker has sent.
func (n *link) count(op node.Op) int {
	times := n.times(op)
	return len(times)
}

// repairs returns when the Locker asked to set a missing value again.
func (n *link) repairs() []time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	var at []time.Time
	for _, s := range n.log {
		if s.repair {
			at = append(at, s.at)
		}
	}
	return at
}

// times returns when the Locker sent requests of a kind.
func (n *link) times(op node.Op) []time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	var at []time.Time
	for _, s := range n.log {
		if s.op == op {
			at = append(at, s.at)
		}
	}
	return at
}

func newLink(s *server, i int) *link {
	d := time.Duration(i+1) * time.Millisecond
	return &link{server: s, now: fair(d, d), released: make(map[string]string)}
}
