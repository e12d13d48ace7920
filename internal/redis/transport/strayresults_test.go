package transport

import (
	"testing"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Neither an error nor the text of INFO has a receipt, so beside a stray reply they may be those of other commands (R21).
func TestAStrayReplyVoidsTheOtherResultsOfItsPipeline(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		stray := wire.Result{Err: nodeerror.ErrStrayReply}
		calls := []sentCall{{Result: wire.Result{Value: "maxmemory:0"}}, {Result: stray}, {Result: wire.Result{Err: errNoScript}}}
		w := &worker{node: f.Node, window: f.window}
		w.discardResults(calls)
		for _, sent := range calls {
			require.Equal(f.t, "result", sent.Result, stray)
		}
	})
}
