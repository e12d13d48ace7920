package polladapter

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

const (
	lockerID = "LockerID___"
	writer   = lockerID + "writer"
	reader   = lockerID + protocol.ReaderMark + "reader"
	probe    = lockerID + probeSuffix
)

var (
	unsupported = protocol.Reply{Vote: quorum.Unknown, Permanent: true, Err: errors.New("unknown operation")}
	timedOut    = protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: nodeerror.ErrTimeout}
)

// scriptedNode replies synchronously. It looks the reply up by operation, then by value, and otherwise refuses.
type scriptedNode struct {
	node.Listener
	replyByOp    map[protocol.Op]protocol.Reply
	replyByValue map[string]protocol.Reply
	requests     []protocol.Request
}

func (n *scriptedNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n.requests = append(n.requests, req)
	if reply, ok := n.replyByOp[req.Op]; ok {
		done(reply)
		return
	}
	reply := n.replyByValue[req.Value]
	if reply.Vote == quorum.Pending {
		reply.Vote = quorum.Refused
	}
	done(reply)
}

func (n *scriptedNode) ops() (ops []protocol.Op) {
	for _, req := range n.requests {
		ops = append(ops, req.Op)
	}
	return ops
}

func adapterThatLacksPoll(n *scriptedNode) node.Node {
	a := &adapter{Listener: n}
	a.lacksPoll.Store(true)
	return a
}

func mustSend(t *testing.T, n node.Node, req protocol.Request) protocol.Reply {
	t.Helper()
	var replies []protocol.Reply
	n.Send(req, func(reply protocol.Reply) { replies = append(replies, reply) })
	if len(replies) != 1 {
		t.Fatalf("got %d replies", len(replies))
	}
	return replies[0]
}

func stored(value string, ticket uint64) protocol.QueueEntry {
	return protocol.QueueEntry{Waiter: protocol.WaiterName(value, 8*time.Second), Ticket: ticket, Live: time.Second}
}

func removed(value string) protocol.QueueEntry {
	return protocol.QueueEntry{Waiter: stored(value, 0).Waiter}
}

func pollOf(slots int, entries ...protocol.QueueEntry) protocol.Request {
	return protocol.Poll{Key: "k", SlotCount: slots, LockerID: lockerID, Entries: entries}.Request()
}

func TestOnlyANodeThatLacksPollIsAdapted(t *testing.T) {
	failure := func(err error) protocol.Reply {
		return protocol.Reply{Vote: quorum.Unknown, Permanent: true, Err: fmt.Errorf("wrapped: %w", err)}
	}
	granted := protocol.Reply{Vote: quorum.Granted}
	refused := protocol.Reply{Vote: quorum.Refused}
	for title, c := range map[string]struct {
		poll, enter protocol.Reply
		wantErr     error
		wantAdapted bool
	}{
		"lacks Poll":                      {unsupported, refused, nil, true},
		"has Poll":                        {granted, refused, nil, false},
		"lacks both":                      {unsupported, failure(nodeerror.ErrClosed), unsupported.Err, false},
		"lacks Poll, and Enter times out": {unsupported, timedOut, nodeerror.ErrTimeout, false},
		"one poll times out":              {timedOut, refused, nodeerror.ErrTimeout, false},
		"gets an error from Redis":        {failure(redis.ErrCrossSlot), refused, redis.ErrCrossSlot, false},
		"is misconfigured":                {failure(nodeerror.ErrClientConfig), refused, nodeerror.ErrConfig, false},
		"is a replica":                    {failure(nodeerror.ErrReplica), refused, nodeerror.ErrReplica, false},
	} {
		t.Run(title, func(t *testing.T) {
			n := &scriptedNode{replyByOp: map[protocol.Op]protocol.Reply{protocol.OpPoll: c.poll, protocol.OpEnter: c.enter}}
			wrapped := Wrap(n)
			reply := mustSend(t, wrapped, pollOf(0, stored(writer, 5)))
			if !errors.Is(reply.Err, c.wantErr) || AnyLacksPoll([]node.Node{n, wrapped}) != c.wantAdapted {
				t.Errorf("got %+v after %v", reply, n.ops())
			}
			n.requests = nil
			mustSend(t, wrapped, pollOf(0, stored(writer, 5)))
			if slices.Contains(n.ops(), protocol.OpPoll) == c.wantAdapted {
				t.Errorf("the second poll was sent as %v", n.ops())
			}
		})
	}
}

func TestNodeThatHasAnsweredAPollIsNeverAdapted(t *testing.T) {
	n := &scriptedNode{replyByOp: map[protocol.Op]protocol.Reply{protocol.OpPoll: {Vote: quorum.Granted}}}
	wrapped := Wrap(n)
	mustSend(t, wrapped, pollOf(0))
	n.replyByOp[protocol.OpPoll] = protocol.Reply{Vote: quorum.Unknown, Permanent: true, Err: errors.New("a key of another type")}
	reply := mustSend(t, wrapped, pollOf(0))
	if !reply.Permanent || !slices.Equal(n.ops(), []protocol.Op{protocol.OpPoll, protocol.OpPoll}) {
		t.Errorf("got %+v after %v", reply, n.ops())
	}
}

