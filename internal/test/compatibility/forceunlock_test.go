package compatibility_test

import (
	"context"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// ForceUnlock deletes only values that it recognizes, so it must recognize those of every format.
func testForceUnlockOfStoredLocks(t *testing.T, f fixture) {
	settings := Settings{URLs: f.urls, MaxTTL: storedMaxTTL}
	mustCall[Nothing](f.old.start(t, settings), "Bootstrap", Nothing{})
	if f.format >= format2 {
		settings.MaxTTL = 0 // The option would forbid long locks.
	}
	old := f.old.start(t, settings)
	grants := mustAcquireStoredLocks(old, f.format)
	operator := mustOpenThisTree(t, f.urls)
	assertListed(t, operator, grants)
	old.kill() // A renewal could restore a lock.

	states, err := operator.List(t.Context(), "")
	require.NoError(t, err)
	for _, state := range states {
		require.NoError(t, retryOnNoQuorum(func(ctx context.Context) error {
			return operator.For(state.Name).ForceUnlock(ctx, state.Name)
		}))
	}
	assertListed(t, operator, nil)
}
