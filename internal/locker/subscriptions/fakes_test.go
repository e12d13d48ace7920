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
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
	"github.com/quorumlock/redlock/node"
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

	publish    func(node.Message)
	setWorking func(bool)
	opened     atomic.Int32
	open       atomic.Int32

	mu       sync.Mutex
	requests []node.Request
}

func (n *fakeNode) Addr() string { return "fake" }

func (n *fakeNode) Send(req node.Request, done func(node.Reply)) {
	n.mu.Lock()
	n.requests = append(n.requests, req)
	n.mu.Unlock()
	reply := node.Reply{Vote: quorum.Granted}
	if n.rejectsRequests {
		reply.Vote = quorum.Unknown
	} else if req.Op == protocol.OpEcho && n.echoDelay > 0 {
		time.AfterFunc(n.echoDelay, func() { n.publish(node.Message{Kind: protocol.MessageLast}) })
	}
	time.AfterFunc(replyDelay, func() { done(reply) })
}

func (n *fakeNode) Listen(_ string, onMessage func(node.Message), onStateChange func(bool)) (func(), bool) {
	if n.cannotListen {
		return nil, false
	}
	n.publish = onMessage
	n.setWorking = onStateChange
	n.opened.Add(1)
	n.open.Add(1)
	return func() { n.open.Add(-1) }, true
}

func (n *fakeNode) received() []node.Request {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.requests)
}

// fakeReceiver counts the messages that it is offered, and uses all of them or none.
type fakeReceiver struct {
	uses    bool
	offered atomic.Int32
}

func (r *fakeReceiver) HandleMessage(int, node.Message) bool {
	r.offered.Add(1)
	return r.uses
}

// fixture is a Manager on three fake nodes.
type fixture struct {
	*Manager
	t       *testing.T
	nodes   [3]*fakeNode
	waiting fakeReceiver
	// majorities counts the reports that a majority of the subscriptions has come to work.
	majorities atomic.Int32
}

// play runs a test in a bubble.
func play(t *testing.T, test func(f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t}
		group := &broadcast.Group{Settings: &settings.Locker{NodeTimeout: nodeTimeout, MaxTTL: maxTTL}}
		for i := range f.nodes {
			f.nodes[i] = &fakeNode{echoDelay: 5 * ms}
			group.Nodes = append(group.Nodes, f.nodes[i])
		}
		f.Manager = NewManager(group)
		f.SetListeners(&f.waiting, func() { f.majorities.Add(1) })
		test(f)
	})
}

// establish makes the subscriptions on these nodes work.
func (f *fixture) establish(nodes ...int) {
	for _, i := range nodes {
		f.nodes[i].setWorking(true)
	}
}

// wantSubscriptions checks how many subscriptions the first node has ever had, and how many each node has now.
func (f *fixture) wantSubscriptions(opened, open int32) {
	f.t.Helper()
	synctest.Wait()
	if got := f.nodes[0].opened.Load(); got != opened {
		f.t.Errorf("the Manager has subscribed %d times, want %d", got, opened)
	}
	for i, n := range f.nodes {
		if got := n.open.Load(); got != open {
			f.t.Errorf("node %d has %d subscriptions, want %d", i, got, open)
		}
	}
	if got := f.Subscribed(); got != (open > 0) {
		f.t.Errorf("Subscribed is %v", got)
	}
}

func (f *fixture) wantDuration(want time.Duration, call func()) {
	f.t.Helper()
	start := time.Now()
	call()
	if got := time.Since(start); got != want {
		f.t.Errorf("the call took %v, want %v", got, want)
	}
}

func (f *fixture) wantAwaitReady(maxWait time.Duration, want bool, after time.Duration) {
	f.t.Helper()
	var got bool
	f.wantDuration(after, func() { got = f.AwaitReady(f.t.Context(), maxWait) })
	if got != want || f.Ready() != want {
		f.t.Errorf("AwaitReady is %v and Ready is %v, want %v", got, f.Ready(), want)
	}
}
