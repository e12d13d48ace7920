package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// Recognise knows every request about a value by its command, sent by hash or by source.
// It recognises no others.
func TestRecognise(t *testing.T) {
	t.Parallel()
	for _, rules := range []Rules{{}, {Fencing: true}, {Guard: true, Fencing: true, MaxTTL: time.Second, N: 5}} {
		for op := Acquire; op <= watch; op++ {
			for _, bySource := range []bool{false, true} {
				req := Request{Op: op, Key: "k", Value: "v", TTL: time.Second, Token: 7, Other: "o", Slots: 3, All: []Entry{{"a", "v"}, {"b", "v2"}}}
				run, want := []*call{{req: req}}, []string{"v"}
				if op.batched() {
					req.Key, req.Value = "k2", "v2"
					run = append(run, &call{req: req})
				}
				if op.batched() || op == AcquireAll {
					want = append(want, "v2")
				}
				var words []string
				for _, w := range rules.command(run, bySource) {
					words = append(words, fmt.Sprint(w))
				}
				got, values, ok := Recognise(words)
				switch op {
				case Inspect, Force, Echo, Mark, Settle, Survey, Vouch, SetMaxTTL, watch:
					if ok {
						t.Errorf("%v: recognised as %v", words, got)
					}
				default:
					if !ok || got != op || !slices.Equal(values, want) {
						t.Errorf("%v: %v, %q, %v", words, got, values, ok)
					}
				}
				for cut := range words {
					_, _, _ = Recognise(words[:cut]) // must not panic
				}
			}
		}
	}
	for _, words := range [][]string{{"get", "k"}, {"evalsha", "0", "1", "k", "v"}, {"evalsha", operations[Acquire].hash, "x", "k", "v"}, {"evalsha", operations[Acquire].hash, "9223372036854775807", "k", "v"}} {
		if _, _, ok := Recognise(words); ok {
			t.Errorf("%v is recognised", words)
		}
	}
}

// A server reads from a command what the client has asked, and with which rules.
func TestParseCommand(t *testing.T) {
	t.Parallel()
	rules := Rules{Guard: true, Fencing: true, MaxTTL: 3 * time.Second, N: 5, Lag: 2 * time.Second}
	family, _ := SlotsOf("", "s")
	for op, want := range map[Op]Request{
		Acquire:    {Key: "k", Value: "v", TTL: time.Second, Token: 7},
		AcquireAll: {All: []Entry{{"a", "v"}, {"b", "w"}}, TTL: time.Second, Token: 7},
		Extend:     {Key: "k", Value: "v", TTL: time.Second, Token: 7, Repair: true},
		Release:    {Key: "k", Value: "v", Other: "o"},
		Resume:     {Key: "k", Value: "v", TTL: time.Second, Token: 7, Other: "o"},
		Fence:      {Key: "k", Value: "v", Token: 7},
		Inspect:    {Key: "k"},
		Force:      {Key: "k"},
		Enter:      {Key: "k", Value: "v", TTL: time.Second, Token: 7, Live: time.Minute},
		Leave:      {Key: "k", Value: "v", TTL: time.Second},
		Pass:       {Key: "k", Value: "v", Next: Waiter("w", time.Second), Token: 7},
		Slots:      {Key: family, Slots: 3, Value: "v", TTL: time.Second, Token: 7, Live: time.Minute},
		LeaveSlots: {Key: family, Slots: 3, Value: "v", TTL: time.Second},
		Echo:       {Other: "redlock:x", Next: "text"},
		Settle:     {Token: 7, Other: "9", Live: time.Second},
		Survey:     {Other: "*"},
		Vouch:      {Other: "id", Token: 7, Value: "9"},
	} {
		want.Op = op
		run := []*call{{req: want}}
		if op.batched() {
			run = append(run, run[0])
		}
		c, ok := ParseCommand(rules.command(run, op%2 == 0))
		if !ok || c.Op != op || len(c.Requests) != len(run) {
			t.Errorf("%s: %+v, %v", op, c, ok)
			continue
		}
		for _, got := range c.Requests {
			if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
				t.Errorf("%s: %+v, want %+v", op, got, want)
			}
		}
		if guarded := slices.Contains(operations[op].args, argGuard); guarded && (c.Rules.MaxTTL != rules.MaxTTL || c.Rules.N != 5 || !c.Rules.Guard || !c.Rules.Fencing) {
			t.Errorf("%s: rules %+v", op, c.Rules)
		}
	}
}

// Each operation reads the answers of its own script, and those of a node that does not
// vote. All others are errors.
func TestReplies(t *testing.T) {
	t.Parallel()
	list := func(parts ...any) any { return parts }
	const no, one, two, three = int64(0), int64(1), int64(2), int64(3)
	grants, done := []Op{Acquire, AcquireAll, Resume}, []Op{Release, Fence, Force, Leave, LeaveSlots, Echo, Pass, Settle, Vouch, SetMaxTTL}
	every := slices.Concat(grants, done, []Op{watch, Extend, Inspect, Mark, Survey, Enter, Slots})
	for _, c := range []struct {
		said any
		to   []Op
	}{
		{no, slices.Concat(grants, done)}, {one, slices.Concat(grants, done, []Op{Extend})}, {two, slices.Concat(grants, []Op{Extend, SetMaxTTL})},
		{list(two, one), []Op{watch}}, {list(one, "7", "8", two, three), []Op{Mark}}, {list("long", "9"), every},
		{list(one, "x"), []Op{Acquire, Resume, Extend, Inspect}}, {list(one, "x", "reader"), []Op{Inspect}},
		{list(one, "x", one), []Op{AcquireAll, Extend}}, {list(one, "x", two), []Op{AcquireAll}}, {list(one, "x", three), nil},
		{list(one, "7", "8"), []Op{Mark, Inspect}}, {list("id", "blank", "8"), []Op{Survey}},
		{list(one, "x", "8", one), []Op{Enter}}, {list(one, "101", "8", one), []Op{Enter, Slots}}, {list(one, "1011", "8", one), []Op{Enter}},
		{list("replica"), every}, {list("new"), every}, {list("double"), every}, {list("behind"), every},
		{list("quarantine", "9"), every}, {list("config", "9", "3"), every},
		{list("quarantine"), nil}, {list("config", "9"), nil}, {list("other"), nil}, {list(), nil}, {"OK", nil},
	} {
		for _, op := range every {
			req := Request{Op: op, Slots: 3, All: make([]Entry, 2)}
			reply := req.reply(Result{Value: c.said}, &Rules{})
			read := reply.Err == nil || !strings.Contains(reply.Err.Error(), "unexpected reply")
			if read != slices.Contains(c.to, op) || !reply.Sent {
				t.Errorf("%s: %v is read as %+v", op, c.said, reply)
			}
		}
	}
}
