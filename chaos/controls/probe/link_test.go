package probe

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

var errNoReply = errors.New("no answer in time")

// link is the connection from one client to one node, with the faults that a schedule has set. Requests stay
// in order, and each gets exactly one reply within the timeout.
type link struct {
	nodeapi.Node
	timeout time.Duration
	// subscribes is true if the link also carries the messages that the node publishes.
	subscribes bool
	// sent counts the requests that the client has sent.
	sent atomic.Int64
	// arrivalMu makes requests arrive at the node one at a time.
	arrivalMu sync.Mutex

	// mu guards the fields below.
	mu sync.Mutex
	// drops selects the requests that are lost.
	drops requestFilter
	// blockAt selects the request at which the link blocks. That request and all later ones are held back.
	blockAt requestFilter
	// blocked is true once a request has matched blockAt.
	blocked bool
	// holdsMessages is true while the node's Pub/Sub messages are held back.
	holdsMessages bool
	// requestDelay, replyDelay and messageDelay are the latencies of the link.
	requestDelay, replyDelay, messageDelay time.Duration
	// clientClockLead is how far the client's wall clock is ahead, which raises the tokens that it proposes.
	clientClockLead time.Duration
	// nodeClockStep is by how much the node's clock appears to this client to have been set forward.
	nodeClockStep time.Duration
	// nodeClockRate is the speed of the node's clock. Zero means normal speed.
	nodeClockRate float64
	// heldBack has a function for each request and message that is held back, in order, which delivers it.
	heldBack []func()
	// inTransit has a function for each request that is on its way to the node, in order, which delivers it.
	inTransit []func()
	// lastArrival is when the newest request in transit reaches the node.
	lastArrival time.Time
}

// requestFilter selects the requests to which a fault applies.
type requestFilter func(protocol.Request) bool

func hasOp(wanted protocol.Op) requestFilter {
	return func(r protocol.Request) bool { return r.Op == wanted }
}

// links are the links of one client. Their methods take node numbers from 1, and apply to all nodes if given
// none.
type links []*link

var allNodes = []int{1, 2, 3, 4, 5}

func (ls links) configure(change func(*link), nodes ...int) {
	for i, l := range ls {
		if nodes == nil || slices.Contains(nodes, i+1) {
			l.mu.Lock()
			change(l)
			l.mu.Unlock()
		}
	}
}

func (ls links) dropRequests(m requestFilter, nodes ...int) {
	ls.configure(func(l *link) { l.drops = m }, nodes...)
}
func (ls links) partition(nodes ...int) {
	ls.dropRequests(func(protocol.Request) bool { return true }, nodes...)
}
func (ls links) heal(nodes ...int) { ls.dropRequests(nil, nodes...) }
func (ls links) holdBackMessages(nodes ...int) {
	ls.configure(func(l *link) { l.holdsMessages = true }, nodes...)
}

// disconnect permanently cuts the client off from all nodes. Unlike partition, it also stops the periodic checks, so the
// client neither notices that a node has lost its data, nor helps it to recover.
func (ls links) disconnect() {
	ls.partition()
	for _, l := range ls {
		l.Node.Close()
	}
}

// deliverHeldBack delivers the requests and messages that were held back, and stops holding back new ones.
func (ls links) deliverHeldBack() {
	var waiting []func()
	ls.configure(func(l *link) {
		waiting = append(waiting, l.heldBack...)
		l.heldBack = nil
		l.blockAt = nil
		l.blocked = false
		l.holdsMessages = false
	})
	for _, deliver := range waiting {
		deliver()
	}
}

func (l *link) Send(req protocol.Request, done func(protocol.Reply)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent.Add(1)
	req = l.applyClocks(req)
	var once sync.Once
	replyOnce := func(reply protocol.Reply) { once.Do(func() { done(reply) }) }
	time.AfterFunc(l.timeout, func() { replyOnce(protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: errNoReply}) })
	if l.drops != nil && l.drops(req) {
		return
	}
	replyDelay, clockStep := l.replyDelay, l.nodeClockStep
	deliver := func() {
		l.Node.Send(req, func(reply protocol.Reply) {
			reply.Now += uint64(clockStep.Microseconds())
			time.AfterFunc(replyDelay, func() { replyOnce(reply) })
		})
	}
	l.blocked = l.blocked || l.blockAt != nil && l.blockAt(req)
	if l.blocked {
		l.heldBack = append(l.heldBack, deliver)
		return
	}
	l.inTransit = append(l.inTransit, deliver)
	if at := time.Now().Add(l.requestDelay); at.After(l.lastArrival) {
		l.lastArrival = at
	}
	time.AfterFunc(time.Until(l.lastArrival), l.arrive)
}

// arrive passes the oldest request in transit to the node. Taking the oldest keeps the order, although timers
// for the same instant fire in any order.
func (l *link) arrive() {
	l.arrivalMu.Lock()
	defer l.arrivalMu.Unlock()
	l.mu.Lock()
	deliver := l.inTransit[0]
	l.inTransit = l.inTransit[1:]
	l.mu.Unlock()
	deliver()
}

// applyClocks changes a request to simulate the wrong clocks of the client and of the node.
func (l *link) applyClocks(req protocol.Request) protocol.Request {
	if req.Op == protocol.OpAcquire {
		req.Token += uint64(l.clientClockLead.Microseconds())
	}
	req.QueueEntries = slices.Clone(req.QueueEntries) // All nodes get the same list.
	for i, entry := range req.QueueEntries {
		if entry.Live > 0 {
			req.QueueEntries[i].Ticket -= uint64(l.nodeClockStep.Microseconds())
		}
	}
	if l.nodeClockRate > 0 {
		req.TTL = time.Duration(float64(req.TTL) / l.nodeClockRate)
	}
	return req
}

// Listen subscribes to the node's messages, and delays them or holds them back as the link is configured.
func (l *link) Listen(id string, onMessage func(protocol.Message), up func(bool)) (stop func(), ok bool) {
	if !l.subscribes {
		return nil, false
	}
	return l.Node.Listen(id, func(m protocol.Message) {
		l.mu.Lock()
		defer l.mu.Unlock()
		m.At += uint64(l.nodeClockStep.Microseconds())
		if l.holdsMessages {
			l.heldBack = append(l.heldBack, func() { onMessage(m) })
		} else {
			time.AfterFunc(l.messageDelay, func() { onMessage(m) })
		}
	}, up)
}

// heldBackCount takes the mutex, because a catch-up may send a request at any time.
func (l *link) heldBackCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.heldBack)
}
