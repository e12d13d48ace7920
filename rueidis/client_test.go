package redlockrueidis_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/internal/conformance"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	redlockrueidis "github.com/quorumlock/redlock/rueidis"
)

func option(n *redlocktest.Node) rueidis.ClientOption {
	o := n.Options()
	return rueidis.ClientOption{InitAddress: []string{o.Addr}, Username: o.Username, Password: o.Password}
}

func TestConformance(t *testing.T) {
	conformance.Test(t, func(n *redlocktest.Node, o node.Options, dial conformance.Dial) *node.Redis {
		master := option(n)
		master.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dial(ctx, "tcp", addr)
		}
		return node.NewClient(redlockrueidis.Client(master), o)
	})
}

// A connection that was made in a hurry does not hurry for ever.
func TestHurry(t *testing.T) {
	n := redlocktest.New(t, 1, redlocktest.Proxied()).Node(0)
	const hurry = 200 * time.Millisecond
	var c node.Conn
	ask := func(within time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		return c.Do(ctx, [][]any{{"EXISTS", "k"}}, make([]node.Result, 1))
	}
	for tries := 0; c == nil || ask(hurry) != nil; tries++ { // the machine may be busy
		if tries == 50 {
			t.Fatal("it never connects")
		}
		c = redlockrueidis.Client(option(n)).Connect()
	}
	defer c.Close(true)
	n.Delay(hurry)
	if err := ask(time.Minute); err != nil {
		t.Error(err)
	}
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
	master.AlwaysPipelining, master.OnInvalidations = true, func([]rueidis.RedisMessage) {}
	var told, writes atomic.Int64
	master.DialCtxFn = func(ctx context.Context, addr string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
		conn, err := d.DialContext(ctx, "tcp", addr)
		return watched{conn, &writes, sync.OnceFunc(func() { close(closed) })}, err
	}
	client := redlockrueidis.Client(master).(node.Teller)
	client.Tell(func() { told.Add(1) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := client.Connect()
	if err := c.Do(ctx, [][]any{{"EXISTS", "k"}}, make([]node.Result, 1)); err != nil || writes.Load() > 0 || told.Swap(0) == 0 {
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
	fleet := redlocktest.New(t, 3)
	var masters []rueidis.ClientOption
	for _, n := range fleet.Nodes() {
		masters = append(masters, option(n))
	}
	locker, err := redlockrueidis.New(masters, redlock.WithTTL(3*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer locker.Close()
	if err := locker.Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	fleet.Node(0).Kill()
	k, err := locker.Lock(t.Context(), "x")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := locker.TryLock(t.Context(), "x"); !errors.Is(err, redlock.ErrHeld) {
		t.Error(err)
	}
	had := make(chan error, 1)
	go func() {
		next, err := locker.Lock(t.Context(), "x")
		if err == nil {
			err = next.Unlock(t.Context())
		}
		had <- err
	}()
	for until := k.Until(); !k.Until().After(until); time.Sleep(10 * time.Millisecond) {
		if err := k.Err(); err != nil {
			t.Fatalf("not renewed: %v", err)
		}
	}
	if err := errors.Join(k.Unlock(t.Context()), <-had); err != nil {
		t.Error(err)
	}
	if _, err := redlockrueidis.New([]rueidis.ClientOption{masters[1], masters[1], masters[2]}); !errors.Is(err, redlock.ErrDuplicateNode) {
		t.Errorf("one master twice: %v", err)
	}
	one := masters[0]
	one.InitAddress = []string{"a:1", "b:1", "c:1"}
	_, err = redlockrueidis.New([]rueidis.ClientOption{one})
	_, later := redlock.NewClients([]node.Client{redlockrueidis.Client(one)})
	for _, err := range []error{err, later} {
		if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "each master a ClientOption of its own") {
			t.Errorf("three masters in one option: %v", err)
		}
	}
}
