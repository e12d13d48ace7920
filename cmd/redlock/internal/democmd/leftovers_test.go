package democmd

import (
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The demo finds the keys of its own run, and does not count those of another run.
func TestLeftovers(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	fleet := redlocktest.New(t, 3)
	lockers, err := groups.Open(fleet.URLs(), redlock.WithTTL(clitest.SlowTTL), redlock.WithNodeTimeout(clitest.SlowTimeout))
	require.NoError(t, err)
	defer lockers.Close()
	locker := lockers.Lockers()[0]
	require.NoError(t, locker.Bootstrap(ctx))
	// copies counts the keys that match a pattern, on all nodes together.
	copies := func(pattern string) (count int) {
		for _, nodes := range fleet.Keys(pattern) {
			count += len(nodes)
		}
		return count
	}
	// assertLeftovers checks the summary row for one run: the number of keys, followed by an explanation.
	assertLeftovers := func(runTag, pattern string) {
		t.Helper()
		report := awaitNoLeftovers(lockers, runTag, 0)
		clitest.AssertMatches(t, report.styledKeyCount.Text+" "+report.explanation, pattern)
	}

	reader, err := locker.RLock(ctx, sharedName, redlock.Meta("demo-reads"))
	require.NoError(t, err)
	permit, err := locker.Semaphore(semaphoreName, semaphorePermits).Acquire(ctx, redlock.Meta("demo-permit"))
	require.NoError(t, err)
	defer permit.Unlock(ctx)
	require.Eventually(t, clitest.HangTimeout, "all nodes have both locks", func() bool {
		return copies(sharedName) == 3 && copies(semaphoreName+":*") == 3
	})
	assertLeftovers("demo-reads", `^3 on 3 nodes, \S+ after last unlock`)
	assertLeftovers("demo-permit", `^3 on 3 nodes, \S+ after last unlock`)
	assertLeftovers("demo-x", `^0 on all 3 nodes`)

	require.NoError(t, reader.Unlock(ctx))
	require.Eventually(t, clitest.HangTimeout, "no node has readers", func() bool { return copies(sharedName) == 0 })
	require.NoError(t, fleet.Node(0).Client().Set(ctx, "accounts", "v:demo-x", 0).Err())
	require.NoError(t, fleet.Node(1).Client().Set(ctx, "accounts", "v:demo-x", 0).Err())
	require.NoError(t, fleet.Node(1).Client().Set(ctx, "invoices", "v:demo-other", 0).Err())
	assertLeftovers("demo-x", `^2 on 3 nodes, \S+ after last unlock`)

	// A node that does not answer must not count as an empty one.
	fleet.Node(1).Kill()
	assertLeftovers("demo-x", `^1 or more 1 of 3 nodes unchecked`)
	fleet.Node(0).Kill()
	assertLeftovers("demo-x", `^unknown 2 of 3 nodes unchecked`)
}
