package main

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestWorkerReacquiresLostLockAndReleasesOnShutdown(t *testing.T) {
	fleet := redlocktest.New(t, 1)
	operator := fleet.Locker(t, redlock.WithKeyPrefix("lock:"))
	probes, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer probes.Close()
	ctx, terminate := context.WithCancel(t.Context())
	defer terminate()
	exited := make(chan error, 1)
	go func() { exited <- run(ctx, fleet.URLs(), probes) }()

	server := fleet.Clients()[0]
	waitForHolder := func() {
		t.Helper()
		for server.Exists(ctx, "lock:worker").Val() == 0 {
			select {
			case err := <-exited:
				t.Fatalf("the worker exited unexpectedly: %v", err)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	waitForHolder()
	require.NoError(t, server.Del(ctx, "lock:worker").Err())
	waitForHolder()

	response, err := http.Get("http://" + probes.Addr().String() + "/readyz")
	require.NoError(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("/readyz returned %s, want 200", response.Status)
	}

	terminate()
	require.NoError(t, <-exited)
	_, err = operator.TryLock(t.Context(), "worker")
	require.NoError(t, err)
}
