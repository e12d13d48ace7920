// Package scene plays directed schedules. A schedule is a Go function that makes clients act in a fixed order. The
// clients record the same history as those of a random workload, so the same checkers apply.
package scene

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/redlock"
)

// Scene is one execution of a schedule. The schedule creates Actors, which take locks and record their calls in Log.
// When the schedule ends, Play releases the remaining locks and returns the history.
type Scene struct {
	// Name is the default name of the lock that actors take.
	Name string
	// Patience is how long actors wait for a lock by default.
	Patience time.Duration
	TTL      time.Duration

	Ctx   context.Context
	Log   *history.Log
	Store workload.Memory
	// Beside tracks the goroutines that run concurrently with the schedule.
	Beside sync.WaitGroup

	actorCount int
	cleanups   []func()
	// mu guards holds and err.
	mu    sync.Mutex
	holds []*Hold
	err   error
}

// Play runs a schedule, cleans up after it, and returns its history. An error means that the schedule did not go as
// intended, so that the history proves nothing.
func (s *Scene) Play(ctx context.Context, schedule func()) ([]history.Record, error) {
	ctx, stop := context.WithCancel(ctx)
	s.Ctx, s.Log = ctx, history.NewLog(nil)
	var main sync.WaitGroup
	main.Go(schedule) // The schedule needs its own goroutine, because Check may call runtime.Goexit.
	main.Wait()
	s.Finish()
	stop()
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
	return s.Log.Records(), s.err
}

// Defer registers a function to be called after the schedule. The last one registered is called first.
func (s *Scene) Defer(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

// Check ends the schedule if there is an error, as t.Fatal ends a test.
func (s *Scene) Check(err error) {
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.err = errors.Join(s.err, err)
		runtime.Goexit()
	}
}

// Given ends the schedule with an error if one of its premises is false.
func (s *Scene) Given(is bool, premise string) {
	if !is {
		s.Check(fmt.Errorf("schedule precondition not met: %s", premise))
	}
}

// Bootstrap lets new nodes vote without a quarantine. It retries, because a busy machine may keep a real node from
// answering for a while.
func (s *Scene) Bootstrap(l *redlock.Locker) {
	err := l.Bootstrap(s.Ctx)
	for end := time.Now().Add(5 * s.TTL); errs.BootstrapMayHaveStalled(err) && time.Now().Before(end); {
		time.Sleep(s.TTL / 40)
		err = l.Bootstrap(s.Ctx)
	}
	s.Check(err)
}

// Go runs f concurrently with the schedule, and sleeps briefly so that f can start.
func (s *Scene) Go(f func()) {
	s.Beside.Go(f)
	time.Sleep(s.TTL / 20)
}

// Finish releases all held locks, the latest first, and waits for the concurrent goroutines. A second pass releases the
// locks that those goroutines have acquired meanwhile.
func (s *Scene) Finish() {
	for range 2 {
		s.mu.Lock()
		holds := slices.Clone(s.holds)
		s.mu.Unlock()
		for _, h := range slices.Backward(holds) {
			h.Unlock()
		}
		s.Beside.Wait()
	}
}

// Bound returns the time within which a lock without a live holder must become available.
func (s *Scene) Bound() time.Duration { return stage.Bound(fault.Plan{TTL: s.TTL, MaxTTL: s.TTL}) }

// Actor is a client that a schedule directs. The actors of a scene are numbered from 1.
type Actor struct {
	workload.Client
	scene *Scene
	name  string
}

// Actor creates the next actor of the scene.
func (s *Scene) Actor(locker workload.Locker) Actor {
	s.actorCount++
	c := workload.Client{Number: s.actorCount, TTL: s.TTL, Patience: s.Patience, Locker: locker, Store: &s.Store, Log: s.Log}
	return Actor{c, s, s.Name}
}

// Within returns a copy of the actor that waits at most d for a lock.
func (a Actor) Within(d time.Duration) Actor {
	a.Patience = d
	return a
}

// On returns a copy of the actor that locks another name.
func (a Actor) On(name string) Actor {
	a.name = name
	return a
}

// Try asks for the lock, and returns nil if it got none.
func (a Actor) Try(how workload.How) *Hold {
	k, r := a.Acquire(a.scene.Ctx, a.name, how)
	if k == nil {
		return nil
	}
	h := &Hold{Held: k, Record: r, actor: a}
	a.scene.mu.Lock()
	defer a.scene.mu.Unlock()
	a.scene.holds = append(a.scene.holds, h)
	return h
}

// Gets is like Try, but ends the schedule with an error if the actor does not get the lock.
func (a Actor) Gets(how workload.How) *Hold {
	h := a.Try(how)
	a.scene.Given(h != nil, fmt.Sprintf("client %d acquires %q", a.Number, a.name))
	return h
}

// Fails is like Try, but ends the schedule with an error if the actor gets the lock.
func (a Actor) Fails(how workload.How) {
	a.scene.Given(a.Try(how) == nil, fmt.Sprintf("client %d fails to acquire %q", a.Number, a.name))
}

// Waits runs Try concurrently with the schedule. The returned function waits for the result.
func (a Actor) Waits(how workload.How) (got func() *Hold) {
	result := make(chan *Hold, 1)
	a.scene.Go(func() { result <- a.Try(how) })
	return func() *Hold { return <-result }
}

// Needs records whether the actor can acquire the lock within the bound. The checkers report a failure as a stuck lock.
func (a Actor) Needs(how workload.How, bound time.Duration) {
	stage.Recover(a.scene.Ctx, a.Locker, a.name, how, bound, a.scene.Log)
}

// Hold is a lock of an actor.
type Hold struct {
	Held    workload.Held
	Record  history.Record
	actor   Actor
	endOnce sync.Once
}

// Unlock releases the lock, unless h is nil or has ended. It sleeps first, because in simulated time the hold could
// otherwise have a length of zero.
func (h *Hold) Unlock() {
	if h != nil {
		h.endOnce.Do(func() {
			time.Sleep(10 * time.Millisecond)
			h.actor.Free(h.Held, h.Record)
		})
	}
}

// Crash records that the holder has died.
func (h *Hold) Crash() {
	h.endOnce.Do(func() {
		log := h.actor.Log
		h.Record.End = log.Now()
		h.Record.Until = log.At(h.Held.Until())
		h.Record.How = history.Crashed
		log.Add(h.Record)
	})
}
