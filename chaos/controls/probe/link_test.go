package probe

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/machine"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

var errSilence = errors.New("no answer in time")

// link is one client's way to one node. Requests keep their order on it, and
// each is answered once, within the time-out.
type link struct {
	node.Node
	timeout time.Duration
	slept   *atomic.Int64 // see Suspended

	mu      sync.Mutex
	cut     match         // requests that vanish
	stop    match         // the first of these stops the way: what follows waits
	stopped bool          //
	there   time.Duration // to the node
	back    time.Duration // and back
	ahead   time.Duration // of the client's wall clock, from which proposals come
	forward time.Duration // the node's clock was set, as the client sees it
	fast    float64       // the rate of the node's clock; 0 for 1
	waiting []func()      // in order
	under   []func()      // on their way to the node, in order
	arrives time.Time     // when the last of them does
	arrival sync.Mutex    // one after the other
	late    time.Duration // by how much what the node tells comes later
	mute    bool          // it waits
	sent    atomic.Int64  // requests
}

// match picks requests.
type match func(node.Request) bool

func op(wanted node.Op) match {
	return func(r node.Request) bool { return r.Op == wanted }
}

// links are those of one client. Their methods take nodes from 1, and none for all.
type links []*link

var every = []int{1, 2, 3, 4, 5}

func (ls links) to(change func(*link), list ...int) {
	for i, l := range ls {
		if list == nil || slices.Contains(list, i+1) {
			l.mu.Lock()
			change(l)
			l.mu.Unlock()
		}
	}
}

func (ls links) drop(m match, list ...int) { ls.to(func(l *link) { l.cut = m }, list...) }
func (ls links) cut(list ...int)           { ls.drop(func(node.Request) bool { return true }, list...) }
func (ls links) mend(list ...int)          { ls.drop(nil, list...) }
func (ls links) mute(list ...int)          { ls.to(func(l *link) { l.mute = true }, list...) }

// let delivers the requests and messages that were kept back, and opens the way.
func (ls links) let() {
	var waiting []func()
	ls.to(func(l *link) {
		waiting = append(waiting, l.waiting...)
		l.waiting, l.stop, l.stopped, l.mute = nil, nil, false, false
	})
	for _, deliver := range waiting {
		deliver()
	}
}

func (l *link) Send(req node.Request, done func(node.Reply)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent.Add(1)
	req = l.asSeen(req)
	var once sync.Once
	give := func(reply node.Reply) { once.Do(func() { done(reply) }) }
	time.AfterFunc(l.timeout, func() { give(node.Reply{Vote: quorum.Unknown, Sent: true, Err: errSilence}) })
	if l.cut != nil && l.cut(req) {
		return
	}
	back, forward := l.back, l.forward
	deliver := func() {
		l.Node.Send(req, func(reply node.Reply) {
			reply.Now += uint64(forward.Microseconds())
			time.AfterFunc(back, func() { give(reply) })
		})
	}
	l.stopped = l.stopped || l.stop != nil && l.stop(req)
	if l.stopped {
		l.waiting = append(l.waiting, deliver)
		return
	}
	l.under = append(l.under, deliver)
	if at := time.Now().Add(l.there); at.After(l.arrives) {
		l.arrives = at
	}
	time.AfterFunc(time.Until(l.arrives), l.arrive)
}

// arrive is the next request at the node. Timers of one moment run in any order.
func (l *link) arrive() {
	l.arrival.Lock()
	defer l.arrival.Unlock()
	l.mu.Lock()
	deliver := l.under[0]
	l.under = l.under[1:]
	l.mu.Unlock()
	deliver()
}

// asSeen is a request as the clocks of client and node make it.
func (l *link) asSeen(req node.Request) node.Request {
	if req.Op == node.Acquire {
		req.Token += uint64(l.ahead.Microseconds())
	}
	req.QueueEntries = slices.Clone(req.QueueEntries) // All nodes get the same list.
	for i, place := range req.QueueEntries {
		if place.Live > 0 {
			req.QueueEntries[i].Ticket -= uint64(l.forward.Microseconds())
		}
	}
	if l.fast > 0 {
		req.TTL = time.Duration(float64(req.TTL) / l.fast)
	}
	return req
}

// Suspended tells the Locker for how long its machine was: see world.sleep.
func (l *link) Suspended() machine.Asleep { return machine.Asleep(l.slept.Load()) }

// telling is a link on which the node can tell who waits.
type telling struct{ *link }

// Listen has what is told come late, or wait, as the link says.
func (l telling) Listen(id string, hear func(node.Message), up func(bool)) (stop func(), ok bool) {
	return l.Node.(node.Listener).Listen(id, func(m node.Message) {
		l.mu.Lock()
		defer l.mu.Unlock()
		m.At += uint64(l.forward.Microseconds())
		if l.mute {
			l.waiting = append(l.waiting, func() { hear(m) })
		} else {
			time.AfterFunc(l.late, func() { hear(m) })
		}
	}, up)
}
