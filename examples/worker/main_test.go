package main

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestWorkerLocksAgainAfterALossAndReleasesAtItsEnd(t *testing.T) {
	fleet := redlocktest.New(t, 1)
	operator := fleet.Locker(t, redlock.WithKeyPrefix("lock:"))
	probes, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer probes.Close()
	ctx, terminate := context.WithCancel(t.Context())
	defer terminate()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, fleet.URLs(), probes) }()

	server := fleet.Clients()[0]
	awaitHolder := func() {
		t.Helper()
		for server.Exists(ctx, "lock:worker").Val() == 0 {
			select {
			case err := <-ended:
				t.Fatalf("the worker has ended by itself: %v", err)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	awaitHolder()
	must(t, server.Del(ctx, "lock:worker").Err())
	awaitHolder()

	response, err := http.Get("http://" + probes.Addr().String() + "/readyz")
	must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("the probe gets %s", response.Status)
	}

	terminate()
	must(t, <-ended)
	_, err = operator.TryLock(t.Context(), "worker")
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
