package transport

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// A server reads from a command what the client has asked, and with which rules. Recognise
// knows the commands that are about values, and no others.
func TestParseCommand(t *testing.T) {
	t.Parallel()
	const family = "{s}:permit"
	for _, c := range []struct {
		req    Request
		values string
	}{
		{Request{Op: Acquire, Key: "k", Value: "v", TTL: time.Second, Token: 7, Standing: Newcomer}, "v v2"},
		{Request{Op: AcquireAll, All: []Entry{{"a", "v"}, {"b", "w"}}, TTL: time.Second, Token: 7, Standing: Trying}, "v w"},
		{Request{Op: Extend, Key: "k", Value: "v", TTL: time.Second, Token: 7, Repair: true}, "v v2"},
		{Request{Op: Release, Key: "k", Value: "v", Other: "o"}, "v v2"},
		{Request{Op: Resume, Key: "k", Value: "v", TTL: time.Second, Token: 7, Other: "o"}, "v"},
		{Request{Op: Fence, Key: "k", Value: "v", Token: 7}, "v"},
		{Request{Op: Enter, Key: "k", Value: "v", TTL: time.Second, Token: 7, Live: time.Minute}, "v"},
		{Request{Op: Leave, Key: "k", Value: "v", TTL: time.Second, Held: true}, "v"},
		{Request{Op: Pass, Key: "k", Value: "v", Next: Waiter("w", time.Second), Token: 7}, "v"},
		{Request{Op: Pass, Key: SlotKey(family, 1), Value: "v", Token: 7, Suffix: "s", Slots: 3}, "v"},
		{Request{Op: Poll, Key: "k", Value: "v"}, "v"},
		{Request{Op: Poll, Key: family, Slots: 3, Value: "v", Wake: true, QueueEntries: []QueueEntry{{"1|w", 7, time.Second}, {"2|x", 8, 0}}}, "v"},
		{Request{Op: Slots, Key: family, Slots: 3, Value: "v", TTL: time.Second, Token: 7, Live: time.Minute}, "v"},
		{Request{Op: LeaveSlots, Key: family, Slots: 3, Value: "v", TTL: time.Second}, "v"},
		{Request{Op: Expire, Key: "k", Value: "v", Next: "w", Live: time.Minute}, "v"},
		{Request{Op: Scan, Other: "*", Value: "7"}, ""},
		{Request{Op: Inspect, Key: "k"}, ""},
		{Request{Op: Force, Key: "k"}, ""},
		{Request{Op: Echo, Other: "redlock:x", Next: "text"}, ""},
		{Request{Op: Mark}, ""},
		{Request{Op: Settle, Token: 7, Other: "9", Value: "8", Live: time.Second, Quarantine: time.Minute}, ""},
		{Request{Op: Survey, Other: "*", Value: "id 7"}, ""},
		{Request{Op: Vouch, Other: "id", Token: 7, Value: "9"}, ""},
		{Request{Op: SetMaxTTL, TTL: time.Second}, ""},
		{Request{Op: watch, Other: "1"}, ""},
	} {
		requests := []Request{c.req}
		if c.req.Op.batched() {
			c.req.Key, c.req.Value = "k2", "v2"
			requests = append(requests, c.req)
		}
		for _, rules := range []Rules{{N: 5}, {Fencing: true, N: 5}, {Guard: true, Fencing: true, MaxTTL: time.Hour, N: 5}} {
			roundTrip(t, rules, requests, true, c.values)
			roundTrip(t, rules, requests, false, c.values)
		}
	}
	c, _ := ParseCommand([]any{"evalsha", operations[Inspect].hash, 1, 7})
	want(t, "a key that is a number", c.Requests[0].Key, "7")
	want(t, "a TTL is rounded up, even by a ns", millis(time.Minute+1), 60_001)
	acquire := "evalsha " + operations[Acquire].hash
	for _, line := range []string{"get k", "evalsha 0 1 k v", acquire + " x k v", acquire + " 9223372036854775807 k v"} {
		_, _, ok := Recognise(split(line))
		want(t, line+" is recognised", ok, false)
	}
}

