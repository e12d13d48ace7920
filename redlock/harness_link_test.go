package redlock_test

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

var (
	errDown    = errors.New("connection refused")
	errSilence = errors.New("no answer in time")
)

// loss is how the network loses a request.
type loss int

const (
	delivered loss = iota
	lostRequest
	lostReply
)

// weather is the state of a link. That at the time of a Send applies to the whole request.
type weather struct {
	there, back time.Duration
	ahead       time.Duration // the clock of the node, as its answers and messages show it
	slept       time.Duration // by the machine of the Locker, while that clock went on
	listening   int           // subscriptions that are not stopped
	faults
}

// faults is the part of the weather that well ends.
type faults struct {
	timeout   time.Duration // in place of nodeTimeout
	dead      bool          // certainly not sent, and said so at once
	unsent    time.Duration // the same for an acquire, but said this much later
	fault     error         // what the server answers in place of a vote
	permanent bool          // … and goes on doing so
	reorder   bool          // requests may overtake one another
	hung      bool          // all requests are lost
	lose      func(node.Request) loss
	delay     func(node.Request) (there, back time.Duration)
	stall     time.Duration                        // Send returns this much later, except for a release: the process was suspended
	halt      time.Duration                        // the same for a release: it has thousands to send
	post      func(m node.Message, deliver func()) // takes each message
	lag       time.Duration                        // until the end of a subscription is reported
}

// strike is a change of the weather.
type strike = func(w *weather)

func well(w *weather) { w.faults = faults{} }
func dead(w *weather) { w.dead = true }
func hung(w *weather) { w.hung = true }
func deaf(w *weather) { w.post = func(node.Message, func()) {} }

// mute loses all replies.
func mute(w *weather) { w.lose = func(node.Request) loss { return lostReply } }

// overdue has requests arrive when the node has given them up.
func overdue(w *weather) { w.there, w.timeout, w.reorder = 60*ms, 20*ms, true }

// overtaken lets a release overtake its acquire, which takes 40 ms to arrive.
func overtaken(w *weather) {
	w.reorder = true
	w.delay = func(req node.Request) (there, back time.Duration) {
		if req.Op == node.Acquire {
			return 40 * ms, 3 * ms
		}
		return ms, ms
	}
}

var deadOrHung = map[string]strike{"dead": dead, "hung": hung}

func takes(there, back time.Duration) strike {
	return func(w *weather) { w.there, w.back = there, back }
}
func stalls(d time.Duration) strike { return func(w *weather) { w.stall = d } }
func faulty(err error) strike       { return func(w *weather) { w.fault = err } }
func broken(err error) strike       { return func(w *weather) { w.fault, w.permanent = err, true } }
func posts(post func(node.Message, func())) strike {
	return func(w *weather) { w.post = post }
}

// ignores loses the messages of one kind.
func ignores(kind node.MessageKind) strike {
	return posts(func(m node.Message, deliver func()) {
		if m.Kind != kind {
			deliver()
		}
	})
}

func loses(op node.Op, how loss) strike {
	return func(w *weather) {
		w.lose = func(req node.Request) loss { return map[node.Op]loss{op: how}[req.Op] }
	}
}

// box keeps messages until it is opened. It can be opened several times.
type box struct {
	mu   sync.Mutex
	told []func()
}

func (b *box) keep(_ node.Message, deliver func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.told = append(b.told, deliver)
}

func (b *box) open() (n int) {
	b.mu.Lock()
	told := b.told
	b.mu.Unlock()
	for _, deliver := range told {
		deliver()
	}
	return len(told)
}

// link is the network between a Locker and a node. Before a master it does what node.Node promises: each
// request gets one answer in time; a release comes after its acquire, unless requests are reordered; a
// release that did not arrive is repeated. Before a node.Redis it leaves all that to it.
type link struct {
	to         node.Node
	redis      *node.Redis // the same, if it is one
	name, host string      // other names of the same server: for errors, and for connections

	mu       sync.Mutex
	weather  weather
	log      []sent
	arrivals time.Time         // when the last request gets to the server
	pending  int               // requests on their way to it
	released map[string]string // what to put back, by value; "" is nothing
	up       func(bool)        // reports the last subscription
}

// sent is a request that the Locker has sent.
type sent struct {
	*node.Request
	at time.Time
}

func newLink(to node.Node, d time.Duration) *link {
	r, _ := to.(*node.Redis)
	return &link{to: to, redis: r, weather: weather{there: d, back: d}, released: make(map[string]string)}
}

func (n *link) Addr() string        { return cmp.Or(n.name, n.to.Addr()) }
func (n *link) Target() node.Target { return node.Target{Name: cmp.Or(n.host, n.to.Addr())} }

func (n *link) now() weather {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.weather
}

// Suspended is what a Locker asks its first node. It begins far below 0, as it may in a time namespace. So
// a time of Go's clock does not pass for one of the Locker's in any test.
func (n *link) Suspended() bootclock.Asleep { return bootclock.Asleep(n.now().slept - 1000*time.Hour) }

