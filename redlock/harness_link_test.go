package redlock_test

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport"
	wireformat "github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

var (
	errDown    = errors.New("connection refused")
	errTimeout = errors.New("no answer in time")
)

// packetLoss says whether the network delivers a request, drops it, or drops its reply.
type packetLoss int

const (
	delivered packetLoss = iota
	lostRequest
	lostReply
)

// linkState describes how a link behaves. The state at the time of Send applies to the whole round trip.
type linkState struct {
	requestDelay, replyDelay time.Duration
	clockOffset              time.Duration // This is added to the node's clock in replies and messages.
	suspended                time.Duration // This is the total time for which the client's machine was suspended.
	subscriptions            int           // This counts the subscriptions that have not been stopped.
	activeFaults
}

// activeFaults is the part of a linkState that healthy resets.
type activeFaults struct {
	timeout              time.Duration // If set, this replaces nodeTimeout.
	refusesConnections   bool          // Requests fail immediately and are reported as not sent.
	withdrawAcquireAfter time.Duration // Acquire requests are reported as not sent after this delay.
	serverErr            error         // The server replies with this error instead of a vote.
	permanent            bool          // The serverErr is reported as permanent.
	reorder              bool          // Requests may overtake one another.
	dropsRequests        bool          // All requests are dropped and time out.
	sendBlocksFor        time.Duration // Send blocks this long, except for releases, as if the process were paused.
	releaseBlocksFor     time.Duration // Send blocks this long for releases, as if thousands were queued.
	unsubscribeDelay     time.Duration // The end of a subscription is reported this late.

	// These optional hooks decide what happens to each request or Pub/Sub message.
	lossFor   func(protocol.Request) packetLoss
	delayFor  func(protocol.Request) (requestDelay, replyDelay time.Duration)
	onMessage func(m protocol.Message, deliver func())
}

// linkFault changes the state of a link. Tests apply it with client.setLinks.
type linkFault = func(state *linkState)

func healthy(state *linkState)           { state.activeFaults = activeFaults{} }
func refuseConnections(state *linkState) { state.refusesConnections = true }
func dropRequests(state *linkState)      { state.dropsRequests = true }
func dropMessages(state *linkState)      { state.onMessage = func(protocol.Message, func()) {} }

// dropReplies lets the server execute each request, but drops the reply.
func dropReplies(state *linkState) {
	state.lossFor = func(protocol.Request) packetLoss { return lostReply }
}

// deliverAfterTimeout makes requests time out after 20 ms and reach the server after 60 ms.
func deliverAfterTimeout(state *linkState) {
	state.requestDelay, state.timeout, state.reorder = 60*ms, 20*ms, true
}

// deliverReleaseFirst lets a release overtake its acquire, which takes 40 ms to arrive. As on a real node, that is possible
// only if the acquire was sent on a connection that has failed, so its reply is lost.
func deliverReleaseFirst(state *linkState) {
	delayAcquires(state)
	dropOp(protocol.OpAcquire, lostReply)(state)
}

// delayAcquires makes each acquire take 40 ms to arrive, and lets other requests overtake it.
func delayAcquires(state *linkState) {
	state.reorder = true
	state.delayFor = func(req protocol.Request) (requestDelay, replyDelay time.Duration) {
		if req.Op == protocol.OpAcquire {
			return 40 * ms, 3 * ms
		}
		return ms, ms
	}
}

var nodeOutages = map[string]linkFault{"refuses connections": refuseConnections, "drops requests": dropRequests}

func latency(requestDelay, replyDelay time.Duration) linkFault {
	return func(state *linkState) { state.requestDelay, state.replyDelay = requestDelay, replyDelay }
}
func blockSend(d time.Duration) linkFault { return func(state *linkState) { state.sendBlocksFor = d } }
func temporaryError(err error) linkFault  { return func(state *linkState) { state.serverErr = err } }
func permanentError(err error) linkFault {
	return func(state *linkState) { state.serverErr, state.permanent = err, true }
}
func interceptMessages(post func(protocol.Message, func())) linkFault {
	return func(state *linkState) { state.onMessage = post }
}

// dropMessagesOfKind loses the messages of one kind.
func dropMessagesOfKind(kind protocol.MessageKind) linkFault {
	return interceptMessages(func(m protocol.Message, deliver func()) {
		if m.Kind != kind {
			deliver()
		}
	})
}

func dropOp(op protocol.Op, loss packetLoss) linkFault {
	return func(state *linkState) {
		state.lossFor = func(req protocol.Request) packetLoss { return map[protocol.Op]packetLoss{op: loss}[req.Op] }
	}
}