func roundTrip(t *testing.T, rules Rules, requests []Request, bySource bool, values string) {
	var run []*call
	for _, req := range requests {
		run = append(run, &call{req: req})
	}
	op, command := requests[0].Op, rules.command(run, bySource)
	c, ok := ParseCommand(command)
	want(t, op.String(), fmt.Sprint(ok, c.Op, c.Requests), fmt.Sprint(true, op, requests))
	if slices.Contains(operations[op].args, argGuard) {
		want(t, op.String()+": rules", c.Rules, rules)
	}
	var words []string
	for _, word := range command {
		_, _, _ = Recognise(words) // a part of it must not panic
		words = append(words, fmt.Sprint(word))
	}
	got, found, ok := Recognise(words)
	want(t, "recognised", fmt.Sprint(got, ok, strings.Join(found, " ")), fmt.Sprint(op, values != "", values))
}

// Each operation reads the answers of its own script, and those of a node that does not
// vote. All others are errors.
func TestReplies(t *testing.T) {
	t.Parallel()
	list := func(parts ...any) any { return parts }
	const no, one, two, three = int64(0), int64(1), int64(2), int64(3)
	grants := []Op{Acquire, AcquireAll, Resume}
	done := slices.Concat(grants, []Op{Release, Fence, Force, Leave, LeaveSlots, Echo, Pass, Expire, Settle, Vouch, SetMaxTTL})
	every := slices.Concat(done, []Op{watch, Extend, Inspect, Mark, Survey, Enter, Slots, Scan, Poll})
	for _, c := range []struct {
		said any
		to   []Op
	}{
		{no, done}, {one, slices.Concat(done, []Op{Extend})}, {two, slices.Concat(grants, []Op{Extend, SetMaxTTL})},
		{list(two, one, three), []Op{watch}}, {list("id", "blank", "8"), []Op{Survey}}, {list("7", "key"), []Op{Scan}},
		{list(one, "7", "8", two, three), []Op{Mark}}, {list(one, "7", "8"), []Op{Mark, Inspect}},
		{list(one, "x"), []Op{Acquire, Resume, Extend, Inspect}}, {list(one, "x", "reader"), []Op{Inspect}},
		{list(one, "x", one), []Op{AcquireAll, Extend}}, {list(one, "x", two), []Op{AcquireAll}}, {list(one, "x", three), nil},
		{list(one, "x", "8", one), []Op{Enter}}, {list(one, list(), "8", one), []Op{Slots}}, {list(one, list(no, two), "8", one), []Op{Slots}},
		{list(one, list(three), "8", one), nil}, {list(one, list(-one), "8", one), nil}, {list(one, list("1"), "8", one), nil},
		{list("8", "7", one, "", list(two), list("1|w", "6"), list("k", "v")), []Op{Poll}},
		{list("8", "7", one, "", list(three), list(), list()), nil}, {list("8", "7", one, "", list(), list("1|w"), list()), nil},
		{list("8", "7", one, "", list(), list("1|w", "x"), list()), nil}, {list("8", "7", one, "", list(), list(), list("k")), nil},
		{list("replica"), every}, {list("new"), every}, {list("double"), every}, {list("behind"), every},
		{list("long", "9"), every}, {list("quarantine", "9"), every}, {list("config", "9", "3"), every},
		{list("quarantine"), nil}, {list("config", "9"), nil}, {list("other"), nil}, {list(), nil}, {"OK", nil},
	} {
		for _, op := range every {
			reply := ParseReply(Request{Op: op, Slots: 3, All: make([]Entry, 2)}, Result{Value: c.said}, Rules{})
			read := reply.Err == nil || !strings.Contains(reply.Err.Error(), "unexpected reply")
			if read != slices.Contains(c.to, op) || !reply.Sent {
				t.Errorf("%s: %v is read as %+v", op, c.said, reply)
			}
		}
	}
}

// If a copy of a request was changed, it does not send what Prepare has computed for the original.
func TestPrepared(t *testing.T) {
	t.Parallel()
	command := func(req Request) string {
		return fmt.Sprint((&Rules{Fencing: true}).command([]*call{{req: req}}, false))
	}
	for name, change := range map[string]func(*Request){
		"nothing": func(*Request) {},
		"key":     func(r *Request) { r.Key = "k2" },
		"value":   func(r *Request) { r.Value = "v2" },
		"token":   func(r *Request) { r.Token = 8 },
		"TTL":     func(r *Request) { r.TTL = time.Hour },
		"slots":   func(r *Request) { r.Op, r.Slots = Slots, 2 },
	} {
		plain := Request{Op: Acquire, Key: "k", Value: "v", TTL: time.Second, Token: 7}
		prepared := plain
		prepared.Prepare()
		change(&plain)
		change(&prepared)
		want(t, name, command(prepared), command(plain))
	}
}
