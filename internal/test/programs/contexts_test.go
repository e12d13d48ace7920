package programs_test

import (
	"context"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// pooledContext simulates a Gin context, which is reused for another request once its handler has returned. Any use
// after recycled is set fails the test.
type pooledContext struct {
	request  context.Context
	t        *testing.T
	recycled atomic.Bool
}

func (c *pooledContext) use() context.Context {
	if c.recycled.Load() && !c.t.Failed() {
		c.t.Errorf("a context is used after its call has returned:\n%s", debug.Stack())
	}
	return c.request
}

func (c *pooledContext) Deadline() (time.Time, bool) { return c.use().Deadline() }
func (c *pooledContext) Done() <-chan struct{}       { return c.use().Done() }
func (c *pooledContext) Err() error                  { return c.use().Err() }
func (c *pooledContext) Value(key any) any           { return c.use().Value(key) }

// stallingContext delays the first goroutine that calls Done after stallAt, as a busy scheduler might. Package context
// calls Done on the parent of a context that it has just cancelled.
type stallingContext struct {
	context.Context
	stallAt    time.Time
	hasStalled atomic.Bool
}

func stallingAfter(ctx context.Context, d time.Duration) context.Context {
	return &stallingContext{Context: ctx, stallAt: time.Now().Add(d)}
}

func (c *stallingContext) Done() <-chan struct{} {
	if time.Now().After(c.stallAt) && c.hasStalled.CompareAndSwap(false, true) {
		time.Sleep(time.Second)
	}
	return c.Context.Done()
}

type requestIDKey struct{}

// contextReader is a slow slog.Handler that looks for the ID of a request.
type contextReader struct{ slog.Handler }

func (contextReader) Enabled(ctx context.Context, _ slog.Level) bool {
	ctx.Value(requestIDKey{})
	return true
}

func (contextReader) Handle(ctx context.Context, _ slog.Record) error {
	time.Sleep(time.Millisecond)
	ctx.Value(requestIDKey{})
	return nil
}

// service is an application with a logger and the observer of the otel module.
type service struct {
	*testing.T
	fleet  *redlocktest.Fleet
	locker *redlock.Locker
}

func newService(t *testing.T) service {
	fleet := redlocktest.New(t, 3, redlocktest.Piped())
	logger := slog.New(contextReader{slog.DiscardHandler})
	locker := fleet.Locker(t, redlock.WithLogger(logger), newTracing().observerOption(t))
	for i, n := range fleet.Nodes() {
		n.Delay(time.Duration(i+1) * time.Millisecond)
	}
	return service{T: t, fleet: fleet, locker: locker}
}

// mustLock acquires the lock "name", which stays held after the request.
func (s service) mustLock(ctx context.Context, opts ...redlock.LockOption) *redlock.Lock {
	lock, err := s.locker.Lock(ctx, "name", opts...)
	require.NoError(s.T, err)
	s.Cleanup(func() { _ = lock.Unlock(context.Background()) })
	return lock
}

func (s service) pauseMajority() {
	s.fleet.Node(0).Pause()
	s.fleet.Node(1).Pause()
}

// endlessPages is a slow node whose every reply announces another page.
type endlessPages struct{}

func (endlessPages) Addr() string { return "endless" }

func (endlessPages) Send(_ protocol.Request, done func(protocol.Reply)) {
	time.AfterFunc(time.Second, func() { done(protocol.Reply{Vote: quorum.Granted, State: protocol.StateMore}) })
}

const requestTimeout = 100 * time.Millisecond

// handlers are request handlers whose calls leave background work running.
var handlers = map[string]func(context.Context, service){
	"Lock":        func(ctx context.Context, s service) { s.mustLock(ctx) },
	"a long lock": func(ctx context.Context, s service) { s.mustLock(ctx, redlock.TTL(12*time.Second)) },
	"Reentrant":   func(ctx context.Context, s service) { s.mustLock(s.mustLock(ctx).Context(), redlock.Reentrant()) },
	"Do":          func(ctx context.Context, s service) { require.NoError(s.T, s.locker.Do(ctx, "name", workFor(0))) },
	"Downgrade":   func(ctx context.Context, s service) { require.NoError(s.T, s.mustLock(ctx).Downgrade(ctx)) },
	"the ctx of Do is checked after the request": func(ctx context.Context, s service) {
		require.NoError(s.T, s.locker.Do(ctx, "name", func(work context.Context, _ *redlock.Lock) error {
			time.AfterFunc(time.Second, func() { _ = work.Err() })
			return nil
		}))
	},
	"Detach after the request": func(ctx context.Context, s service) {
		lock := s.mustLock(ctx)
		time.AfterFunc(time.Second, func() { _, _ = lock.Detach() })
	},
	"a wait that times out": func(ctx context.Context, s service) {
		s.mustLock(s.Context())
		_, _ = s.locker.Lock(ctx, "name")
	},
	"Extend in an outage": func(ctx context.Context, s service) {
		lock := s.mustLock(s.Context())
		s.pauseMajority()
		_ = lock.Extend(ctx)
	},
	"Unlock in an outage": func(ctx context.Context, s service) {
		lock := s.mustLock(s.Context())
		s.pauseMajority()
		_ = lock.Unlock(ctx)
	},
	"Shutdown in an outage": func(ctx context.Context, s service) {
		s.mustLock(s.Context())
		s.pauseMajority()
		_ = s.locker.Shutdown(ctx)
	},
	"List that gives up between pages": func(ctx context.Context, s service) {
		locker, err := redlock.NewClients(fakenode.Clients(endlessPages{}))
		require.NoError(s.T, err)
		defer locker.Close()
		_, _ = locker.List(ctx, "")
	},
	"Resume that stops waiting for its second round": func(ctx context.Context, s service) {
		value, err := s.mustLock(s.Context()).Detach()
		require.NoError(s.T, err)
		for _, n := range s.fleet.Nodes() {
			n.Delay(20 * time.Millisecond)
		}
		_, err = s.locker.Resume(stallingAfter(ctx, 50*time.Millisecond), "name", value, redlock.TTL(100*time.Millisecond))
		require.NoError(s.T, err)
	},
	"a multi-lock across two Lockers, one of which closes": func(ctx context.Context, s service) {
		other := s.fleet.Locker(s)
		s.mustLock(s.Context())
		time.AfterFunc(50*time.Millisecond, func() { _ = other.Close() })
		set := multilock.Join(multilock.On(s.locker, "name"), multilock.On(other, "other"))
		_, _ = set.Lock(stallingAfter(ctx, time.Millisecond))
	},
	"Unlock with the lock's context after the request, without an observer": func(ctx context.Context, s service) {
		locker := s.fleet.Locker(s, redlock.WithLogger(slog.New(contextReader{slog.DiscardHandler})))
		lock, err := locker.Lock(ctx, "name")
		require.NoError(s.T, err)
		time.AfterFunc(time.Second, func() { _ = lock.Unlock(lock.Context()) })
	},
	"a multi-lock": func(ctx context.Context, s service) {
		lock, err := multilock.New(s.locker, "a", "b").Lock(ctx)
		require.NoError(s.T, err)
		s.Cleanup(func() { _ = lock.Unlock(context.Background()) })
	},
	"a multi-lock across two Lockers that is rolled back": func(ctx context.Context, s service) {
		other := s.fleet.Locker(s)
		s.mustLock(s.Context())
		_, _ = multilock.Join(multilock.On(s.locker, "a"), multilock.On(other, "name")).TryLock(ctx)
	},
	"an election": func(ctx context.Context, s service) {
		require.NoError(s.T, leader.New(s.locker, "office", "me").RunGracefully(ctx, leader.Callbacks{OnNewLeader: func(string) {}}))
	},
	"an Elector": func(ctx context.Context, s service) {
		elector, err := redlockgocron.NewElector(s.locker, "office")
		require.NoError(s.T, err)
		require.NoError(s.T, elector.IsLeader(ctx))
		s.Cleanup(func() { _ = elector.Resign(context.Background()) })
	},
}

// Frameworks such as Gin reuse a context after its handler returns. Later renewals, losses and log calls must not touch
// it, or pooledContext fails the test.
func TestNoContextIsUsedAfterItsCall(t *testing.T) {
	endings := map[string]func(service){
		"an outage": service.pauseMajority,
		"Close":     func(s service) { _ = s.locker.Close() },
	}
	for name, handle := range handlers {
		for ending, end := range endings {
			t.Run(name+", then "+ending, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					// Let the slow logger write its last lines.
					t.Cleanup(func() { time.Sleep(time.Minute) })
					s := newService(t)
					ctx := &pooledContext{request: timeoutCtx(t, requestTimeout), t: t}
					handle(ctx, s)
					ctx.recycled.Store(true)
					time.Sleep(5 * time.Second) // Locks are renewed.
					end(s)
					time.Sleep(15 * time.Second) // Locks expire.
				})
			})
		}
	}
}
