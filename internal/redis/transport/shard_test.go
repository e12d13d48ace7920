package transport

import (
	"sync/atomic"
	"testing"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/test/require"
)

// A shard's first periodic check can precede its first request. The race detector reports a field that the check reads
// if it is assigned after the timer has started. The test needs real time, because synctest would order the accesses.
func TestShardIsInitializedBeforeItsFirstCheck(t *testing.T) {
	t.Parallel()
	var checkHasBegun atomic.Bool
	recordCheck := func() bool {
		checkHasBegun.Store(true)
		return false
	}
	r := &Router{Node: New(stubClient{}, nodeapi.Options{Timeout: realNodeTimeout, IsOwnerReady: recordCheck})}
	defer r.Close()

	r.shardsMu.Lock()
	s := r.newShardLocked(stubClient{}, "shard")
	r.shardsMu.Unlock()
	defer s.node.Close()
	require.Eventually(t, hangTimeout, "the shard begins a check", checkHasBegun.Load)
}