// clock turns a time of the node into what the Locker reads.
func (n *link) clock(µs uint64) uint64 {
	if µs == 0 {
		return 0
	}
	w := n.now()
	return µs + uint64((w.ahead + w.slept).Microseconds())
}

func (n *link) Send(req node.Request, done func(node.Reply)) {
	n.mu.Lock()
	w, pause := n.weather, n.weather.stall
	n.log = append(n.log, sent{new(req), time.Now()})
	if req.Op == node.Release {
		n.released[req.Value], pause = req.Other, w.halt
	}
	n.mu.Unlock()
	req.QueueEntries = slices.Clone(req.QueueEntries)
	for i := range req.QueueEntries {
		if p := &req.QueueEntries[i]; p.Ticket > 0 {
			p.Ticket -= uint64(w.slept.Microseconds()) // in a bubble the clock of the node has stood still too
		}
	}
	if w.dead || w.fault != nil && !w.permanent {
		n.owe(req, time.Now())
	}
	switch {
	case w.dead, w.unsent > 0 && req.Op == node.Acquire:
		later(w.unsent, func() { done(node.Reply{Vote: quorum.Unknown, Err: errDown}) })
	default:
		n.travel(req, done, w)
	}
	time.Sleep(pause)
}

// travel takes a request to the server and its answer back, or loses it.
func (n *link) travel(req node.Request, done func(node.Reply), w weather) {
	there, back, fate, timeout := w.there, w.back, delivered, cmp.Or(w.timeout, nodeTimeout)
	if w.delay != nil {
		there, back = w.delay(req)
	}
	if w.lose != nil {
		fate = w.lose(req)
	}
	giveUp := func() { done(node.Reply{Vote: quorum.Unknown, Sent: true, Err: errSilence}) }
	if w.hung || fate == lostRequest {
		later(timeout, func() {
			n.owe(req, time.Now())
			giveUp()
		})
		return
	}
	trip := n.board(there, w.reorder || n.redis != nil)
	silent := fate == lostReply || trip+back > timeout && n.redis == nil
	if silent {
		later(timeout, giveUp)
	}
	later(trip, func() {
		n.arrive(req, w, trip > timeout, func(r node.Reply) {
			r.Now = n.clock(r.Now)
			for i := range r.QueueEntries {
				r.QueueEntries[i].Ticket += uint64(w.slept.Microseconds())
			}
			if !silent {
				later(back, func() { done(r) })
			}
		})
	})
}

// board returns when a request reaches the server. Requests arrive in order, as on a connection.
func (n *link) board(there time.Duration, reorder bool) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	arrives := time.Now().Add(there)
	if !reorder && n.pending > 0 && !arrives.After(n.arrivals) {
		arrives = n.arrivals.Add(1)
	}
	if arrives.After(n.arrivals) {
		n.arrivals = arrives
	}
	n.pending++
	return time.Until(arrives)
}

// arrive executes a request. If an acquire was given up, and its release has overtaken it, its key is
// deleted: a real node repeats such a release.
func (n *link) arrive(req node.Request, w weather, givenUp bool, done func(node.Reply)) {
	n.mu.Lock()
	n.pending--
	other, released := n.released[req.Value]
	n.mu.Unlock()
	if w.fault != nil {
		done(node.Reply{Vote: quorum.Unknown, Sent: true, Err: w.fault, Permanent: w.permanent})
		return
	}
	n.to.Send(req, done)
	if givenUp && released && (req.Op == node.Acquire || req.Op == node.Resume || req.Repair) {
		req.Op, req.Other = node.Release, other
		n.owe(req, time.Now())
	}
}

// owe repeats a release until the server answers, for as long as the key may live.
func (n *link) owe(req node.Request, since time.Time) {
	if req.Op != node.Release || n.redis != nil {
		return
	}
	time.AfterFunc(250*ms, func() {
		if w := n.now(); !w.dead && !w.hung && w.fault == nil {
			n.to.Send(req, func(node.Reply) {})
		} else if time.Since(since) < req.TTL {
			n.owe(req, since)
		}
	})
}

func (n *link) Listen(id string, hear func(node.Message), up func(bool)) (func(), bool) {
	if n.redis == nil {
		return nil, false
	}
	stop, ok := n.redis.Listen(id, func(m node.Message) {
		m.At = n.clock(m.At)
		if m.Rival > 0 {
			m.Rival += uint64(n.now().slept.Microseconds())
		}
		if post := n.now().post; post != nil {
			post(m, func() { hear(m) })
		} else {
			hear(m)
		}
	}, func(is bool) {
		if is {
			up(true)
		} else {
			later(n.now().lag, func() { up(false) })
		}
	})
	count := func(by int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.weather.listening, n.up = n.weather.listening+by, up
	}
	count(1)
	return func() {
		count(-1)
		stop()
	}, ok
}

// later runs f after d. If d is 0, it runs f at once: a node may answer from within Send.
func later(d time.Duration, f func()) {
	if d <= 0 {
		f()
		return
	}
	time.AfterFunc(d, f)
}
