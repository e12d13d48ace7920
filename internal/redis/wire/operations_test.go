package wire

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// ParseCommand must recover the requests and rules from an encoded command. ValuesInCommand must find the lock values
// listed in the table, and reject commands without any. Operations that accept several locks get a second request with
// the value "v2".
func TestParseCommand(t *testing.T) {
	t.Parallel()
	const family = "{s}:permit"
	for _, c := range []struct {
		req    protocol.Request
		values string
	}{
		{protocol.Request{Op: protocol.OpAcquire, Key: "k", Value: "v", TTL: time.Second, Token: 7, Standing: protocol.Newcomer}, "v v2"},
		{protocol.Request{Op: protocol.OpAcquireAll, All: []protocol.Entry{{Key: "a", Value: "v"}, {Key: "b", Value: "w"}}, TTL: time.Second, Token: 7, Standing: protocol.Trying}, "v w"},
		{protocol.Request{Op: protocol.OpExtend, Key: "k", Value: "v", TTL: time.Second, Token: 7, Repair: true}, "v v2"},
		{protocol.Request{Op: protocol.OpRelease, Key: "k", Value: "v", OldValue: "o"}, "v v2"},
		{protocol.Acquire{Key: "k", Value: "v", TTL: time.Second, ProposedToken: 7, Standing: protocol.Yielding}.Request(), "v v2"},
		{protocol.Acquire{Key: "k", Value: "v", TTL: time.Second, ProposedToken: 7, Standing: protocol.Yielding, SlotCount: 30}.Request(), "v v2"},
		{protocol.Request{Op: protocol.OpResume, Key: "k", Value: "v", TTL: time.Second, Token: 7, OldValue: "o"}, "v v2"},
		{protocol.Request{Op: protocol.OpFence, Key: "k", Value: "v", Token: 7}, "v"},
		{protocol.CheckHolder{Key: "k", Value: "v"}.Request(), "v"},
		{protocol.Request{Op: protocol.OpHandoff, Key: "k", Value: "v", Next: protocol.WaiterName("w", time.Second), Token: 7}, "v"},
		{protocol.Request{Op: protocol.OpHandoff, Key: keyspace.Slot(family, 1), Value: "v", Token: 7, Suffix: "s", Slots: 3}, "v"},
		{protocol.Request{Op: protocol.OpPoll, Key: "k", Value: "v"}, "v"},
		{protocol.Request{Op: protocol.OpPoll, Key: family, Slots: 3, Value: "v", Wake: true, QueueEntries: []protocol.QueueEntry{
			{Waiter: "1|w", Ticket: 7, Live: time.Second}, {Waiter: "2|x", Ticket: 8},
		}}, "v"},
		{protocol.Request{Op: protocol.OpSlots, Key: family, Slots: 3}, ""},
		{protocol.Request{Op: protocol.OpExpire, Key: "k", Value: "v", Next: "w", Live: time.Minute}, "v v2"},
		{protocol.Scan{Pattern: "*", Cursor: "7"}.Request(), ""},
		{protocol.Request{Op: protocol.OpInspect, Key: "k"}, ""},
		{protocol.Request{Op: protocol.OpForce, Key: "k"}, ""},
		{protocol.Inspect{Key: "k", ListsAll: true}.Request(), ""},
		{protocol.Force{Key: "k", Values: []string{"v"}}.Request(), "v"},
		{protocol.Relay{Key: "k", Value: "v"}.Request(), "v"},
		{protocol.Echo{Channel: "redlock:x", Text: "text"}.Request(), ""},
		{protocol.Request{Op: protocol.OpMark}, ""},
		{protocol.CatchUp{Floor: 7, SurveyedAt: 9, ClientUnixMillis: 8, Grace: time.Second, MinQuarantine: time.Minute}.Request(), ""},
		{protocol.Survey{Pattern: "*", Cursor: "id 7"}.Request(), ""},
		{protocol.Vouch{Identity: "id", Floor: 7, Deadline: 9}.Request(), ""},
		{protocol.Request{Op: protocol.OpSetMaxTTL, TTL: time.Second}, ""},
		{protocol.Watch{ExpectEpoch: true}.Request(), ""},
		{protocol.CheckWrite{Key: "k"}.Request(), ""},
	} {
		requests := []protocol.Request{c.req}
		if TakesSeveralLocks(c.req.Op) {
			c.req.Key, c.req.Value = "k2", "v2"
			requests = append(requests, c.req)
		}
		for _, rules := range []protocol.Rules{{N: 5}, {Fencing: true, N: 5}, {Guard: true, Fencing: true, MaxTTL: time.Hour, N: 5}} {
			requireRoundTrip(t, rules, requests, true, c.values)
			requireRoundTrip(t, rules, requests, false, c.values)
		}
	}
	c, _ := ParseCommand([]any{"evalsha", operations[protocol.OpInspect].script[defaultVariant]().hash, 1, 7, "", "", ""})
	require.Equal(t, "a key that is a number", c.Requests[0].Key, "7")
	require.Equal(t, "a TTL is rounded up, even by a ns", protocol.CeilMillis(time.Minute+1), 60_001)
	acquire := "evalsha " + operations[protocol.OpAcquire].script[defaultVariant]().hash
	for _, line := range []string{"get k", "evalsha 0 1 k v", acquire + " x k v", acquire + " 9223372036854775807 k v"} {
		_, _, ok := ValuesInCommand(strings.Fields(line))
		require.Equal(t, line+" is recognised", ok, false)
	}
}

