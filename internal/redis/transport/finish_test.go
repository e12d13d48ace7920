package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Each case but the first two gives handleResultLocked something to do, so the fast path must leave the call to it.
func TestFastPathTakesOnlyPlainGrants(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		request     string
		change      func(*worker, *call)
		neverWorked bool
		wantTaken   bool
	}{
		"acquire":            {request: "acquire k mine", wantTaken: true},
		"release":            {request: "release k mine", wantTaken: true},
		"above MaxTTL":       {request: "acquire k mine ttl=1h"},
		"answered already":   {request: "release k mine", change: func(_ *worker, c *call) { c.handler = nil }},
		"repeated":           {request: "acquire k mine", change: func(_ *worker, c *call) { c.repeated = true }},
		"server changed":     {request: "acquire k mine", change: func(w *worker, c *call) { w.serverIdentifiedAt = c.queuedAt.Add(time.Second) }},
		"node has abstained": {request: "acquire k mine", change: func(w *worker, _ *call) { w.node.status.RecordCheck(nodeerror.ErrQuarantine) }},
		"node never worked":  {request: "acquire k mine", neverWorked: true},
		"release is pending": {request: "release k mine", change: func(w *worker, c *call) { w.node.ledger.Failed(c.asAttempt(), time.Now()) }},
		"acquire is unconfirmed": {request: "release k mine", change: func(w *worker, _ *call) {
			acquire := &call{req: &protocol.Request{Op: protocol.OpAcquire, Value: "mine"}}
			w.node.ledger.Track(&acquire.record, acquire.req, acquire)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(s *subject) {
				if !c.neverWorked {
					s.facts.AssumeWorked()
				}
				w := &worker{node: s.Node}
				granted := &call{req: new(s.request(split(c.request))), handler: replyFunc(func(protocol.Reply) {}), queuedAt: time.Now()}
				s.locked(func() {
					if c.change != nil {
						c.change(w, granted)
					}
					require.Equal(s.t, "taken", w.finishIfPlainGrantLocked(granted, wire.Result{Value: int64(1)}), c.wantTaken)
				})
			})
		})
	}
}

func TestResultDoesNotReachACallThatHasAnotherRequestByNow(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		reused := &call{req: new(s.request(split("acquire taken mine"))), handler: replyFunc(func(protocol.Reply) {})}
		earlier := sentCall{Call: reused, Req: new(s.request(split("acquire free mine"))), Result: wire.Result{Value: int64(1)}}
		w := &worker{node: s.Node, batch: []*call{reused}, sent: []sentCall{earlier}}
		s.locked(func() {
			w.finishBatchLocked(nil)
			require.Equal(s.t, "the call is unanswered", reused.handler != nil, true)
		})
	})
}