// messageBuffer holds Pub/Sub messages back. Every call of deliverAll delivers all of them again.
type messageBuffer struct {
	mu         sync.Mutex
	deliveries []func()
}

func (b *messageBuffer) add(_ protocol.Message, deliver func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.deliveries = append(b.deliveries, deliver)
}

func (b *messageBuffer) deliverAll() int {
	b.mu.Lock()
	deliveries := b.deliveries
	b.mu.Unlock()
	for _, deliver := range deliveries {
		deliver()
	}
	return len(deliveries)
}

// link simulates the network between a Locker and a node. In front of a modelServer it also implements the contract of
// nodeapi.Node: every request gets one reply within the timeout, a release arrives after its acquire unless reordering is
// enabled, and an undelivered release is retried. A real node provides these guarantees itself.
type link struct {
	backend fakenode.Sender
	redis   *transport.Router // This is the backend if that is a real node, and otherwise nil.
	*route
}

// route is the part of a link that the Lockers of one machine share.
type route struct {
	host string // If set, this replaces the address of the backend.

	mu               sync.Mutex
	state            linkState
	requests         []sentRequest
	lastArrival      time.Time         // The last request reaches the server at this time.
	pending          int               // This many requests are in flight to the server.
	released         map[string]string // This maps each released value to the value that its release restores, if any.
	reportSubscribed func(bool)        // This reports to the Locker that its latest subscription is up or down.
}

// sentRequest is a request that the Locker has sent.
type sentRequest struct {
	*protocol.Request
	at time.Time
}

func newRoute(d time.Duration) *route {
	return &route{state: linkState{requestDelay: d, replyDelay: d}, released: make(map[string]string)}
}

func (l *link) Addr() string { return cmp.Or(l.host, l.backend.Addr()) }

func (l *link) currentState() linkState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// suspendedFor provides the boot clock offset. It starts far below zero, as it may in a time namespace, so tests fail if
// the library confuses Go's clock with the boot clock.
func (l *link) suspendedFor(time.Time) time.Duration {
	return l.currentState().suspended - 1000*time.Hour
}

// shiftTimestamp converts a timestamp of the node to the value that the Locker sees.
func (l *link) shiftTimestamp(micros uint64) uint64 {
	if micros == 0 {
		return 0
	}
	state := l.currentState()
	return micros + uint64((state.clockOffset + state.suspended).Microseconds())
}

func (l *link) Send(req protocol.Request, done func(protocol.Reply)) {
	l.mu.Lock()
	state, pause := l.state, l.state.sendBlocksFor
	for _, part := range partsOf(req) {
		l.requests = append(l.requests, sentRequest{new(part), time.Now()})
	}
	if req.Op == protocol.OpRelease {
		l.released[req.Value], pause = req.OldValue, state.releaseBlocksFor
	}
	l.mu.Unlock()
	req.QueueEntries = slices.Clone(req.QueueEntries)
	for i := range req.QueueEntries {
		if p := &req.QueueEntries[i]; p.Ticket > 0 {
			p.Ticket -= uint64(state.suspended.Microseconds()) // A simulated suspension does not advance the node's clock.
		}
	}
	if state.refusesConnections || state.serverErr != nil && !state.permanent {
		l.retryRelease(req, time.Now())
	}
	switch {
	case state.refusesConnections, state.withdrawAcquireAfter > 0 && req.Op == protocol.OpAcquire:
		runAfter(state.withdrawAcquireAfter, func() { done(protocol.Reply{Vote: quorum.Unknown, Err: errDown}) })
	default:
		l.roundTrip(req, done, state)
	}
	time.Sleep(pause)
}

// partsOf returns the renewals that a combined request stands for, or else the request itself.
func partsOf(req protocol.Request) (parts []protocol.Request) {
	if req.Op != protocol.OpExtendMany {
		return []protocol.Request{req}
	}
	var encoder wireformat.Encoder
	encoder.Configure(modelRules, modelRules.MaxTTL, wireformat.NoEviction)
	command, _ := wireformat.ParseCommand(encoder.Encode([]*protocol.Request{&req}, false, wireformat.NewReceipt()))
	return command.Requests
}

