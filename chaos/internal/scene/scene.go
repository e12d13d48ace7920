// Package scene plays directed schedules: Go functions in which clients take their turns,
// and record what they do as those of a workload would.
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
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/redlock"
)

// Scene is one play of a schedule.
type Scene struct {
	Name     string        // of the lock, and
	Patience time.Duration // of its actors, unless they are told otherwise
	TTL      time.Duration

	Ctx    context.Context
	Log    *history.Log
	Store  workload.Memory
	Beside sync.WaitGroup // what goes on beside the schedule

	actors int
	ends   []func()
	mu     sync.Mutex
	holds  []*Hold
	err    error
}

// Play runs a schedule, and ends what that has begun. An error says that it shows nothing.
func (s *Scene) Play(ctx context.Context, schedule func()) ([]history.Record, error) {
	ctx, stop := context.WithCancel(ctx)
	s.Ctx, s.Log = ctx, history.NewLog(nil)
	var main sync.WaitGroup
	main.Go(schedule) // Check may end its goroutine
	main.Wait()
	s.Finish()
	stop()
	for _, end := range slices.Backward(s.ends) {
		end()
	}
	return s.Log.Records(), s.err
}

// Defer has end called after the schedule.
func (s *Scene) Defer(end func()) { s.ends = append(s.ends, end) }

// Check ends the schedule if there is an error, as t.Fatal ends a test.
func (s *Scene) Check(err error) {
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.err = errors.Join(s.err, err)
		runtime.Goexit()
	}
}

// Given ends the schedule unless a premise of it is true.
func (s *Scene) Given(is bool, premise string) {
	if !is {
		s.Check(fmt.Errorf("the schedule takes for granted that %s", premise))
	}
}

// Bootstrap lets a guarded majority vote at once. A busy machine may keep a real node from answering for a while.
func (s *Scene) Bootstrap(l *redlock.Locker) {
	err := l.Bootstrap(s.Ctx)
	for end := time.Now().Add(5 * s.TTL); errs.BootstrapMayHaveStalled(err) && time.Now().Before(end); {
		time.Sleep(s.TTL / 40)
		err = l.Bootstrap(s.Ctx)
	}
	s.Check(err)
}

// Go does something beside the schedule, and gives it time to get under way.
func (s *Scene) Go(f func()) {
	s.Beside.Go(f)
	time.Sleep(s.TTL / 20)
}

// Finish unlocks all that is held, the latest first, and so what is got beside the schedule then.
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

// Bound is within which time a lock has to be had that nobody rightly holds.
func (s *Scene) Bound() time.Duration { return stage.Bound(fault.Plan{TTL: s.TTL, MaxTTL: s.TTL}) }

// Actor is a client. The first of a scene has the number 1.
type Actor struct {
	workload.Client
	s    *Scene
	name string
}

// Actor makes the next one.
func (s *Scene) Actor(locker workload.Locker) Actor {
	s.actors++
	c := workload.Client{Number: s.actors, TTL: s.TTL, Patience: s.Patience, Locker: locker, Store: &s.Store, Log: s.Log}
	return Actor{c, s, s.Name}
}

// Within is the actor with another patience.
func (a Actor) Within(d time.Duration) Actor {
	a.Patience = d
	return a
}

// On is the actor at another name.
func (a Actor) On(name string) Actor {
	a.name = name
	return a
}

// Try asks for the lock, and returns nil if it got none.
func (a Actor) Try(how workload.How) *Hold {
	k, r := a.Acquire(a.s.Ctx, a.name, how)
	if k == nil {
		return nil
	}
	h := &Hold{Held: k, Record: r, by: a}
	a.s.mu.Lock()
	defer a.s.mu.Unlock()
	a.s.holds = append(a.s.holds, h)
	return h
}

// Gets is a Try that has to succeed, or the schedule shows nothing.
func (a Actor) Gets(how workload.How) *Hold {
	h := a.Try(how)
	a.s.Given(h != nil, fmt.Sprintf("client %d gets %q", a.Number, a.name))
	return h
}

// Fails is a Try that must not.
func (a Actor) Fails(how workload.How) {
	a.s.Given(a.Try(how) == nil, fmt.Sprintf("client %d does not get %q", a.Number, a.name))
}

// Waits is a Try beside the schedule. got waits for what comes of it.
func (a Actor) Waits(how workload.How) (got func() *Hold) {
	result := make(chan *Hold, 1)
	a.s.Go(func() { result <- a.Try(how) })
	return func() *Hold { return <-result }
}

// Needs records whether the lock can be had within the bound: if not, it is stuck.
func (a Actor) Needs(how workload.How, bound time.Duration) {
	stage.Recover(a.s.Ctx, a.Locker, a.name, how, bound, a.s.Log)
}

// Hold is a lock of an actor.
type Hold struct {
	Held   workload.Held
	Record history.Record
	by     Actor
	end    sync.Once
}

// Unlock ends a hold, if there is one. It waits for a moment, or in a bubble the hold might have no length.
func (h *Hold) Unlock() {
	if h != nil {
		h.end.Do(func() {
			time.Sleep(10 * time.Millisecond)
			h.by.Free(h.Held, h.Record)
		})
	}
}

// Crash records that the holder has died.
func (h *Hold) Crash() {
	h.end.Do(func() {
		h.Record.End, h.Record.Until, h.Record.How = h.by.Log.Now(), h.by.Log.At(h.Held.Until()), history.Crashed
		h.by.Log.Add(h.Record)
	})
}
