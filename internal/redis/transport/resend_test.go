package transport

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
		result := c.first
		second := sentCall{req: extendMany(c.repair, "a", "b"), result: found}
		resend{calls: []sentCall{second}, firstResults: []*wire.Result{&result}}.mergeResults()
		if fmt.Sprint(result) != fmt.Sprint(c.want) {
			t.Errorf("%s: got %v, want %v", name, result, c.want)
		}
	}
}

// A repair that is sent again would otherwise undo the release of its lock.
func TestReleasesFollowAResentExtendMany(t *testing.T) {
	release := func(key string) *protocol.Request { return new(protocol.Release{Key: key, Value: "v"}.Request()) }
	calls := sentCallsOf(extendMany(true, "a", "b"), release("other"), release("b"))
	calls[1].result.Value = int64(1)
	calls[2].result.Value = int64(0)
	again := selectForResend(calls, func(result wire.Result) bool { return !wire.HasResult(result) })
	want(t, "what is sent again", fmt.Sprint(again.calls), fmt.Sprint(sentCallsOf(calls[0].req, calls[2].req)))
}
