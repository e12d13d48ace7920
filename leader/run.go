package leader

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/held"
)

// Callbacks are the functions that Run calls. Each may be nil.
type Callbacks struct {
	// OnStartedLeading is called in its own goroutine when the candidate leads. ctx is a
	// child of the ctx of Run, and also ends when the lock is lost or resigned. Return soon then,
	// since the next leader waits for that. Returning earlier does not end the term;
	// [Term.Resign] does.
	OnStartedLeading func(ctx context.Context, term *Term)
	// OnStoppedLeading is called once for each term, when it is over. If the lock is
	// lost, that is at its Until at the latest, even if OnStartedLeading is still
	// running. So it is called before anybody else can lead. After a resignation, the
	// next leader may lead already.
	OnStoppedLeading func()
	// OnNewLeader is called with the identity of each new leader, including this
	// candidate. There is one call at a time. It may miss a short term, see Observe.
	OnNewLeader func(identity string)
}

// ErrStillWorking: ctx has ended and the term is over, but OnStartedLeading has not
// returned.
var ErrStillWorking = errors.New("leader: its term is over, and OnStartedLeading has not returned")

// Run stands for election again and again until ctx ends, and calls the Callbacks. It
// returns
//
//   - nil when ctx has ended. If this candidate led, OnStartedLeading has returned and
//     the candidate has resigned, so that the next one leads at once;
//   - ErrStillWorking if OnStartedLeading did not return before the Until that the
//     lock had when ctx ended, nor within a second of the end of the term. The candidate
//     has resigned all the same;
//   - an error of Campaign if waiting cannot help: a wrong name or password, or a
//     Locker that was closed.
//
// After a lost term, Run stands for election again as soon as OnStartedLeading has
// returned.
func (e *Election) Run(ctx context.Context, c Callbacks) error {
	var observer sync.WaitGroup
	defer observer.Wait()
	observed, stop := context.WithCancel(ctx)
	defer stop()
	turn := make(chan struct{}, 1)
	if c.OnNewLeader != nil {
		observer.Go(func() {
			for who := range e.observe(observed, turn) {
				if who != "" {
					c.OnNewLeader(who)
				}
			}
		})
	}
	for ctx.Err() == nil {
		term, err := e.Campaign(ctx)
		switch {
		case ctx.Err() != nil && err != nil:
			return nil
		case err != nil:
			return err
		}
		hint(turn)
		err = term.lead(ctx, c)
		hint(turn)
		if err != nil {
			return err
		}
	}
	return nil
}

// hint makes the observer look at once, unless it is about to.
func hint(turn chan<- struct{}) {
	select {
	case turn <- struct{}{}:
	default:
	}
}

// lead returns when the term is over and OnStartedLeading has returned. If
// OnStartedLeading is still running when ctx has ended and the term is over, lead returns
// ErrStillWorking.
func (t *Term) lead(ctx context.Context, c Callbacks) error {
	// The callback gets the context that Do would give it: a child of ctx that also ends with the lock.
	work, stop := held.NewWorkContext(ctx, t.lock.Context(), (*held.Handle)(t.lock))
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c.OnStartedLeading != nil {
			c.OnStartedLeading(work, t)
		}
	}()

	<-work.Done()
	if t.lock.Err() == nil { // ctx has ended, not the lock
		t.retire(ctx, done)
	}
	if c.OnStoppedLeading != nil {
		c.OnStoppedLeading()
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	late := time.NewTimer(grace)
	defer late.Stop()
	select {
	case <-done:
		return nil
	case <-late.C:
		return ErrStillWorking
	}
}

// grace is for work that is just returning when ctx ends and the term is over.
const grace = time.Second

// retire resigns when the work is done, or at the Until that the lock has at the call.
// The lock goes on renewing itself meanwhile.
func (t *Term) retire(ctx context.Context, done <-chan struct{}) {
	patience := time.NewTimer(time.Until(t.lock.Until()))
	defer patience.Stop()
	select {
	case <-done:
	case <-patience.C:
	case <-t.Context().Done(): // the lock was lost meanwhile
		return
	}
	bound, cancel := context.WithDeadline(context.WithoutCancel(ctx), t.lock.Until())
	defer cancel()
	_ = t.Resign(bound) // a key whose release was not confirmed expires with its TTL
}
