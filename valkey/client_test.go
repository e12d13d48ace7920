package redlockvalkey_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	"github.com/quorumlock/redlock/internal/conformance"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	redlockvalkey "github.com/quorumlock/redlock/valkey"
)

func option(n *redlocktest.Node) valkey.ClientOption {
	return valkey.ClientOption{InitAddress: []string{n.Addr()}}
}

func ask(c node.Conn, within time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	return c.Do(ctx, [][]any{{"EXISTS", "k"}}, make([]node.Result, 1))
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func TestConformance(t *testing.T) {
	conformance.Test(t, func(n *redlocktest.Node, o node.Options, dial conformance.Dial) *node.Redis {
		master := option(n)
		master.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dial(ctx, "tcp", addr)
		}
		return node.NewClient(redlockvalkey.Client(master), o)
	})
}

// A connection that was made in a hurry does not hurry for ever.
func TestHurry(t *testing.T) {
	const hurry = 200 * time.Millisecond
	n := redlocktest.New(t, 1).Node(0)
	for range 50 { // the machine may be busy
		if c := redlockvalkey.Client(option(n)).Connect(); ask(c, hurry) == nil {
			defer c.Close(true)
			n.Delay(hurry)
			is(t, ask(c, time.Minute), nil)
			return
		}
	}
	t.Fatal("it never connects")
}

// watched is a connection whose writes return late, and that says when it is closed.
type watched struct {
	net.Conn
	writes *atomic.Int64 // under way
	closed func()
}

func (c watched) Write(p []byte) (int, error) {
	c.writes.Add(1)
	defer c.writes.Add(-1)
	defer time.Sleep(20 * time.Millisecond)
	return c.Conn.Write(p)
}

func (c watched) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// No write is told after its answer, or after Close: Unlock would take it for the next release.
func TestLateWrites(t *testing.T) {
	master, closed := option(redlocktest.New(t, 1).Node(0)), make(chan struct{})
	master.AlwaysPipelining, master.OnInvalidations = true, func([]valkey.ValkeyMessage) {}
	var told, writes atomic.Int64
	master.DialCtxFn = func(ctx context.Context, addr string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
		conn, err := d.DialContext(ctx, "tcp", addr)
		return watched{conn, &writes, sync.OnceFunc(func() { close(closed) })}, err
	}
	client := redlockvalkey.Client(master).(node.Teller)
	client.Tell(func() { told.Add(1) })
	c := client.Connect()
	if err := ask(c, time.Minute); err != nil || writes.Load() > 0 || told.Swap(0) == 0 {
		t.Fatalf("a request was not told before its answer (%v)", err)
	}
	c.Close(true)
	<-closed
	if n := told.Load(); n > 0 {
		t.Errorf("%d writes were told after Close", n)
	}
}

// A lock is had, waited for and kept while a minority of the nodes is down.
func TestLocker(t *testing.T) {
	fleet, ctx := redlocktest.New(t, 3), t.Context()
	a, b, c := option(fleet.Node(0)), option(fleet.Node(1)), option(fleet.Node(2))
	locker, err := redlockvalkey.New([]valkey.ClientOption{a, b, c}, redlock.WithTTL(3*time.Second))
	is(t, err, nil)
	defer locker.Close()
	is(t, locker.Bootstrap(ctx), nil)
	fleet.Node(0).Kill()
	k, err := locker.Lock(ctx, "x")
	is(t, err, nil)
	_, err = locker.TryLock(ctx, "x")
	is(t, err, redlock.ErrHeld)
	had := make(chan error, 1)
	go func() { had <- locker.Do(ctx, "x", func(context.Context, *redlock.Lock) error { return nil }) }()
	for until := k.Until(); !k.Until().After(until); time.Sleep(10 * time.Millisecond) { // until it is renewed
		is(t, k.Err(), nil)
	}
	is(t, errors.Join(k.Unlock(ctx), <-had), nil)

	_, err = redlockvalkey.New([]valkey.ClientOption{b, b, c})
	is(t, err, redlock.ErrDuplicateNode)
	all := valkey.ClientOption{InitAddress: slices.Concat(a.InitAddress, b.InitAddress, c.InitAddress)}
	_, err = redlockvalkey.New([]valkey.ClientOption{all})
	_, later := redlock.NewClients([]node.Client{redlockvalkey.Client(all)})
	for _, err := range []error{err, later} {
		if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "each master a ClientOption of its own") {
			t.Errorf("three masters in one option: %v", err)
		}
	}
}
