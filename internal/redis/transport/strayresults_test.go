package transport

import (
	"testing"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R21: a stray reply is one that belongs to another command. Errors and INFO text carry no receipt that identifies
// their command, so they cannot be trusted in a pipeline with a stray reply.
func TestStrayReplyInvalidatesWholePipeline(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		stray := wire.Result{Err: nodeerror.ErrStrayReply}
		calls := []sentCall{{Result: wire.Result{Value: "maxmemory:0"}}, {Result: stray}, {Result: wire.Result{Err: errNoScript}}}
		w := &worker{node: f.Node, window: f.window}
		w.discardResults(calls)
		for _, sent := range calls {
			require.Equal(f.t, "result", sent.Result, stray)
		}
	})
}
