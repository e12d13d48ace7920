package claim_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

// shortTTL equals the default MaxTTL. A lock with longTTL exceeds it, and is therefore copied to nodes that restart.
const (
	shortTTL = 10 * time.Second
	longTTL  = time.Hour
)

// replyByLetter lets a test write the replies of all nodes as one string. A dot means that a node does not reply yet.
var replyByLetter = map[rune]protocol.Reply{
	'G': {Vote: quorum.Granted, Sent: true},
	'R': {Vote: quorum.Refused, Sent: true},
	'A': {Vote: quorum.Refused, Sent: true, Repeated: true},
	'E': {Vote: quorum.Refused, Sent: true, State: protocol.StateBlank},
	'S': {Vote: quorum.Unknown, Sent: true, Err: errors.New("silent")},
	'Q': {Vote: quorum.Unknown, Sent: true, Err: nodeerror.ErrQuarantine},
	'D': {Vote: quorum.Unknown, Err: errors.New("down")},
	'P': {Vote: quorum.Unknown, Sent: true, Permanent: true, Err: errors.New("denied")},
	'W': {Vote: quorum.Unknown, Permanent: true, Err: errors.New("wrong password")},
}

// manualNode keeps each request until the test answers it.
type manualNode struct {
	// isQuarantined determines the reply to OpMark, which is the only request that the node answers by itself.
	isQuarantined bool
	publish       func(protocol.Message)

	mu         sync.Mutex
	unseen     []protocol.Request
	unanswered []func(protocol.Reply)
}

func (n *manualNode) Addr() string { return "manual" }

func (n *manualNode) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == protocol.OpMark {
		done(protocol.Reply{Vote: protocol.GrantedIf(!n.isQuarantined)})
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unseen = append(n.unseen, req)
	n.unanswered = append(n.unanswered, done)
}

func (n *manualNode) Listen(_ string, onMessage func(protocol.Message), _ func(bool)) (stop func(), ok bool) {
	n.publish = onMessage
	return func() {}, true
}

// answer replies to the oldest unanswered request, if there is one.
func (n *manualNode) answer(reply protocol.Reply) {
	n.mu.Lock()
	if len(n.unanswered) == 0 {
		n.mu.Unlock()
		return
	}
	done := n.unanswered[0]
	n.unanswered = n.unanswered[1:]
	n.mu.Unlock()
	done(reply)
}

// takeRequests returns the requests since its last call.
func (n *manualNode) takeRequests() []protocol.Request {
	n.mu.Lock()
	defer n.mu.Unlock()
	requests := n.unseen
	n.unseen = nil
	return requests
}

type noWaiters struct{}

func (noWaiters) HandleMessage(int, protocol.Message) (used bool) { return false }

// fixture is a Registry with the default settings. The test supplies the replies of its nodes.
type fixture struct {
	*testing.T
	*claim.Registry
	group   *broadcast.Group
	nodes   []*manualNode
	closing chan struct{}
	// isSharded makes each node stand for several servers.
	isSharded bool
}

// await is the argument of Confirm for a call without a time limit.
func (f *fixture) await(decided <-chan struct{}) error { return f.group.Await(f.Context(), decided) }

// runWithNodes runs test as a subtest in virtual time, on a fixture with nodeCount nodes.
func runWithNodes(t *testing.T, title string, nodeCount int, test func(f *fixture)) {
	t.Run(title, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newFixture(t, nodeCount)) })
	})
}

