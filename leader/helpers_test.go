package leader_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

const (
	ttl    = 10 * time.Second // the default
	office = "leader/indexer"
)

func init() { logging.Disable() }

// bubble runs f with three nodes that vote, on a clock that moves only when all goroutines wait.
func bubble(t *testing.T, f func(t *testing.T, fleet *redlocktest.Fleet)) {
	synctest.Test(t, func(t *testing.T) {
		watchdog := time.AfterFunc(5*time.Minute, func() { panic(t.Name() + ": waits for ever") })
		t.Cleanup(func() { watchdog.Stop() })
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		is(t, newLocker(t, fleet).Bootstrap(t.Context()), nil)
		f(t, fleet)
	})
}

func newLocker(t *testing.T, fleet *redlocktest.Fleet) *redlock.Locker {
	l, err := redlock.New(fleet.Clients())
	is(t, err, nil)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// candidate is a process that runs for office, and records its callbacks.
type candidate struct {
	locker  *redlock.Locker
	end     context.CancelFunc // of the ctx of Run
	terms   chan *leader.Term
	stopped chan time.Time
	heard   chan string
	result  chan error
}

// stand starts a candidate. work runs after its start was recorded.
func stand(t *testing.T, fleet *redlocktest.Fleet, who string, work func(ctx context.Context)) *candidate {
	return startCandidate(t, fleet, (*leader.Election).Run, who, work)
}

// runMethod is Election.Run or Election.RunGracefully.
type runMethod func(*leader.Election, context.Context, leader.Callbacks) error

// startCandidate is like stand, but campaigns with the given method.
func startCandidate(t *testing.T, fleet *redlocktest.Fleet, run runMethod, who string, work func(ctx context.Context)) *candidate {
	ctx, end := context.WithCancel(t.Context())
	c := &candidate{newLocker(t, fleet), end, make(chan *leader.Term, 9), make(chan time.Time, 9), make(chan string, 9), make(chan error, 1)}
	go func() {
		c.result <- run(leader.New(c.locker, office, who), ctx, leader.Callbacks{
			OnStartedLeading: func(ctx context.Context, term *leader.Term) {
				c.terms <- term
				work(ctx)
			},
			OnStoppedLeading: func() { c.stopped <- time.Now() },
			OnNewLeader:      func(identity string) { c.heard <- identity },
		})
	}()
	return c
}

// obeys is work that ends with its context.
func obeys(ctx context.Context) { <-ctx.Done() }

// idles fails if c comes to lead in the next two TTLs.
func (c *candidate) idles(t *testing.T) {
	t.Helper()
	time.Sleep(2 * ttl)
	same(t, "terms beside that of another", len(c.terms), 0)
}

func (c *candidate) quit() error {
	c.end()
	return <-c.result
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("error %v, want %v", err, want)
	}
}

func same[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}
