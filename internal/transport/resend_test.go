package transport

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/wire"
)

func extendMany(repair bool, keys ...string) *protocol.Request {
	many := protocol.ExtendMany{Repair: repair}
	for _, key := range keys {
		many.Extends = append(many.Extends, new(protocol.Extend{Key: key, Value: "v", TTL: time.Second}.Request()))
	}
	return new(many.Request())
}

// The second run of a repair finds the value that the first has set, which must not count as a vote (R12).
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
		results := []wire.Result{c.first}
		again := resend{positions: []int{0}, requests: []*protocol.Request{extendMany(c.repair, "a", "b")}, results: []wire.Result{found}}
		again.mergeInto(results)
		if fmt.Sprint(results[0]) != fmt.Sprint(c.want) {
			t.Errorf("%s: got %v, want %v", name, results[0], c.want)
		}
	}
}

// A repair that is sent again would otherwise undo the release of its lock.
func TestReleasesFollowAResentExtendMany(t *testing.T) {
	release := func(key string) *protocol.Request { return new(protocol.Release{Key: key, Value: "v"}.Request()) }
	requests := []*protocol.Request{extendMany(true, "a", "b"), release("other"), release("b")}
	results := []wire.Result{{}, {Value: int64(1)}, {Value: int64(0)}}
	again := selectForResend(requests, results, func(result wire.Result) bool { return !wire.HasResult(result) })
	if fmt.Sprint(again.positions) != "[0 2]" {
		t.Errorf("the requests %v are sent again, want [0 2]", again.positions)
	}
}