// Other packages find a node's abilities by its type.
func TestWrapKeepsNodesThatNeedNoAdapter(t *testing.T) {
	for _, n := range []node.Node{new(node.Redis), struct{ node.Node }{}} {
		if Wrap(n) != n {
			t.Errorf("a %T was wrapped", n)
		}
	}
}

func (n *scriptedNode) Addr() string { return "address" }

type nodeWithTarget struct{ *scriptedNode }

func (nodeWithTarget) Target() node.Target { return node.Target{Name: "target"} }

func TestAdapterKeepsTheNameThatBreaksTies(t *testing.T) {
	for want, n := range map[string]node.Node{"address": new(scriptedNode), "target": nodeWithTarget{new(scriptedNode)}} {
		if got := Wrap(n).(*adapter).Target().Name; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Removals go first, followed by the stored entries in ticket order. A slot count of 0 means a plain lock.
func TestPollIsTranslatedToLeaveAndEnterRequests(t *testing.T) {
	const ttl = 8 * time.Second
	entries := []protocol.QueueEntry{stored("late", 9), stored("early", 5), removed("gone")}
	for slots, want := range map[int][]protocol.Request{
		0: {
			{Op: protocol.OpLeave, Key: "k", Value: "gone", TTL: ttl, Held: true},
			{Op: protocol.OpEnter, Key: "k", Value: "early", TTL: ttl, Token: 5, Live: time.Second},
			{Op: protocol.OpEnter, Key: "k", Value: "late", TTL: ttl, Token: 9, Live: time.Second},
		},
		3: {
			{Op: protocol.OpLeaveSlots, Key: "k", Slots: 3, Value: "gone", TTL: ttl},
			{Op: protocol.OpSlots, Key: "k", Slots: 3, Value: "early", TTL: ttl, Token: 5, Live: time.Second},
			{Op: protocol.OpSlots, Key: "k", Slots: 3, Value: "late", TTL: ttl, Token: 9, Live: time.Second},
		},
	} {
		n := new(scriptedNode)
		mustSend(t, adapterThatLacksPoll(n), pollOf(slots, entries...))
		if !reflect.DeepEqual(n.requests, want) {
			t.Errorf("with %d slots:\n got %+v\nwant %+v", slots, n.requests, want)
		}
	}
}

// A node without Poll says only whether an entry is first, so the adapter adds stand-in entries for the unknown waiters
// ahead. The replies are keyed by the value of the entry.
func TestPollReplyIsAssembledFromEntryReplies(t *testing.T) {
	others := func(ticket uint64, count int) []protocol.QueueEntry {
		return slices.Repeat([]protocol.QueueEntry{{Waiter: unknownWaiter, Ticket: ticket}}, count)
	}
	type replies = map[string]protocol.Reply
	for title, c := range map[string]struct {
		poll    protocol.Request
		replies replies
		want    protocol.PollReply
	}{
		"first at a free lock": {
			pollOf(0, stored(writer, 5)), replies{writer: {First: true, Now: 7}},
			protocol.PollReply{Now: 7, FreeSlots: []int{0}},
		},
		"behind others at a held lock": {
			pollOf(0, stored(writer, 5)), replies{writer: {Holder: "h", Left: time.Second}},
			protocol.PollReply{Holder: "h", NextExpiry: time.Second, OtherEntries: others(0, 1)},
		},
		"a first reader does not hide the readers from a writer": {
			pollOf(0, stored(reader, 5), stored(writer, 9)), replies{reader: {First: true}, writer: {Holder: protocol.ReadersMarker}},
			protocol.PollReply{Holder: protocol.ReadersMarker, OtherEntries: others(6, 1)},
		},
		"handed off to an entry that leaves": {
			pollOf(0, removed(writer)), replies{probe: {Holder: writer}},
			protocol.PollReply{Holder: writer, Grants: []protocol.Entry{{Key: "k", Value: writer}}, OtherEntries: others(0, 1)},
		},
		"others may need every permit": {
			pollOf(3, stored("a", 5), stored("b", 9)), replies{"a": {First: true, Free: []int{0, 2}}},
			protocol.PollReply{FreeSlots: []int{0, 2}, OtherEntries: others(6, 3)},
		},
		"no permit is free, and nobody waits": {pollOf(3), replies{probe: {First: true}}, protocol.PollReply{}},
	} {
		got := mustSend(t, adapterThatLacksPoll(&scriptedNode{replyByValue: c.replies}), c.poll)
		if want := c.want.Reply(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %+v\nwant %+v", title, got, want)
		}
	}
}

// A watcher is a waiting multi-lock that has yielded its place in all queues. The adapter removes its entry, and caps
// the reported expiry so that the next poll comes within watcherPollInterval.
func TestWatcherIsPolledForAndNotStored(t *testing.T) {
	const neverExpires = -time.Millisecond
	watcher := stored(writer, protocol.WatcherTicketOffset)
	for left, want := range map[time.Duration]time.Duration{
		0: 0, time.Millisecond: time.Millisecond, time.Minute: watcherPollInterval, neverExpires: watcherPollInterval,
	} {
		n := &scriptedNode{replyByValue: map[string]protocol.Reply{probe: {Holder: "h", Left: left}}}
		reply := mustSend(t, adapterThatLacksPoll(n), pollOf(0, watcher))
		if reply.Left != want || !slices.Equal(n.ops(), []protocol.Op{protocol.OpLeave, protocol.OpEnter}) || n.requests[1].Token != 0 {
			t.Errorf("with %v left: sent %+v, and got %+v", left, n.requests, reply)
		}
	}
}

func TestPollFailsIfOneOfItsRequestsDoes(t *testing.T) {
	for _, value := range []string{"gone", "a", "b"} {
		n := &scriptedNode{replyByValue: map[string]protocol.Reply{value: timedOut}}
		reply := mustSend(t, adapterThatLacksPoll(n), pollOf(0, removed("gone"), stored("a", 5), stored("b", 9)))
		if !reflect.DeepEqual(reply, timedOut) {
			t.Errorf("without an answer for %q: %+v", value, reply)
		}
	}
}

// A node without Poll cannot list its queue. Unless a writer holds the lock, the adapter adds and removes a temporary
// entry to learn whether others wait.
func TestPollWithoutEntriesProbesTheQueue(t *testing.T) {
	probing := []protocol.Op{protocol.OpEnter, protocol.OpEnter, protocol.OpLeave}
	for holder, want := range map[string][]protocol.Op{"": probing, protocol.ReadersMarker: probing, "a writer": {protocol.OpEnter}} {
		n := &scriptedNode{replyByValue: map[string]protocol.Reply{probe: {Holder: holder, Now: 7}}}
		reply := mustSend(t, adapterThatLacksPoll(n), pollOf(0))
		if !slices.Equal(n.ops(), want) || len(reply.QueueEntries) != 1 {
			t.Errorf("with the holder %q: sent %v, and got %+v", holder, n.ops(), reply)
		}
	}
}

func TestUnsupportedHandoffBecomesARelease(t *testing.T) {
	named := protocol.WaiterName(writer, time.Second)
	set := protocol.WaiterName(protocol.WithSetSize(writer, 1), time.Second)
	for title, c := range map[string]struct {
		successor string
		slots     int
		want      protocol.Op
	}{
		"to a named waiter":   {named, 0, protocol.OpHandoff},
		"to the first waiter": {"", 0, protocol.OpRelease},
		"to a multi-lock":     {set, 0, protocol.OpRelease},
		"of a permit":         {named, 3, protocol.OpRelease},
	} {
		n := new(scriptedNode)
		handoff := protocol.Handoff{Key: "k", Value: "v", RepeatFor: time.Minute, Successor: c.successor, SlotCount: c.slots}.Request()
		mustSend(t, adapterThatLacksPoll(n), handoff)
		if got := n.requests[0]; got.Op != c.want || got.Key != "k" || got.Value != "v" || got.TTL != time.Minute {
			t.Errorf("%s: sent %+v", title, got)
		}
		mustSend(t, Wrap(n), handoff)
		if got := n.requests[1].Op; got != protocol.OpHandoff {
			t.Errorf("%s: a node that may have Poll got a %v", title, got)
		}
	}
}

// A probe is a temporary queue entry that shows whether others wait. It must not delay a real waiter.
func TestProbeQueuesLastAndExpiresImmediately(t *testing.T) {
	const now = 7
	n := &scriptedNode{replyByValue: map[string]protocol.Reply{probe: {Now: now}}}
	mustSend(t, adapterThatLacksPoll(n), pollOf(0))
	if enter := protocol.EnterOf(&n.requests[1]); enter.Ticket < now+uint64(time.Hour.Microseconds()) || enter.EntryLifetime != time.Millisecond {
		t.Errorf("sent %+v", enter)
	}
}

// The channel lets a slow node skip a request that the other nodes have already decided.
func TestTranslatedRequestsKeepTheDecidedChannel(t *testing.T) {
	decided := make(chan struct{})
	for _, req := range []protocol.Request{pollOf(0, stored(writer, 5)), protocol.Handoff{Key: "k", Value: "v"}.Request()} {
		n := new(scriptedNode)
		req.Decided = decided
		mustSend(t, adapterThatLacksPoll(n), req)
		if n.requests[0].Decided != decided {
			t.Errorf("for a %v: sent %+v", req.Op, n.requests)
		}
	}
}