func requireRoundTrip(t *testing.T, rules protocol.Rules, requests []protocol.Request, bySource bool, values string) {
	op := requests[0].Op
	command := encode(rules, requests, bySource)
	c, ok := ParseCommand(command)
	require.Equal(t, op.String(), fmt.Sprint(ok, c.Op, c.Requests), fmt.Sprint(true, op, requests))
	if slices.Contains([]protocol.Op{protocol.OpAcquire, protocol.OpAcquireAll, protocol.OpExtend, protocol.OpResume, protocol.OpHandoff, protocol.OpPoll, protocol.OpCheckWrite}, op) {
		require.Equal(t, op.String()+": rules", c.Rules, rules)
	}
	var words []string
	for _, word := range command {
		_, _, _ = ValuesInCommand(words) // A truncated command must not cause a panic.
		words = append(words, fmt.Sprint(word))
	}
	got, found, ok := ValuesInCommand(words)
	require.Equal(t, "recognised", fmt.Sprint(got, ok, strings.Join(found, " ")), fmt.Sprint(op, values != "", values))
}

// Each row lists the operations that must accept a script result. All other operations must report an unexpected reply.
// Every operation accepts an abstention such as "replica" or "quarantine".
func TestReplies(t *testing.T) {
	t.Parallel()
	list := func(parts ...any) any { return parts }
	const no, one, two, three = int64(0), int64(1), int64(2), int64(3)
	grants := []protocol.Op{protocol.OpAcquire, protocol.OpAcquireAll, protocol.OpResume}
	yesOrNo := slices.Concat(grants, []protocol.Op{protocol.OpRelease, protocol.OpFence, protocol.OpForce, protocol.OpEcho, protocol.OpRelay, protocol.OpHandoff, protocol.OpExpire, protocol.OpCatchUp, protocol.OpVouch, protocol.OpSetMaxTTL, protocol.OpCheckWrite})
	every := slices.Concat(yesOrNo, []protocol.Op{protocol.OpWatch, protocol.OpExtend, protocol.OpInspect, protocol.OpMark, protocol.OpSurvey, protocol.OpCheckHolder, protocol.OpSlots, protocol.OpScan, protocol.OpPoll})
	for _, c := range []struct {
		result     any
		acceptedBy []protocol.Op
	}{
		{no, yesOrNo}, {one, slices.Concat(yesOrNo, []protocol.Op{protocol.OpExtend})}, {two, slices.Concat(grants, []protocol.Op{protocol.OpExtend, protocol.OpSetMaxTTL})},
		{list(two, one, three), []protocol.Op{protocol.OpWatch}}, {list("id", "blank", "8"), []protocol.Op{protocol.OpSurvey}}, {list("7", "key"), []protocol.Op{protocol.OpScan}},
		{list(one, "7", "8", two, three), []protocol.Op{protocol.OpMark}}, {list(one, "7", "8"), []protocol.Op{protocol.OpMark, protocol.OpInspect}},
		{list(one, "x"), []protocol.Op{protocol.OpAcquire, protocol.OpResume, protocol.OpExtend, protocol.OpInspect}}, {list(one, "x", "reader"), []protocol.Op{protocol.OpInspect}},
		{list(one, "x", one), []protocol.Op{protocol.OpAcquireAll, protocol.OpExtend}}, {list(one, "x", two), []protocol.Op{protocol.OpAcquireAll}}, {list(one, "x", three), nil},
		{"OK", []protocol.Op{protocol.OpCheckHolder}}, {list(one, list(), one), []protocol.Op{protocol.OpSlots}}, {list(one, list(no, two), one), []protocol.Op{protocol.OpSlots}},
		{list(one, list(three), one), nil}, {list(one, list(-one), one), nil}, {list(one, list("1"), one), nil},
		{list("8", "7", one, "", list(two), list("1|w", "6"), list("k", "v")), []protocol.Op{protocol.OpPoll}},
		{list("8", "7", one, "", list(three), list(), list()), nil}, {list("8", "7", one, "", list(), list("1|w"), list()), nil},
		{list("8", "7", one, "", list(), list("1|w", "x"), list()), nil}, {list("8", "7", one, "", list(), list(), list("k")), nil},
		{list("8", one, "x"), []protocol.Op{protocol.OpPoll}}, {list("8", one, "x", "1|w", "1.8e+15"), []protocol.Op{protocol.OpPoll}},
		{list("8", one, "x", "1|w"), nil}, {list("8", one, "x", "1|w", "x"), nil},
		{list("replica"), every}, {list("new"), every}, {list("double"), every}, {list("behind"), every},
		{list("quarantine", "9"), every}, {list("config", "9", "3"), every},
		{list("quarantine"), nil}, {list("config", "9"), nil}, {list("other"), nil}, {list(), nil},
	} {
		for _, op := range every {
			reply := ParseReply(&protocol.Request{Op: op, Slots: 3, All: make([]protocol.Entry, 2)}, Result{Value: c.result}, &protocol.Rules{})
			accepted := reply.Err == nil || !strings.Contains(reply.Err.Error(), "unexpected reply")
			if accepted != slices.Contains(c.acceptedBy, op) || !reply.Sent {
				t.Errorf("%s: %v is parsed as %+v", op, c.result, reply)
			}
		}
	}
}

