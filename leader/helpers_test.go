package leader_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	ttl      = 10 * time.Second // the default
	lockName = "leader/indexer"
)

func init() { logging.Disable() }

// runWithFakeClock runs f in a synctest bubble with three bootstrapped nodes.
func runWithFakeClock(t *testing.T, f func(t *testing.T, fleet *redlocktest.Fleet)) {
	synctest.Test(t, func(t *testing.T) {
		watchdog := time.AfterFunc(5*time.Minute, func() { panic(t.Name() + ": timed out") })
		t.Cleanup(func() { watchdog.Stop() })
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		require.NoError(t, newLocker(t, fleet).Bootstrap(t.Context()))
		f(t, fleet)
	})
}

func newLocker(t *testing.T, fleet *redlocktest.Fleet) *redlock.Locker {
	locker, err := redlock.New(fleet.Clients())
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	return locker
}

// candidate takes part in the election with its own Locker, and records the callbacks that it receives.
type candidate struct {
	locker     *redlock.Locker
	cancel     context.CancelFunc // cancels the context passed to RunGracefully
	terms      chan *leader.Term  // receives the term of each OnStartedLeading call
	stoppedAt  chan time.Time     // receives the time of each OnStoppedLeading call
	newLeaders chan string        // receives the identity of each OnNewLeader call
	result     chan error         // receives the result of RunGracefully
}

// startCandidate calls RunGracefully in a goroutine. OnStartedLeading records the term and then calls work.
func startCandidate(t *testing.T, fleet *redlocktest.Fleet, identity string, work func(ctx context.Context)) *candidate {
	ctx, cancel := context.WithCancel(t.Context())
	c := &candidate{
		locker:     newLocker(t, fleet),
		cancel:     cancel,
		terms:      make(chan *leader.Term, 9),
		stoppedAt:  make(chan time.Time, 9),
		newLeaders: make(chan string, 9),
		result:     make(chan error, 1),
	}
	go func() {
		c.result <- leader.New(c.locker, lockName, identity).RunGracefully(ctx, leader.Callbacks{
			OnStartedLeading: func(ctx context.Context, term *leader.Term) {
				c.terms <- term
				work(ctx)
			},
			OnStoppedLeading: func() { c.stoppedAt <- time.Now() },
			OnNewLeader:      func(identity string) { c.newLeaders <- identity },
		})
	}()
	return c
}

func workUntilCancelled(ctx context.Context) { <-ctx.Done() }

// requireNotElectedForTwoTTLs sleeps for two TTLs, and fails the test if c has started a new term.
func (c *candidate) requireNotElectedForTwoTTLs(t *testing.T) {
	t.Helper()
	time.Sleep(2 * ttl)
	require.Equal(t, "new terms", len(c.terms), 0)
}

// cancelAndWait cancels the context passed to Run, and returns RunGracefully's result.
func (c *candidate) cancelAndWait() error {
	c.cancel()
	return <-c.result
}
