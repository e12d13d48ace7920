package acceptance_test

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// endpoint is one node in simulated time, whose certificate can become untrusted.
type endpoint struct {
	*redlocktest.Node
	untrusted atomic.Bool
	dials     atomic.Int64
}

func newEndpoint(t *testing.T) *endpoint {
	return &endpoint{Node: redlocktest.New(t, 1, redlocktest.Piped()).Node(0)}
}

func (e *endpoint) newLocker(t *testing.T) *redlock.Locker {
	options := e.Options()
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		e.dials.Add(1)
		if e.untrusted.Load() {
			return nil, x509.UnknownAuthorityError{}
		}
		return dial(ctx, network, addr)
	}
	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	locker, err := redlock.New([]redis.UniversalClient{client}, redlock.WithoutRestartGuard())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = locker.Close() })
	return locker
}

// If a node has worked before, every kind of blocking call keeps waiting through a certificate error, whether it
// started before or during the outage. A Locker that has never connected fails immediately.
func TestWaitsOutlastAnUntrustedCertificate(t *testing.T) {
	t.Parallel()
	runSynctest(t, func(t *testing.T) {
		const outage = 30 * time.Second
		ctx := t.Context()
		e := newEndpoint(t)
		holder, early, late := e.newLocker(t), e.newLocker(t), e.newLocker(t)
		var waits sync.WaitGroup
		startWaits := func(locker *redlock.Locker, prefix string) {
			for kind, wait := range map[string]func() error{
				"lock":   func() error { _, err := locker.Lock(ctx, prefix+"lock"); return err },
				"reader": func() error { _, err := locker.RLock(ctx, prefix+"reader", redlock.Fair()); return err },
				"permit": func() error { _, err := locker.Semaphore(prefix+"permit", 1).Acquire(ctx); return err },
				"set": func() error {
					_, err := multilock.New(locker, prefix+"set", prefix+"free").Lock(ctx)
					return err
				},
				"leader": func() error {
					_, err := leader.New(locker, prefix+"leader", "standby").Campaign(ctx)
					return err
				},
			} {
				waits.Go(func() {
					if err := wait(); err != nil {
						t.Errorf("%s%s: %v", prefix, kind, err)
					}
				})
			}
		}
		_, setErr := multilock.New(holder, "early-lock", "early-reader", "early-set").Lock(ctx)
		_, permitErr := holder.Semaphore("early-permit", 1).Acquire(ctx)
		_, leaderErr := leader.New(holder, "early-leader", "first").Campaign(ctx)
		if err := errors.Join(setErr, permitErr, leaderErr); err != nil {
			t.Fatal(err)
		}
		startWaits(early, "early-")
		time.Sleep(time.Second)

		e.untrusted.Store(true)
		e.ResetConnections()
		startWaits(late, "late-")
		_, tryErr := late.TryLock(ctx, "x")
		_, waitErr := early.Lock(ctx, "x", redlock.Wait(outage))
		began := time.Now()
		_, neverWorkedErr := e.newLocker(t).Lock(ctx, "x", redlock.Wait(outage))
		if waited := time.Since(began); waited != 0 {
			t.Errorf("a node that has never worked fails after %v", waited)
		}
		for _, err := range []error{tryErr, waitErr, neverWorkedErr} {
			if !errors.Is(err, redlock.ErrNoQuorum) || !errors.As(err, new(x509.UnknownAuthorityError)) {
				t.Errorf("the cause is not named: %v", err)
			}
		}
		if dials := e.dials.Load(); dials > 300 {
			t.Errorf("%d dials in %v", dials, outage)
		}
		e.untrusted.Store(false)
		waits.Wait()
	})
}

// An acquire is resent after a connection reset. The original may arrive after the retry was refused, so the node still
// needs a release (R5).
func TestRefusedRetryIsRolledBack(t *testing.T) {
	t.Parallel()
	runSynctest(t, func(t *testing.T) {
		e := newEndpoint(t)
		locker := e.newLocker(t)
		e.Client().Set(t.Context(), "x", "other", time.Minute)
		e.ResetConnections()
		if _, err := locker.TryLock(t.Context(), "x"); !errors.Is(err, redlock.ErrHeld) {
			t.Fatalf("got %v, want ErrHeld", err)
		}
		synctest.Wait()
		_, hash := wire.ScriptWith(protocol.OpRelease, &protocol.Rules{}) // The Locker has no guard.
		if ran := e.Client().ScriptExists(t.Context(), hash).Val(); !ran[0] {
			t.Error("no release was sent")
		}
	})
}