// If a copy of a request was changed, EnsurePrepared replaces what Prepare has computed for the original.
func TestPrepared(t *testing.T) {
	t.Parallel()
	command := func(req protocol.Request) string {
		return fmt.Sprint(encode(protocol.Rules{Fencing: true}, []protocol.Request{req}, false))
	}
	for name, change := range map[string]func(*protocol.Request){
		"nothing": func(*protocol.Request) {},
		"key":     func(r *protocol.Request) { r.Key = "k2" },
		"value":   func(r *protocol.Request) { r.Value = "v2" },
		"token":   func(r *protocol.Request) { r.Token = 8 },
		"TTL":     func(r *protocol.Request) { r.TTL = time.Hour },
		"slots":   func(r *protocol.Request) { r.Op, r.Slots = protocol.OpSlots, 2 },
	} {
		plain := protocol.Request{Op: protocol.OpAcquire, Key: "k", Value: "v", TTL: time.Second, Token: 7}
		prepared := plain
		prepared.Prepare()
		change(&plain)
		change(&prepared)
		protocol.EnsurePrepared(&prepared)
		require.Equal(t, name, command(prepared), command(plain))
	}
}

// encode returns the command for copies of the requests.
func encode(rules protocol.Rules, requests []protocol.Request, withSource bool) []any {
	var copies []*protocol.Request
	for _, req := range requests {
		copies = append(copies, &req)
	}
	var encoder Encoder
	encoder.Configure(rules, rules.MaxTTL, NoEviction)
	return encoder.Encode(copies, withSource, NoReceipt)
}
