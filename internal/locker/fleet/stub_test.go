package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

// Tests set the state of these stub nodes directly, to check which requests an Admin sends and how it handles each
// reply.

var (
	errDenied = errors.New("NOPERM")

	granted  = protocol.Reply{Vote: quorum.Granted, Sent: true}
	refused  = protocol.Reply{Vote: quorum.Refused, Sent: true}
	timedOut = protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: nodeerror.ErrTimeout}
	// denied comes from a server that answers, but whose user lacks a permission.
	denied = protocol.Reply{Vote: quorum.Unknown, Sent: true, Permanent: true, Err: errDenied}
	// handshakeFailed comes from a node whose handshake has failed, so that the request was never sent.
	handshakeFailed = protocol.Reply{Vote: quorum.Unknown, Permanent: true, Err: errDenied}
)

// stubNode reports its fields, and grants every change.
type stubNode struct {
	fleet    *stubFleet
	name     string
	identity string
	state    protocol.State
	// mark is the reply to a Mark, without the time.
	mark       protocol.EpochStatus
	clockAhead time.Duration
	longLocks  []protocol.LongLock

	// replyDelays are the times that the next replies take to come back.
	replyDelays []time.Duration
	// failure, if set, is the reply to every request.
	failure *protocol.Reply
	// replyByOp replaces the reply to all requests of an operation.
	replyByOp map[protocol.Op]protocol.Reply
	requests  []protocol.Request
}

func (n *stubNode) Addr() string { return n.name }

func (n *stubNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n.requests = append(n.requests, req)
	n.fleet.requestCount++
	if n.fleet.beforeReply != nil {
		n.fleet.beforeReply(n, req)
	}
	reply, isReplaced := n.replyByOp[req.Op]
	switch {
	case n.fleet.requestCount == n.fleet.lostRequest:
		done(timedOut)
	case n.failure != nil:
		done(*n.failure)
	case isReplaced:
		done(reply)
	default:
		reply = n.answer(req)
		if len(n.replyDelays) > 0 {
			time.Sleep(n.replyDelays[0])
			n.replyDelays = n.replyDelays[1:]
		}
		done(reply)
	}
}

func (n *stubNode) answer(req protocol.Request) protocol.Reply {
	now := microsFromNow(n.clockAhead)
	switch req.Op {
	case protocol.OpSurvey:
		return protocol.SurveyReply{State: n.state, Identity: n.identity, Now: now, MaxTTL: n.mark.MaxTTL, LongLockTTL: n.mark.LongLockTTL}.Reply()
	case protocol.OpMark:
		mark := n.mark
		mark.Now = now
		return mark.Reply()
	case protocol.OpReadLongLocks:
		return protocol.LongLockPage{Votes: n.mark.Votes, Data: n.identity, Locks: n.longLocks}.Reply()
	case protocol.OpSetMaxTTL:
		reply := protocol.Reply{Vote: quorum.Granted, MaxTTL: n.mark.MaxTTL}
		n.mark.MaxTTL = time.Duration(protocol.CeilMillis(req.TTL)) * time.Millisecond
		return reply
	case protocol.OpVouch:
		n.startVoting()
	}
	return granted
}

func (n *stubNode) startVoting() {
	n.state = protocol.StateValid
	n.mark.Votes = true
	n.mark.MaxTTL = cmp.Or(n.mark.MaxTTL, quarantine)
}

// endQuarantine leaves the node with only its catch-up to do.
func (n *stubNode) endQuarantine() {
	n.state = protocol.StateValid
	n.mark.Votes = false
}

func (n *stubNode) addLongLock(key string, left time.Duration) {
	n.mark.LongLockTTL = time.Hour
	n.longLocks = append(n.longLocks, protocol.LongLock{Entry: protocol.Entry{Key: key, Value: "holder"}, Left: left})
}

// received returns the requests of one operation that the node has received.
func (n *stubNode) received(op protocol.Op) []protocol.Request {
	return slices.DeleteFunc(slices.Clone(n.requests), func(req protocol.Request) bool { return req.Op != op })
}

// stubFleet is an Admin with its nodes, and all that it has reported.
type stubFleet struct {
	*Admin
	nodes   []*stubNode
	closing chan struct{}
	events  []event.Event
	log     strings.Builder

	requestCount int
	// lostRequest is the number of a request that gets no answer, counted from 1 across all nodes.
	lostRequest int
	// beforeReply, if set, is called before a node answers.
	beforeReply func(n *stubNode, req protocol.Request)
}

// newStubFleet returns a fleet of new and empty nodes.
func newStubFleet(size int) *stubFleet {
	f := &stubFleet{closing: make(chan struct{})}
	options := settings.Defaults()
	options.Resolve()
	options.Events.Observer = func(_ context.Context, e event.Event) { f.events = append(f.events, e) }
	options.Events.Logger = slog.New(slog.NewTextHandler(&f.log, nil))
	group := &broadcast.Group{
		Settings:     &options,
		Closing:      f.closing,
		Clock:        bootclock.New(func(time.Time) time.Duration { return 0 }),
		NewNodeError: func(addr string, err error) error { return fmt.Errorf("%s: %w", addr, err) },
	}
	for i := range size {
		name := "node" + strconv.Itoa(i)
		n := &stubNode{fleet: f, name: name, identity: "data of " + name, state: protocol.StateBlank, replyByOp: map[protocol.Op]protocol.Reply{}}
		f.nodes = append(f.nodes, n)
		group.Nodes = append(group.Nodes, fakenode.WithMaxTTL(n, options.MaxTTL))
	}
	f.Admin = NewAdmin(group, tokens.NewProposer(true))
	return f
}

// newVotingFleet returns a fleet in which all nodes vote.
func newVotingFleet(size int) *stubFleet {
	f := newStubFleet(size)
	for _, n := range f.nodes {
		n.startVoting()
	}
	return f
}

// countReceived returns how many requests of one operation all nodes have received.
func (f *stubFleet) countReceived(op protocol.Op) int {
	count := 0
	for _, n := range f.nodes {
		count += len(n.received(op))
	}
	return count
}

// runInVirtualTime runs a subtest in virtual time.
func runInVirtualTime(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func microsFromNow(d time.Duration) uint64 { return uint64(time.Now().Add(d).UnixMicro()) }

// requireErrorIsAndContains checks that err matches sentinel and that its message contains phrase.
func requireErrorIsAndContains(t *testing.T, err, sentinel error, phrase string) {
	t.Helper()
	if !errors.Is(err, sentinel) || !strings.Contains(fmt.Sprint(err), phrase) {
		t.Fatalf("got %v, want %v with %q", err, sentinel, phrase)
	}
}
