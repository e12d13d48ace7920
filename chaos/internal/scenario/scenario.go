// Package scenario runs directed schedules. A schedule is a Go function that makes clients act in a fixed order. The
// clients record the same history as those of a random workload, so the same checkers apply.
package scenario

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/redlock"
)

// Scenario is one execution of a schedule. The schedule creates Actors, which acquire locks and record their calls in
// Log. When the schedule ends, Run releases the remaining locks and returns the history.
type Scenario struct {
	// Name is the default name of the lock that actors acquire.
	Name string
	// LockTimeout is how long actors wait for a lock by default.
	LockTimeout time.Duration
	TTL         time.Duration

	Ctx   context.Context
	Log   *history.Log
	Store workload.Memory
	// Background tracks the goroutines that run concurrently with the schedule.
	Background sync.WaitGroup

	actorCount int
	cleanups   []func()
	// mu guards holds and err.
	mu    sync.Mutex
	holds []*Hold
	err   error
}

// Run runs a schedule, cleans up after it, and returns its history. An error means that the schedule did not go as
// intended, so that the history proves nothing.
func (s *Scenario) Run(ctx context.Context, schedule func()) ([]history.Record, error) {
	ctx, stop := context.WithCancel(ctx)
	s.Ctx, s.Log = ctx, history.NewLog(nil)
	var main sync.WaitGroup
	main.Go(schedule) // The schedule needs its own goroutine, because RequireNoError may call runtime.Goexit.
	main.Wait()
	s.UnlockAllAndWait()
	stop()
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
	return s.Log.Records(), s.err
}

// Defer registers a function to be called after the schedule. The last one registered is called first.
func (s *Scenario) Defer(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

// RequireNoError ends the schedule if there is an error, as t.Fatal ends a test.
func (s *Scenario) RequireNoError(err error) {
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.err = errors.Join(s.err, err)
		runtime.Goexit()
	}
}

// Require ends the schedule with an error if a precondition is false.
func (s *Scenario) Require(condition bool, description string) {
	if !condition {
		s.RequireNoError(fmt.Errorf("schedule precondition not met: %s", description))
	}
}

// Bootstrap lets new nodes vote without a quarantine. It retries, because a busy machine may keep a real node from
// answering for a while.
func (s *Scenario) Bootstrap(l *redlock.Locker) {
	err := l.Bootstrap(s.Ctx)
	for end := time.Now().Add(5 * s.TTL); errs.BootstrapMayHaveStalled(err) && time.Now().Before(end); {
		time.Sleep(s.TTL / 40)
		err = l.Bootstrap(s.Ctx)
	}
	s.RequireNoError(err)
}

// Go runs f concurrently with the schedule, and sleeps briefly so that f can start.
func (s *Scenario) Go(f func()) {
	s.Background.Go(f)
	time.Sleep(s.TTL / 20)
}

// UnlockAllAndWait releases all held locks, the latest first, and waits for the concurrent goroutines. A second pass
// releases the locks that those goroutines have acquired meanwhile.
func (s *Scenario) UnlockAllAndWait() {
	for range 2 {
		s.mu.Lock()
		holds := slices.Clone(s.holds)
		s.mu.Unlock()
		for _, h := range slices.Backward(holds) {
			h.Unlock()
		}
		s.Background.Wait()
	}
}

// RecoveryLimit returns the time within which a lock without a live holder must become available.
func (s *Scenario) RecoveryLimit() time.Duration {
	return stage.Bound(fault.Plan{TTL: s.TTL, MaxTTL: s.TTL})
}

// Actor is a client that a schedule directs. The actors of a scenario are numbered from 1.
type Actor struct {
	workload.Client
	scenario *Scenario
	name     string
}

// NewActor creates the next actor of the scenario.
func (s *Scenario) NewActor(locker workload.Locker) Actor {
	s.actorCount++
	c := workload.Client{Number: s.actorCount, TTL: s.TTL, Patience: s.LockTimeout, Locker: locker, Store: &s.Store, Log: s.Log}
	return Actor{c, s, s.Name}
}

// WithTimeout returns a copy of the actor that waits at most d for a lock.
func (a Actor) WithTimeout(d time.Duration) Actor {
	a.Patience = d
	return a
}

// WithName returns a copy of the actor that uses another lock name.
func (a Actor) WithName(name string) Actor {
	a.name = name
	return a
}

// AttemptLock requests the lock, and returns nil if the call fails or times out. Either result is recorded.
func (a Actor) AttemptLock(how workload.How) *Hold {
	lock, r := a.Acquire(a.scenario.Ctx, a.name, how)
	awaitRemainingRequests()
	if lock == nil {
		return nil
	}
	h := &Hold{Held: lock, Record: r, actor: a, ended: make(chan struct{})}
	a.scenario.mu.Lock()
	defer a.scenario.mu.Unlock()
	a.scenario.holds = append(a.scenario.holds, h)
	return h
}

// awaitRemainingRequests is needed because a call returns as soon as a quorum has replied. In a synctest bubble, the
// sleep lets the call's other requests finish, unless a link delays them. In real time it has no effect.
func awaitRemainingRequests() { time.Sleep(time.Nanosecond) }

// MustLock is like AttemptLock, but ends the schedule with an error if the actor does not acquire the lock.
func (a Actor) MustLock(how workload.How) *Hold {
	h := a.AttemptLock(how)
	a.scenario.Require(h != nil, fmt.Sprintf("client %d acquires %q", a.Number, a.name))
	return h
}

// RequireLockFails is like AttemptLock, but ends the schedule with an error if the actor acquires the lock.
func (a Actor) RequireLockFails(how workload.How) {
	a.scenario.Require(a.AttemptLock(how) == nil, fmt.Sprintf("client %d fails to acquire %q", a.Number, a.name))
}

// LockInBackground runs AttemptLock concurrently with the schedule. The returned function waits for the result.
func (a Actor) LockInBackground(how workload.How) (wait func() *Hold) {
	result := make(chan *Hold, 1)
	a.scenario.Go(func() { result <- a.AttemptLock(how) })
	return func() *Hold { return <-result }
}

// AssertCanLockWithin records whether the actor can acquire the lock within the bound. The checkers report a failure as
// a stuck lock.
func (a Actor) AssertCanLockWithin(how workload.How, bound time.Duration) {
	stage.Recover(a.scenario.Ctx, a.Locker, a.name, how, bound, a.scenario.Log)
}

// Hold is a lock that an actor has acquired.
type Hold struct {
	Held     workload.Held
	Record   history.Record
	actor    Actor
	isEnding atomic.Bool
	ended    chan struct{}
}

// endOnce calls end if this is the first call, and otherwise waits until the first call has finished. It does not use
// sync.Once, because waiting on a mutex stops the clock of a synctest bubble. A sleep in end would then never return.
func (h *Hold) endOnce(end func()) {
	if h.isEnding.Swap(true) {
		<-h.ended
		return
	}
	defer close(h.ended)
	end()
}

// Unlock releases the lock, unless h is nil or Unlock or Crash was already called. It sleeps first, because in
// simulated time the hold could otherwise have a length of zero.
func (h *Hold) Unlock() {
	if h != nil {
		h.endOnce(func() {
			time.Sleep(10 * time.Millisecond)
			h.actor.Free(h.Held, h.Record)
			awaitRemainingRequests()
		})
	}
}

// Crash records that the holder has died.
func (h *Hold) Crash() {
	h.endOnce(func() {
		log := h.actor.Log
		h.Record.End = log.Now()
		h.Record.Until = log.At(h.Held.Until())
		h.Record.How = history.Crashed
		log.Add(h.Record)
	})
}
