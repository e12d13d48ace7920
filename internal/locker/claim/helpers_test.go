package claim_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

// The MaxTTL is short.
const (
	short = 10 * time.Second
	long  = time.Hour
)

// replyByLetter lets a test spell the replies of all nodes as one word. A dot stands for a node that does not reply yet.
var replyByLetter = map[rune]node.Reply{
	'G': {Vote: quorum.Granted, Sent: true},
	'R': {Vote: quorum.Refused, Sent: true},
	'A': {Vote: quorum.Refused, Sent: true, Repeated: true},
	'E': {Vote: quorum.Refused, Sent: true, State: protocol.StateBlank},
	'S': {Vote: quorum.Unknown, Sent: true, Err: errors.New("silent")},
	'Q': {Vote: quorum.Unknown, Sent: true, Err: node.ErrQuarantine},
	'D': {Vote: quorum.Unknown, Err: errors.New("down")},
	'P': {Vote: quorum.Unknown, Sent: true, Permanent: true, Err: errors.New("denied")},
	'W': {Vote: quorum.Unknown, Permanent: true, Err: errors.New("wrong password")},
}

// manualNode keeps each request until the test answers it.
type manualNode struct {
	// isQuarantined is what the node says at once when it is asked whether it votes.
	isQuarantined bool
	publish       func(node.Message)

	mu         sync.Mutex
	unseen     []node.Request
	unanswered []func(node.Reply)
}

func (n *manualNode) Addr() string { return "manual" }

func (n *manualNode) Send(req node.Request, done func(node.Reply)) {
	if req.Op == protocol.OpMark {
		done(node.Reply{Vote: protocol.GrantedIf(!n.isQuarantined)})
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unseen = append(n.unseen, req)
	n.unanswered = append(n.unanswered, done)
}

func (n *manualNode) Listen(_ string, onMessage func(node.Message), _ func(bool)) (stop func(), ok bool) {
	n.publish = onMessage
	return func() {}, true
}

// answer gives the reply to the oldest request without one, if there is such a request.
func (n *manualNode) answer(reply node.Reply) {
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
func (n *manualNode) takeRequests() []node.Request {
	n.mu.Lock()
	defer n.mu.Unlock()
	requests := n.unseen
	n.unseen = nil
	return requests
}

type noWaiters struct{}

func (noWaiters) HandleMessage(int, node.Message) (used bool) { return false }

// fixture is a Registry with the default settings, on nodes that the test answers for.
type fixture struct {
	*testing.T
	*claim.Registry
	group   *broadcast.Group
	nodes   []*manualNode
	closing chan struct{}
}

// play runs test as a subtest in a bubble.
func play(t *testing.T, title string, nodeCount int, test func(f *fixture)) {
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
		f.group.Nodes = append(f.group.Nodes, f.nodes[i])
	}
	subs := subscriptions.NewManager(f.group)
	subs.SetListeners(noWaiters{}, func() {})
	subs.Retain()
	proposer := tokens.NewProposer(true)
	f.Registry = claim.NewRegistry(f.group, proposer, fleet.NewAdmin(f.group, proposer), subs)
	return f
}

func refuseToDial(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("no server")
}

// ownNodesOf makes the nodes count as ones that the Locker has made of this client. The test still gets all requests.
func (f *fixture) ownNodesOf(client redis.UniversalClient) {
	f.Cleanup(func() { _ = client.Close() })
	rules := node.Rules{MaxTTL: short, N: len(f.nodes), BestEffort: f.group.Settings.BestEffort}
	for range f.nodes {
		owned := node.New(client, node.Options{Timeout: time.Second, Rules: rules})
		f.Cleanup(owned.Close)
		f.group.OwnedNodes = append(f.group.OwnedNodes, owned)
	}
}

func (f *fixture) ownNodes() {
	f.ownNodesOf(redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseToDial}))
}

// answer has each node answer its oldest request as the letters say, and waits for all that follows.
func (f *fixture) answer(letters string) {
	synctest.Wait()
	for i, letter := range letters {
		if letter != '.' {
			f.nodes[i].answer(replyByLetter[letter])
		}
	}
	synctest.Wait()
}

// bid sends the first request of a new claim.
func (f *fixture) bid(req node.Request) *claim.Bid {
	c := f.New(req, new(sync.Mutex))
	f.Track(c)
	bid := f.NewBid(c.FirstRequest(), time.Now(), []*claim.Claim{c})
	bid.Send()
	f.takeSent()
	return bid
}

// attempt returns a claim for x whose acquire has got these replies.
func (f *fixture) attempt(ttl time.Duration, letters string) *claim.Claim {
	bid := f.bid(protocol.Acquire{Key: "x", Value: f.NewValue(false, ""), TTL: ttl}.Request())
	f.answer(letters)
	return bid.Claims[0]
}

// hold is attempt for a claim that becomes a lock.
func (f *fixture) hold(ttl time.Duration, letters string) *claim.Claim {
	c := f.attempt(ttl, letters)
	c.BecomeLockLocked()
	return c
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

func describe(req node.Request) string {
	verb := req.Op.String()
	switch {
	case req.Op == protocol.OpExpire:
		return fmt.Sprint("placeholder ", protocol.ExpireOf(&req).PlaceholderTTL)
	case req.Op == protocol.OpRelease && protocol.ReleaseOf(&req).RestoreValue != "":
		verb = "restore"
	case req.Repair:
		verb = "repair"
	case req.Op == protocol.OpExtendMany:
		verb = "extend"
	}
	if len(req.All) > 0 {
		return fmt.Sprintf("%s ×%d", verb, len(req.All))
	}
	if req.Op == protocol.OpRelease && req.TTL != short {
		return fmt.Sprint(verb, " ", req.TTL)
	}
	return verb
}

func (f *fixture) wantSent(want string) {
	f.Helper()
	f.want("requests", f.takeSent(), want)
}

func (f *fixture) want(what string, got any, want string) {
	f.Helper()
	if text := fmt.Sprint(got); text != want {
		f.Errorf("%s: got %s, want %s", what, text, want)
	}
}

func (f *fixture) wantError(got, want error) {
	f.Helper()
	if !errors.Is(got, want) {
		f.Errorf("got the error %v, want %v", got, want)
	}
}

// begin starts a call, and returns the channel that gets its result.
func begin(call func() error) <-chan error {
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
