package subscriptions

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

const (
	ms          = time.Millisecond
	nodeTimeout = 100 * ms
	maxTTL      = time.Minute
	// replyDelay is how long a fakeNode takes to reply.
	replyDelay = 2 * ms
)

// fakeNode records requests and subscriptions. The test says when a subscription works, and what is published.
type fakeNode struct {
	// cannotListen makes Listen fail.
	cannotListen bool
	// rejectsRequests makes each request fail.
	rejectsRequests bool
	// echoDelay is how long the message of an Echo takes. If it is 0, the message is lost.
	echoDelay time.Duration

	publish    func(protocol.Message)
	setWorking func(bool)
	opened     atomic.Int32
	open       atomic.Int32

	mu       sync.Mutex
	requests []protocol.Request
}

func (n *fakeNode) Addr() string { return "fake" }

func (n *fakeNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n.mu.Lock()
	n.requests = append(n.requests, req)
	n.mu.Unlock()
	reply := protocol.Reply{Vote: quorum.Granted}
	if n.rejectsRequests {
		reply.Vote = quorum.Unknown
	} else if req.Op == protocol.OpEcho && n.echoDelay > 0 {
		time.AfterFunc(n.echoDelay, func() { n.publish(protocol.Message{Kind: protocol.MessageLast}) })
	}
	time.AfterFunc(replyDelay, func() { done(reply) })
}

func (n *fakeNode) Listen(_ string, onMessage func(protocol.Message), onStateChange func(bool)) (func(), bool) {
	if n.cannotListen {
		return nil, false
	}
	n.publish = onMessage
	n.setWorking = onStateChange
	n.opened.Add(1)
	n.open.Add(1)
	return func() { n.open.Add(-1) }, true
}

func (n *fakeNode) received() []protocol.Request {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.requests)
}

// fakeReceiver counts the messages that it is offered, and uses all of them or none.
type fakeReceiver struct {
	uses    bool
	offered atomic.Int32
}

func (r *fakeReceiver) HandleMessage(int, protocol.Message) bool {
	r.offered.Add(1)
	return r.uses
}

// fixture is a Manager on three fake nodes.
type fixture struct {
	*Manager
	t       *testing.T
	nodes   [3]*fakeNode
	waiting fakeReceiver
	// majorityReports counts how often the Manager has reported that a majority of the subscriptions works.
	majorityReports atomic.Int32
}

// runWithManager runs test in virtual time.
func runWithManager(t *testing.T, test func(f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t}
		group := &broadcast.Group{Settings: &settings.Locker{NodeTimeout: nodeTimeout, MaxTTL: maxTTL}}
		for i := range f.nodes {
			f.nodes[i] = &fakeNode{echoDelay: 5 * ms}
			group.Nodes = append(group.Nodes, fakenode.WithMaxTTL(f.nodes[i], maxTTL))
		}
		f.Manager = NewManager(group)
		f.SetListeners(&f.waiting, func() { f.majorityReports.Add(1) })
		test(f)
	})
}

// confirmSubscriptionsOn makes the subscriptions on these nodes work.
func (f *fixture) confirmSubscriptionsOn(nodes ...int) {
	for _, i := range nodes {
		f.nodes[i].setWorking(true)
	}
}

type subscriptionCounts struct {
	// opened is how many subscriptions the first node has ever had.
	opened int32
	// open is how many subscriptions each node has now.
	open int32
}

func (f *fixture) assertSubscriptions(want subscriptionCounts) {
	f.t.Helper()
	synctest.Wait()
	if got := f.nodes[0].opened.Load(); got != want.opened {
		f.t.Errorf("the Manager has subscribed %d times, want %d", got, want.opened)
	}
	for i, n := range f.nodes {
		if got := n.open.Load(); got != want.open {
			f.t.Errorf("node %d has %d subscriptions, want %d", i, got, want.open)
		}
	}
	if got := f.Subscribed(); got != (want.open > 0) {
		f.t.Errorf("Subscribed is %v", got)
	}
}

func (f *fixture) assertDuration(want time.Duration, call func()) {
	f.t.Helper()
	start := time.Now()
	call()
	if got := time.Since(start); got != want {
		f.t.Errorf("the call took %v, want %v", got, want)
	}
}

// awaitCase is the argument of an AwaitReady call, with its expected result and duration.
type awaitCase struct {
	maxWait time.Duration
	ready   bool
	takes   time.Duration
}

func (f *fixture) assertAwaitReady(c awaitCase) {
	f.t.Helper()
	var got bool
	f.assertDuration(c.takes, func() { got = f.AwaitReady(f.t.Context(), c.maxWait) })
	if got != c.ready || f.Ready() != c.ready {
		f.t.Errorf("AwaitReady is %v and Ready is %v, want %v", got, f.Ready(), c.ready)
	}
}
