package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Each call gets a granted result. All cases but the first two need the bookkeeping in handleResultLocked, so the fast
// path must decline them.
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
		"node has abstained": {request: "acquire k mine", change: func(w *worker, _ *call) { w.node.status.RecordCheck(nodeerror.ErrQuarantine, time.Now()) }},
		"node never worked":  {request: "acquire k mine", neverWorked: true},
		"release is pending": {request: "release k mine", change: func(w *worker, c *call) { w.node.ledger.Failed(c.asAttempt(), time.Now()) }},
		"acquire is unconfirmed": {request: "release k mine", change: func(w *worker, _ *call) {
			acquire := &call{req: &protocol.Request{Op: protocol.OpAcquire, Value: "mine"}}
			w.node.ledger.Track(&acquire.record, acquire.req, acquire)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runSimulated(t, func(f *nodeFixture) {
				if !c.neverWorked {
					f.facts.AssumeWorked()
				}
				w := &worker{node: f.Node}
				granted := &call{req: new(f.parseRequest(splitWords(c.request))), handler: replyFunc(func(protocol.Reply) {}), queuedAt: time.Now()}
				f.withLock(func() {
					if c.change != nil {
						c.change(w, granted)
					}
					require.Equal(f.t, "taken", w.finishIfPlainGrantLocked(granted, wire.Result{Value: resultGranted}), c.wantTaken)
				})
			})
		})
	}
}

// Calls are recycled. The result of a call's earlier request must not be delivered as the reply to its current request.
func TestStaleResultDoesNotReachReusedCall(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		reused := &call{req: new(f.parseRequest(splitWords("acquire taken mine"))), handler: replyFunc(func(protocol.Reply) {})}
		earlier := sentCall{Call: reused, Req: new(f.parseRequest(splitWords("acquire free mine"))), Result: wire.Result{Value: resultGranted}}
		w := &worker{node: f.Node, batch: []*call{reused}, sent: []sentCall{earlier}}
		f.withLock(func() {
			w.finishBatchLocked(nil)
			require.Equal(f.t, "the call is unanswered", reused.handler != nil, true)
		})
	})
}
