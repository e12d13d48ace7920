package redlockrueidis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/test/conformance"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// clientOption returns a ClientOption for the addresses. If dial is nil, the default dialer is used.
func clientOption(dial conformance.Dial, addrs ...string) rueidis.ClientOption {
	// The adapter must override this tiny ring buffer, which would block pipelines from being written.
	o := rueidis.ClientOption{InitAddress: addrs, RingScaleEachConn: 1}
	if dial != nil {
		o.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dial(ctx, "tcp", addr)
		}
	}
	return o
}

func TestConformance(t *testing.T) {
	conformance.Library[rueidis.ClientOption]{Option: clientOption, Client: Client}.Test(t)
}

// newAppClient returns a client like one that an application would own, with retries and multiple connections. It never
// times out on an unresponsive server.
func newAppClient(t *testing.T, o rueidis.ClientOption) rueidis.Client {
	o.ForceSingleClient = true
	o.DisableCache = true
	o.ConnWriteTimeout = -1
	c, err := rueidis.NewClient(o)
	if err != nil {
		t.Error(err)
	}
	t.Cleanup(c.Close)
	return c
}

// The adapter used by FromClients passes the conformance suite, with and without AlwaysRESP2.
func TestConformanceOfBorrowed(t *testing.T) {
	for _, resp2 := range []bool{false, true} {
		conformance.Test(t, func(n *redlocktest.Node, o nodeapi.Options, dial conformance.Dial) *transport.Router {
			option := clientOption(dial, n.Addr())
			option.AlwaysRESP2 = resp2
			option.AlwaysPipelining = true
			return transport.NewRouter(borrow(newAppClient(t, option), 1), o)
		})
	}
}

// clientWithMode overrides the mode that a client reports.
type clientWithMode struct {
	rueidis.Client
	mode rueidis.ClientMode
}

func (c clientWithMode) Mode() rueidis.ClientMode { return c.mode }

// FromClients acquires locks through an application's client and leaves it open. It rejects nil and Cluster clients.
func TestFromClients(t *testing.T) {
	redlocktest.RequireServer(t)
	server := redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Proxied()).Node(0)
	c, ctx := newAppClient(t, clientOption(nil, server.Addr())), t.Context()
	locker, err := FromClients([]rueidis.Client{c}, redlock.WithNodeTimeout(2*time.Second)) // The machine may be busy.
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(locker.Bootstrap(ctx), locker.TryDo(ctx, "x", func(context.Context, *redlock.Lock) error { return nil }))
	locker.Close()
	if err := errors.Join(err, c.Do(ctx, c.B().Ping().Build()).Error()); err != nil {
		t.Error(err)
	}

	for wantText, invalid := range map[string]rueidis.Client{
		"is nil": nil, "redlock.Open with a redis+cluster://": clientWithMode{c, rueidis.ClientModeCluster},
	} {
		_, err := FromClients([]rueidis.Client{invalid}, redlock.WithNodeTimeout(4*time.Second))
		if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(fmt.Sprint(err), wantText) {
			t.Errorf("got %v, want %q", err, wantText)
		}
	}

	// Behind Sentinel a master needs a replica.
	behindSentinel, err := FromClients([]rueidis.Client{clientWithMode{c, rueidis.ClientModeSentinel}}, redlock.WithNodeTimeout(4*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	if err := behindSentinel.Ready(ctx); !strings.Contains(fmt.Sprint(err), "start a replica") {
		t.Errorf("a master without replicas: %v", err)
	}
	behindSentinel.Close()

	// Neither a subscription nor a new connection waits forever for an unresponsive server. The server is partitioned
	// as soon as the subscription is confirmed.
	hangCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_ = borrow(c, 1).Subscribe(hangCtx, "news", 200*time.Millisecond, server.Cut, nil)
	shortCtx, cancel := context.WithTimeout(hangCtx, 50*time.Millisecond)
	defer cancel()
	if _, err := borrow(c, 1).dedicate(shortCtx); err == nil || hangCtx.Err() != nil {
		t.Errorf("want a prompt error from the partitioned server, got: %v", err)
	}
}

// The Locker sends requests only to the master, even if the ClientOption routes them to replicas.
func TestOptionsForReplicasAreIgnored(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 2, redlocktest.Processes())
	for name, standalone := range map[string]rueidis.StandaloneOption{
		"ReplicaAddress": {ReplicaAddress: []string{fleet.Node(1).Addr()}},
		"EnableRedirect": {EnableRedirect: true},
	} {
		o := clientOption(nil, fleet.Node(0).Addr())
		o.Standalone = standalone
		o.SendToReplicas = func(rueidis.Completed) bool { return true }
		locker, err := New([]rueidis.ClientOption{o}, redlock.WithoutRestartGuard(), redlock.WithNodeTimeout(2*time.Second))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		lock, err := locker.TryLock(t.Context(), name)
		if err != nil || fleet.Node(0).Client().Exists(t.Context(), name).Val() != 1 {
			t.Errorf("%s: the master does not have the lock: %v", name, err)
		}
		_ = lock.Unlock(t.Context())
		locker.Close()
	}
}