func newFixture(t *testing.T, nodeCount int) *fixture {
	s := settings.Defaults()
	s.Resolve()
	f := &fixture{T: t, closing: make(chan struct{})}
	f.group = &broadcast.Group{
		Settings:     &s,
		Clock:        bootclock.New(func(time.Time) time.Duration { return 0 }),
		Closing:      f.closing,
		NewNodeError: func(_ string, err error) error { return err },
	}
	for i := range nodeCount {
		f.nodes = append(f.nodes, new(manualNode))
		f.group.Nodes = append(f.group.Nodes, describedNode{Node: fakenode.New(f.nodes[i], nodeapi.Options{}), fixture: f})
	}
	subs := subscriptions.NewManager(f.group)
	subs.SetListeners(noWaiters{}, func() {})
	subs.Retain()
	proposer := tokens.NewProposer(true)
	f.Registry = claim.NewRegistry(f.group, proposer, fleet.NewAdmin(f.group, proposer), subs)
	return f
}

// describedNode describes its server by the fixture, which a test may change at any time.
type describedNode struct {
	nodeapi.Node
	fixture *fixture
}

func (n describedNode) MaxTTL() time.Duration { return n.fixture.group.Settings.MaxTTL }
func (n describedNode) HasOneServer() bool    { return !n.fixture.isSharded }

// answer replies to the oldest request of each node (see replyByLetter), and waits until all goroutines are idle.
func (f *fixture) answer(letters string) {
	synctest.Wait()
	for i, letter := range letters {
		if letter != '.' {
			f.nodes[i].answer(replyByLetter[letter])
		}
	}
	synctest.Wait()
}

// sendBid sends the first request of a new claim.
func (f *fixture) sendBid(req protocol.Request) *claim.Bid {
	c := f.New(req, new(sync.Mutex))
	f.Track(c)
	bid := f.NewBid(c.FirstRequest(), time.Now(), []*claim.Claim{c})
	bid.Send()
	f.takeSent()
	return bid
}

// attempt returns a claim for the key x whose acquire request received these replies.
func (f *fixture) attempt(ttl time.Duration, letters string) *claim.Claim {
	bid := f.sendBid(protocol.Acquire{Key: "x", Value: f.NewValue(false, ""), TTL: ttl}.Request())
	f.answer(letters)
	return bid.Claims[0]
}

// hold is like attempt, but also turns the claim into a held lock.
func (f *fixture) hold(ttl time.Duration, letters string) *claim.Claim {
	c := f.attempt(ttl, letters)
	c.BecomeLockLocked()
	return c
}

// holdOnAllNodes returns a held lock that every node has granted.
func (f *fixture) holdOnAllNodes(ttl time.Duration) *claim.Claim {
	return f.hold(ttl, strings.Repeat("G", len(f.nodes)))
}

// takeSent describes the requests since its last call. Bars separate the nodes, and a dash stands for no request.
func (f *fixture) takeSent() string {
	synctest.Wait()
	var byNode []string
	for _, n := range f.nodes {
		var texts []string
		for _, req := range n.takeRequests() {
			texts = append(texts, describe(req))
		}
		byNode = append(byNode, cmp.Or(strings.Join(texts, ", "), "-"))
	}
	return strings.Join(byNode, " | ")
}

func describe(req protocol.Request) string {
	verb := req.Op.String()
	switch {
	case req.Op == protocol.OpExpire:
		return fmt.Sprint("placeholder ", protocol.ExpireOf(&req).PlaceholderTTL)
	case req.Op == protocol.OpRelease && req.OldValue != "":
		verb = "restore"
	case req.Repair:
		verb = "repair"
	case req.Op == protocol.OpExtendMany:
		verb = "extend"
	}
	if len(req.All) > 0 {
		return fmt.Sprintf("%s ×%d", verb, len(req.All))
	}
	if req.Op == protocol.OpRelease && req.TTL != shortTTL {
		return fmt.Sprint(verb, " ", req.TTL)
	}
	return verb
}

// assertSent checks the requests since the last call of takeSent, in that method's notation.
func (f *fixture) assertSent(want string) {
	f.Helper()
	if got := f.takeSent(); got != want {
		f.Errorf("requests: got %s, want %s", got, want)
	}
}

// startCall runs call in a goroutine until it blocks or returns. The channel receives its result.
func startCall(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	synctest.Wait()
	return result
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
