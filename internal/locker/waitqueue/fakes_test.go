package waitqueue

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/stuck"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

const (
	ms          = time.Millisecond
	roundTrip   = 2 * ms
	nodeTimeout = 100 * ms
	ttl         = 10 * time.Second
	// farToken is far ahead of the tokens that follow the clock.
	farToken = 1 << 60
)

var lockTopic = waiting.Topic{Key: "x"}

// fakeNode grants every request after a round trip, and tells polls that nothing is free. The test publishes for it.
type fakeNode struct {
	publish    func(protocol.Message)
	setWorking func(bool)

	mu       sync.Mutex
	requests []protocol.Request
	// edit changes each reply, unless it is nil.
	edit func(*protocol.Reply)
}

func (n *fakeNode) Addr() string { return "fake" }

func (n *fakeNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requests = append(n.requests, req)
	reply := protocol.Reply{Vote: quorum.Granted, Sent: true, Now: nowMicros(), Left: -1}
	if n.edit != nil {
		n.edit(&reply)
	}
	time.AfterFunc(roundTrip, func() { done(reply) })
}

func (n *fakeNode) Listen(_ string, onMessage func(protocol.Message), onStateChange func(bool)) (func(), bool) {
	n.publish = onMessage
	n.setWorking = onStateChange
	return func() {}, true
}

func nowMicros() uint64 { return uint64(time.Now().UnixMicro()) }

// fixture is a Driver on three fake nodes.
type fixture struct {
	*Driver
	t       *testing.T
	nodes   [3]*fakeNode
	limiter *admission.Limiter
	calls   []*waiting.Call
}

// runWithDriver runs test in virtual time. It then makes all calls depart, and checks that the Driver leaks no
// subscriptions, admission capacity or per-call state.
func runWithDriver(t *testing.T, test func(f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		capacity := f.freeCapacity()
		f.deps.Subscriptions.Retain()
		for _, n := range f.nodes {
			n.setWorking(true)
		}
		test(f)
		for _, call := range f.calls {
			f.Driver.Depart(call)
		}
		f.deps.Subscriptions.Release()
		f.advance(time.Second)
		if !f.deps.Subscriptions.Subscribed() {
			t.Error("the subscriptions were released too often")
		}
		f.advance(time.Minute)
		if f.deps.Subscriptions.Subscribed() {
			t.Error("the subscriptions are still retained")
		}
		if got := f.freeCapacity(); got != capacity {
			t.Errorf("admission has room for %d broadcasts, and had room for %d", got, capacity)
		}
		if len(f.callsGivenKeys) > 0 || len(f.expeditePollByTopic) > 0 {
			t.Errorf("the Driver keeps calls %v and polls %v", f.callsGivenKeys, f.expeditePollByTopic)
		}
	})
}

func newFixture(t *testing.T) *fixture {
	lockerSettings := settings.Defaults()
	lockerSettings.NodeTimeout = nodeTimeout
	if problems := lockerSettings.Resolve(); problems != nil {
		t.Fatal(problems)
	}
	f := &fixture{t: t, limiter: admission.New(nodeTimeout)}
	neverSuspended := func(time.Time) time.Duration { return 0 }
	group := &broadcast.Group{Settings: &lockerSettings, Clock: bootclock.New(neverSuspended), Admission: f.limiter}
	for i := range f.nodes {
		f.nodes[i] = new(fakeNode)
		group.Nodes = append(group.Nodes, fakenode.WithMaxTTL(f.nodes[i], lockerSettings.MaxTTL))
	}
	deps := Dependencies{Group: group, Tokens: tokens.NewProposer(true), Subscriptions: subscriptions.NewManager(group)}
	deps.Fleet = fleet.NewAdmin(group, deps.Tokens)
	deps.Claims = claim.NewRegistry(group, deps.Tokens, deps.Fleet, deps.Subscriptions)
	deps.Stuck = stuck.NewDetector(group, deps.Subscriptions.LockerID())
	f.Driver = NewDriver(deps)
	deps.Subscriptions.SetListeners(f.Driver, func() {})
	return f
}

// advance sleeps for d, and waits until all goroutines are idle.
func (f *fixture) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// freeCapacity returns how many more broadcasts are admitted immediately.
func (f *fixture) freeCapacity() (admitted int) {
	for {
		pending := f.limiter.Enqueue(admission.LanePrompt, admission.OrdinaryCost, 0)
		if !pending.Immediate() {
			f.limiter.Cancel(pending, admission.OrdinaryCost)
			f.limiter.FinishUnused(admitted)
			return admitted
		}
		admitted++
	}
}

// arrive lets a call of some kind wait for a topic.
func (f *fixture) arrive(topic waiting.Topic, kind waiting.Kind) (*waiting.Call, <-chan Wakeup) {
	call := &waiting.Call{
		Kind:      kind,
		Topics:    []waiting.Topic{topic},
		Values:    []string{f.deps.Claims.NewValue(kind == waiting.Reader, "")},
		Size:      1,
		TTL:       ttl,
		MaxTTL:    ttl,
		StartedAt: f.deps.Group.Clock.Now(),
	}
	f.calls = append(f.calls, call)
	return call, f.Arrive(call)
}

// Depart ends the wait of a call before the end of the test does.
func (f *fixture) Depart(call *waiting.Call) {
	f.calls = slices.DeleteFunc(f.calls, func(other *waiting.Call) bool { return other == call })
	f.Driver.Depart(call)
}

// arriveAndWaitUntilQueued starts a call and waits until the nodes have its entry. It consumes the Blocked wakeup and
// the requests so far.
func (f *fixture) arriveAndWaitUntilQueued(topic waiting.Topic, kind waiting.Kind) (*waiting.Call, <-chan Wakeup) {
	call, wakeups := f.arrive(topic, kind)
	<-wakeups
	f.advance(5 * roundTrip)
	f.takeRequests()
	return call, wakeups
}

// publishHandoff makes the given nodes hand x off to a call, with farToken. It returns the key's new value.
func (f *fixture) publishHandoff(call *waiting.Call, nodes ...int) string {
	value := protocol.Stem(call.Values[0]) + "suffix00"
	for _, i := range nodes {
		f.nodes[i].publish(protocol.Message{Kind: protocol.MessageGranted, Key: "x", Value: value, Token: farToken, At: nowMicros()})
	}
	return value
}

// editReplies changes the replies of all nodes from now on.
func (f *fixture) editReplies(edit func(*protocol.Reply)) {
	for _, n := range f.nodes {
		n.mu.Lock()
		n.edit = edit
		n.mu.Unlock()
	}
}

// takeRequests returns the requests that the first node has received since the last call.
func (f *fixture) takeRequests() []protocol.Request {
	synctest.Wait()
	n := f.nodes[0]
	n.mu.Lock()
	defer n.mu.Unlock()
	requests := n.requests
	n.requests = nil
	return requests
}

// requireRequests consumes and returns the first node's new requests, which must have exactly these operations.
func (f *fixture) requireRequests(want ...protocol.Op) []protocol.Request {
	f.t.Helper()
	requests := f.takeRequests()
	var got []protocol.Op
	for _, req := range requests {
		got = append(got, req.Op)
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("the requests are %v, want %v", got, want)
	}
	return requests
}

func (f *fixture) requireNoRequests() {
	f.t.Helper()
	f.requireRequests()
}
