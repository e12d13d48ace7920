package pipeline

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

func extendMany(repair bool, keys ...string) *protocol.Request {
	many := protocol.ExtendMany{Repair: repair}
	for _, key := range keys {
		many.Extends = append(many.Extends, new(protocol.Extend{Key: key, Value: "v", TTL: time.Second}.Request()))
	}
	return new(many.Request())
}

// A repair is an extension that also restores a missing key. The result per lock is 1 if found and 2 if restored. The
// second run of a repair finds the value that the first has set, which must not count as a vote (R12).
func TestRepeatedExtendMany(t *testing.T) {
	lost := wire.Result{Err: io.EOF}
	restored := wire.Result{Value: []any{int64(1), int64(2)}}
	found := wire.Result{Value: []any{int64(1), int64(1)}}
	for name, c := range map[string]struct {
		repair      bool
		first, want wire.Result
	}{
		"a renewal whose reply was lost": {repair: false, first: lost, want: found},
		"a repair whose reply was lost":  {repair: true, first: lost, want: wire.Result{Err: errInconclusive}},
		"a repair that was answered":     {repair: true, first: restored, want: restored},
	} {
		result := c.first
		second := Entry[int]{Req: extendMany(c.repair, "a", "b"), Result: found}
		Resend[int]{Entries: []Entry[int]{second}, firstResults: []*wire.Result{&result}}.MergeResults()
		if fmt.Sprint(result) != fmt.Sprint(c.want) {
			t.Errorf("%s: got %v, want %v", name, result, c.want)
		}
	}
}

// A repair that is sent again would otherwise undo the release of its lock.
func TestReleasesFollowAResentExtendMany(t *testing.T) {
	entries := entriesOf(extendMany(true, "a", "b"), releaseOf("other"), releaseOf("b"))
	entries[1].Result.Value = int64(1)
	entries[2].Result.Value = int64(0)
	resend := AfterBrokenConnection(entries)
	assertEqual(t, "resent entries", fmt.Sprint(resend.Entries), fmt.Sprint(entriesOf(entries[0].Req, entries[2].Req)))
}

// Running an answered request again could harm the next holder, so it is resent only if it may depend on the failed
// request.
func TestWhichAnsweredRequestsAreResentWithAFailedOne(t *testing.T) {
	t.Parallel()
	requests := map[string]protocol.Request{
		"acquire a mine":            protocol.Acquire{Key: "a", Value: "mine"}.Request(),
		"release a mine":            protocol.Release{Key: "a", Value: "mine"}.Request(),
		"release b mine":            protocol.Release{Key: "b", Value: "mine"}.Request(),
		"force a":                   protocol.Force{Key: "a"}.Request(),
		"watch":                     protocol.Watch{}.Request(),
		"readpolicy":                {Op: protocol.OpReadEvictionPolicy},
		"slots {s}:permit mine":     {Op: protocol.OpSlots, Key: "{s}:permit"},
		"acquire {s}:permit:1 mine": protocol.Acquire{Key: "{s}:permit:1", Value: "mine"}.Request(),
		"release {s}:permit:1 mine": protocol.Release{Key: "{s}:permit:1", Value: "mine"}.Request(),
		"acquireall a,b us":         {Op: protocol.OpAcquireAll, All: []protocol.Entry{{Key: "a"}, {Key: "b"}}},
	}
	for _, c := range []struct {
		failed, answered string
		wantResent       bool
	}{
		{"acquire a mine", "release a mine", true},
		{"acquire a mine", "release b mine", false},
		{"acquire a mine", "watch", false},
		{"acquire a mine", "force a", false},
		{"watch", "release b mine", true},
		{"readpolicy", "release b mine", false},
		{"slots {s}:permit mine", "release {s}:permit:1 mine", true},
		{"acquire {s}:permit:1 mine", "slots {s}:permit mine", true},
		{"acquireall a,b us", "watch", true},
		{"release b mine", "acquireall a,b us", true},
	} {
		entries := []Entry[int]{
			{Req: new(requests[c.failed]), Result: wire.Result{Err: errNoScript}},
			{Req: new(requests[c.answered]), Result: wire.Result{Value: int64(1)}},
		}
		resend := AfterEncodingFailure(entries)
		wantCount := 1
		if c.wantResent {
			wantCount = 2
		}
		assertEqual(t, c.failed+", "+c.answered, len(resend.Entries), wantCount)
	}
}

