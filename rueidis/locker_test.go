package redlockrueidis

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Acquiring, waiting and renewing work while one of three nodes is down. New rejects duplicate nodes and a ClientOption
// with two masters. This test is not copied to the valkey module, which has the same New.
func TestLocker(t *testing.T) {
	fleet, ctx := redlocktest.New(t, 3), t.Context()
	a := clientOption(nil, fleet.Node(0).Addr())
	b := clientOption(nil, fleet.Node(1).Addr())
	c := clientOption(nil, fleet.Node(2).Addr())
	locker, err := New([]rueidis.ClientOption{a, b, c}, redlock.WithTTL(3*time.Second), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	defer locker.Close()
	require.NoError(t, locker.Bootstrap(ctx))
	fleet.Node(0).Kill()
	lock, err := locker.Lock(ctx, "x")
	require.NoError(t, err)
	_, err = locker.TryLock(ctx, "x")
	require.ErrorIs(t, err, redlock.ErrHeld)
	waiterResult := make(chan error, 1)
	go func() { waiterResult <- locker.Do(ctx, "x", func(context.Context, *redlock.Lock) error { return nil }) }()
	// Wait for a renewal, which advances Until.
	for until := lock.Until(); !lock.Until().After(until); time.Sleep(10 * time.Millisecond) {
		require.NoError(t, lock.Err())
	}
	require.NoError(t, errors.Join(lock.Unlock(ctx), <-waiterResult))

	_, err = New([]rueidis.ClientOption{b, b, c})
	require.ErrorIs(t, err, redlock.ErrDuplicateNode)
	twoMasters := clientOption(nil, fleet.Node(1).Addr(), fleet.Node(2).Addr())
	_, err = New([]rueidis.ClientOption{twoMasters})
	_, newClientsErr := redlock.NewClients([]node.Client{Client(twoMasters)})
	for _, err := range []error{err, newClientsErr} {
		if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "a separate ClientOption with one InitAddress for each master") {
			t.Errorf("two masters in one option: %v", err)
		}
	}
}
