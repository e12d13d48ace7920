package redlockrueidis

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

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

type hiddenClient = rueidis.Client

// wrapper has its client in an unexported field.
type wrapper struct{ hiddenClient }

func TestLenderClosed(t *testing.T) {
	addr := redlocktest.New(t, 1).Node(0).Addr()
	withReplica := option(nil, addr)
	withReplica.Standalone.ReplicaAddress = []string{addr}
	withReplica.SendToReplicas = func(rueidis.Completed) bool { return false }
	for name, lender := range map[string]rueidis.Client{
		"single":     theirs(t, option(nil, addr)),
		"standalone": theirs(t, withReplica),
		"wrapped":    &wrapper{wrapper{theirs(t, option(nil, addr))}},
	} {
		client := borrow(lender, 1)
		before := client.LenderClosed()
		lender.Close()
		if after := client.LenderClosed(); before || !after {
			t.Errorf("%s: closed is %t before Close, and %t after it", name, before, after)
		}
	}
}

// connWithOnClose calls onClose when it is closed.
type connWithOnClose struct {
	net.Conn
	onClose func()
}

func (c connWithOnClose) Close() error {
	c.onClose()
	return c.Conn.Close()
}

func TestClosedLenderKeepsLocksAndThenDropsItsConnection(t *testing.T) {
	var openConns atomic.Int32
	counting := option(nil, redlocktest.New(t, 1).Node(0).Addr())
	counting.DialCtxFn = func(ctx context.Context, addr string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		openConns.Add(1)
		return connWithOnClose{Conn: conn, onClose: sync.OnceFunc(func() { openConns.Add(-1) })}, nil
	}
	lender := theirs(t, counting)
	locker, err := FromClients([]rueidis.Client{lender}, redlock.WithoutRestartGuard())
	if err != nil {
		t.Fatal(err)
	}
	defer locker.Close()
	k, err := locker.Lock(t.Context(), "x")
	if err != nil {
		t.Fatal(err)
	}
	lender.Close()
	if err := errors.Join(k.Extend(t.Context()), k.Unlock(t.Context())); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(20 * time.Second); openConns.Load() > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d connections stay open", openConns.Load())
		}
	}
	_, err = locker.Lock(t.Context(), "x", redlock.Wait(5*time.Second))
	if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "the client was closed") {
		t.Errorf("Lock: %v", err)
	}
}