func TestResendConfinesASharedFailureToItsKey(t *testing.T) {
	for err, wantIfNotFound := range map[error]wire.Result{
		errNoPermission: notFound,               // The server rejected the shared command before it ran the script.
		errWrongType:    {Err: errInconclusive}, // The script may have deleted the key before it failed.
	} {
		p := newPipeline()
		failure := wire.Result{Err: err}
		entries := entriesOf(releaseOf("missing"), releaseOf("bad"), releaseOf("good"))
		encodeAndReply(t, p, entries, p.FirstEncoding(), failure)
		assertEqual(t, "shared failure counts as a result", wire.HasResult(entries[0].Result), false)

		resend := AfterEncodingFailure(entries)
		next := NextEncoding(p.FirstEncoding(), entries)
		encodeAndReply(t, p, resend.Entries, next, listOf(notFound), failure, listOf(deleted))
		resend.MergeResults()
		assertEqual(t, "missing key", entries[0].Result, wantIfNotFound)
		assertEqual(t, "bad key", entries[1].Result, failure)
		assertEqual(t, "good key", entries[2].Result, deleted)
	}
}

func TestForcedUnlockAndSetMaxTTLAreNeverResent(t *testing.T) {
	for _, op := range []protocol.Op{protocol.OpForce, protocol.OpSetMaxTTL} {
		for first, want := range map[wire.Result]wire.Result{
			replyLost: {Err: errNotRepeatable},
			noScript:  noScript,
			deleted:   deleted,
		} {
			t.Run(fmt.Sprint(op, first), func(t *testing.T) {
				entries := []Entry[int]{{Req: &protocol.Request{Op: op}, Result: first}}
				assertEqual(t, "resent on the same connection", len(AfterEncodingFailure(entries).Entries), 0)
				assertEqual(t, "resent on a new connection", len(AfterBrokenConnection(entries).Entries), 0)
				assertEqual(t, "result", entries[0].Result, want)
			})
		}
	}
}

func TestHandoffIsResentAsARelease(t *testing.T) {
	handoff := Entry[int]{Call: new(int), Req: new(protocol.Handoff{Key: "k", Value: "v"}.Request()), Result: replyLost}
	resent := AfterBrokenConnection([]Entry[int]{handoff}).Entries[0]
	assertEqual(t, "operation", resent.Req.Op, protocol.OpRelease)
	assertEqual(t, "call", resent.Call, handoff.Call)
	assertEqual(t, "operation of the original request", handoff.Req.Op, protocol.OpHandoff)
}

func TestMergedResultOfAResentRelease(t *testing.T) {
	for name, test := range map[string]struct{ first, second, want wire.Result }{
		"second attempt deleted the key":    {first: replyLost, second: deleted, want: deleted},
		"first attempt deleted the key":     {first: deleted, second: notFound, want: deleted},
		"first attempt may have deleted it": {first: replyLost, second: notFound, want: wire.Result{Err: errInconclusive}},
		"first attempt did not run":         {first: noScript, second: notFound, want: notFound},
		"resent acquire may have set it":    {first: deleted, second: replyLost, want: replyLost},
	} {
		// The failed acquire causes the release to be resent, whatever its first result.
		entries := []Entry[int]{
			{Req: new(protocol.Acquire{Key: "k", Value: "v"}.Request()), Result: noScript},
			{Req: releaseOf("k"), Result: test.first},
		}
		resend := AfterBrokenConnection(entries)
		resend.Entries[1].Result = test.second
		resend.MergeResults()
		assertEqual(t, name, entries[1].Result, test.want)
	}
}
