package main

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// On an uninitialized server with unrelated data, a Lease above the default MaxTTL fails with a quarantine error rather
// than a configuration error. It succeeds after "redlock init --force".
func TestInitForceUnblocksFirstLongLease(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 1)
	require.NoError(t, fleet.Clients()[0].Set(t.Context(), "cache:1", "a", 0).Err())
	tryLease := func() error {
		l, err := redlock.Open(fleet.URLs(), redlock.WithNodeTimeout(3*time.Second))
		require.NoError(t, err)
		defer l.Close()
		_, err = l.TryLock(t.Context(), "job", redlock.Lease(30*time.Second))
		return err
	}
	if err := tryLease(); !errors.Is(err, node.ErrQuarantine) || errors.Is(err, redlock.ErrConfig) {
		t.Fatalf("the first Lease: %v", err)
	}
	if status, _, stderr := runInProcess("init", "--force", "--node-timeout", "3s", "--nodes", fleet.URLs()[0]); status != 0 {
		t.Fatalf("init --force: %s", stderr)
	}
	require.NoError(t, tryLease())
}