// roundTrip delivers a request and its reply, subject to the delays and losses in state.
func (l *link) roundTrip(req protocol.Request, done func(protocol.Reply), state linkState) {
	requestDelay := state.requestDelay
	replyDelay := state.replyDelay
	loss := delivered
	timeout := cmp.Or(state.timeout, nodeTimeout)
	if state.delayFor != nil {
		requestDelay, replyDelay = state.delayFor(partsOf(req)[0])
	}
	if state.lossFor != nil {
		loss = state.lossFor(partsOf(req)[0])
	}
	giveUp := func() { done(protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: errTimeout}) }
	if state.dropsRequests || loss == lostRequest {
		runAfter(timeout, func() {
			l.retryRelease(req, time.Now())
			giveUp()
		})
		return
	}
	trip := l.scheduleArrival(requestDelay, state.reorder || l.redis != nil)
	timesOut := loss == lostReply || trip+replyDelay > timeout && l.redis == nil
	if timesOut {
		runAfter(timeout, giveUp)
	}
	runAfter(trip, func() {
		l.execute(req, state, timesOut, func(r protocol.Reply) {
			r.Now = l.shiftTimestamp(r.Now)
			for i := range r.QueueEntries {
				r.QueueEntries[i].Ticket += uint64(state.suspended.Microseconds())
			}
			if !timesOut {
				runAfter(replyDelay, func() { done(r) })
			}
		})
	})
}

// scheduleArrival returns the time until a request reaches the server. Unless reorder is set, requests arrive in order,
// as on a connection.
func (l *link) scheduleArrival(requestDelay time.Duration, reorder bool) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	arrives := time.Now().Add(requestDelay)
	if !reorder && l.pending > 0 && !arrives.After(l.lastArrival) {
		arrives = l.lastArrival.Add(1)
	}
	if arrives.After(l.lastArrival) {
		l.lastArrival = arrives
	}
	l.pending++
	return time.Until(arrives)
}

// execute passes a request to the server. If the request has timed out and was overtaken by its release, the release is
// retried, as a real node would do.
func (l *link) execute(req protocol.Request, state linkState, timedOut bool, done func(protocol.Reply)) {
	l.mu.Lock()
	l.pending--
	other, released := l.released[req.Value]
	l.mu.Unlock()
	if state.serverErr != nil {
		done(protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: state.serverErr, Permanent: state.permanent})
		return
	}
	l.backend.Send(req, done)
	if timedOut && released && (req.Op == protocol.OpAcquire || req.Op == protocol.OpResume || req.Repair) {
		req.Op, req.OldValue = protocol.OpRelease, other
		l.retryRelease(req, time.Now())
	}
}

// retryRelease repeats a release until the server answers, for as long as the key may live.
func (l *link) retryRelease(req protocol.Request, since time.Time) {
	if req.Op != protocol.OpRelease || l.redis != nil {
		return
	}
	time.AfterFunc(250*ms, func() {
		if state := l.currentState(); !state.refusesConnections && !state.dropsRequests && state.serverErr == nil {
			l.backend.Send(req, func(protocol.Reply) {})
		} else if time.Since(since) < req.TTL {
			l.retryRelease(req, since)
		}
	})
}

func (l *link) Listen(id string, onMessage func(protocol.Message), up func(bool)) (func(), bool) {
	if l.redis == nil {
		return nil, false
	}
	stop, ok := l.redis.Listen(id, func(m protocol.Message) {
		m.At = l.shiftTimestamp(m.At)
		if m.Rival > 0 {
			m.Rival += uint64(l.currentState().suspended.Microseconds())
		}
		if post := l.currentState().onMessage; post != nil {
			post(m, func() { onMessage(m) })
		} else {
			onMessage(m)
		}
	}, func(isUp bool) {
		if isUp {
			up(true)
		} else {
			runAfter(l.currentState().unsubscribeDelay, func() { up(false) })
		}
	})
	count := func(by int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.state.subscriptions, l.reportSubscribed = l.state.subscriptions+by, up
	}
	count(1)
	return func() {
		count(-1)
		stop()
	}, ok
}

// runAfter runs f after d. If d is 0, it runs f immediately: a node may answer from within Send.
func runAfter(d time.Duration, f func()) {
	if d <= 0 {
		f()
		return
	}
	time.AfterFunc(d, f)
}

// replyEditor is a node that lets a test change each reply before the Locker sees it.
type replyEditor struct {
	fakenode.Sender
	edit func(protocol.Request, *protocol.Reply)
}

func (e replyEditor) Send(req protocol.Request, done func(protocol.Reply)) {
	e.Sender.Send(req, func(reply protocol.Reply) {
		e.edit(req, &reply)
		done(reply)
	})
}

// withEditedReplies returns a Locker on the links of c whose replies all pass through edit.
func (c *client) withEditedReplies(edit func(protocol.Request, *protocol.Reply)) *client {
	return c.withWrappedLinks(func(_ int, n *link) fakenode.Sender { return replyEditor{Sender: n, edit: edit} })
}
