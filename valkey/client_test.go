// Code generated from ../rueidis/client_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	"github.com/quorumlock/redlock/internal/test/conformance"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func option(dial conformance.Dial, addrs ...string) valkey.ClientOption {
	// The small ring would keep pipelines from being written, if it were obeyed.
	o := valkey.ClientOption{InitAddress: addrs, RingScaleEachConn: 1}
	if dial != nil {
		o.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dial(ctx, "tcp", addr)
		}
	}
	return o
}

func TestConformance(t *testing.T) {
	conformance.Library[valkey.ClientOption]{Option: option, Client: Client}.Test(t)
}

// theirs is a client of the program, with retries and many connections. It never gives up on a silent server.
func theirs(t *testing.T, o valkey.ClientOption) valkey.Client {
	o.ForceSingleClient, o.DisableCache, o.ConnWriteTimeout = true, true, -1
	c, err := valkey.NewClient(o)
	if err != nil {
		t.Error(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestConformanceOfBorrowed(t *testing.T) {
	for _, resp2 := range []bool{false, true} {
		conformance.Test(t, func(n *redlocktest.Node, o node.Options, dial conformance.Dial) *node.Redis {
			with := option(dial, n.Addr())
			with.AlwaysRESP2 = resp2
			with.AlwaysPipelining = true
			return node.NewClient(borrow(theirs(t, with), 1), o)
		})
	}
}

type inMode struct {
	valkey.Client
	mode valkey.ClientMode
}

func (c inMode) Mode() valkey.ClientMode { return c.mode }

func TestFromClients(t *testing.T) {
	redlocktest.RequireServer(t)
	server := redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Proxied()).Node(0)
	c, ctx := theirs(t, option(nil, server.Addr())), t.Context()
	locker, err := FromClients([]valkey.Client{c}, redlock.WithNodeTimeout(2*time.Second)) // The machine may be busy.
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(locker.Bootstrap(ctx), locker.TryDo(ctx, "x", func(context.Context, *redlock.Lock) error { return nil }))
	locker.Close()
	if err := errors.Join(err, c.Do(ctx, c.B().Ping().Build()).Error()); err != nil {
		t.Error(err)
	}

	for says, wrong := range map[string]valkey.Client{
		"is nil": nil, "Cluster": inMode{c, valkey.ClientModeCluster},
	} {
		_, err := FromClients([]valkey.Client{wrong}, redlock.WithNodeTimeout(4*time.Second))
		if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}

	// Behind Sentinel a master needs a replica.
	behindSentinel, err := FromClients([]valkey.Client{inMode{c, valkey.ClientModeSentinel}}, redlock.WithNodeTimeout(4*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	if err := behindSentinel.Ready(ctx); !strings.Contains(fmt.Sprint(err), "start a replica") {
		t.Errorf("a master without replicas: %v", err)
	}
	behindSentinel.Close()

	// Neither a subscription nor a new connection waits for a silent server for ever.
	patient, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_ = borrow(c, 1).Subscribe(patient, "news", 200*time.Millisecond, server.Cut, nil)
	hurried, cancel := context.WithTimeout(patient, 50*time.Millisecond)
	defer cancel()
	if _, err := borrow(c, 1).dedicate(hurried); err == nil || patient.Err() != nil {
		t.Errorf("a silent server was waited for: %v", err)
	}
}

// The Locker speaks only to the master, whatever other servers the program's option leads to.
func TestOptionsForReplicasAreIgnored(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 2, redlocktest.Processes())
	for name, standalone := range map[string]valkey.StandaloneOption{
		"ReplicaAddress": {ReplicaAddress: []string{fleet.Node(1).Addr()}},
		"EnableRedirect": {EnableRedirect: true},
	} {
		o := option(nil, fleet.Node(0).Addr())
		o.Standalone = standalone
		o.SendToReplicas = func(valkey.Completed) bool { return true }
		locker, err := New([]valkey.ClientOption{o}, redlock.WithoutRestartGuard(), redlock.WithNodeTimeout(2*time.Second))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_, err = locker.TryLock(t.Context(), name)
		if err != nil || fleet.Node(0).Client().Exists(t.Context(), name).Val() != 1 {
			t.Errorf("%s: the master does not have the lock: %v", name, err)
		}
		locker.Close()
	}
}
