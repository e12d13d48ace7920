package leader

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
)

// Callbacks are the functions that [Election.RunGracefully] and [Election.Run] call. Each may be nil.
type Callbacks struct {
	// OnStartedLeading is called in its own goroutine when the candidate leads. ctx is a
	// child of the caller's ctx, and is also cancelled when the lock is lost or resigned. The callback
	// should then finish its work and return. Returning earlier does not end the term;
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

// ErrStillWorking is returned by Run and RunGracefully if ctx is cancelled and the term is over, but
// OnStartedLeading has not returned.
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
//
// Run resigns within one TTL of the cancellation, so a slow OnStartedLeading can overlap
// with the next leader. Use [Election.RunGracefully] to prevent that.
func (e *Election) Run(ctx context.Context, c Callbacks) error {
	return e.run(ctx, c, drainWithinValidity)
}

// RunGracefully campaigns and calls the Callbacks like [Election.Run], but after ctx is
// cancelled it keeps renewing the lock until OnStartedLeading returns. It then resigns and
// returns nil. There is no time limit: a callback that never returns blocks the other
// candidates until the process exits or the Locker is closed.
//
// The lock can still be lost during shutdown. The callback's ctx is already cancelled by
// then, so use [Term.Context] for the remaining work. If the callback is still running a
// second after its term has ended, RunGracefully returns [ErrStillWorking], and the
// application should exit. Other errors are the same as for Run.
func (e *Election) RunGracefully(ctx context.Context, c Callbacks) error {
	return e.run(ctx, c, drainUntilDone)
}

// drainPolicy determines how long a leader keeps its lock for OnStartedLeading after ctx is cancelled.
type drainPolicy int

const (
	// drainWithinValidity resigns no later than the Until that the lock had at the cancellation.
	drainWithinValidity drainPolicy = iota
	// drainUntilDone resigns only after the callback has returned.
	drainUntilDone
)

// run implements Run and RunGracefully.
func (e *Election) run(ctx context.Context, c Callbacks, policy drainPolicy) error {
	var observer sync.WaitGroup
	defer observer.Wait()
	observed, stop := context.WithCancel(ctx)
	defer stop()
	refresh := make(chan struct{}, 1)
	if c.OnNewLeader != nil {
		observer.Go(func() {
			for identity := range e.observe(observed, refresh) {
				if identity != "" {
					c.OnNewLeader(identity)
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
		requestLeaderCheck(refresh)
		err = term.runLeaderCallbacks(ctx, c, policy)
		requestLeaderCheck(refresh)
		if err != nil {
			return err
		}
	}
	return nil
}

// requestLeaderCheck makes the goroutine that calls OnNewLeader ask for the leader at once, instead of at its next
// tick. It does nothing if such a request is already pending.
func requestLeaderCheck(refresh chan<- struct{}) {
	select {
	case refresh <- struct{}{}:
	default:
	}
}

// runLeaderCallbacks runs the callbacks of one term, and returns when the term is over and OnStartedLeading has
// returned. Once ctx has ended too, it waits only for callbackReturnGracePeriod, and then returns ErrStillWorking.
func (t *Term) runLeaderCallbacks(ctx context.Context, c Callbacks, policy drainPolicy) error {
	// The callback's context is a child of ctx that also ends with the lock, as in Locker.Do.
	work, stop := held.NewWorkContext(ctx, t.lock.Context(), opaque.Value(t.lock))
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c.OnStartedLeading != nil {
			c.OnStartedLeading(work, t)
		}
	}()

	<-work.Done()
	if t.lock.Err() == nil {
		// The lock is still held, so the work was stopped by the end of ctx.
		t.resignAfterWork(ctx, done, policy)
	}
	if c.OnStoppedLeading != nil {
		c.OnStoppedLeading()
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	graceTimer := time.NewTimer(callbackReturnGracePeriod)
	defer graceTimer.Stop()
	select {
	case <-done:
		return nil
	case <-graceTimer.C:
		return ErrStillWorking
	}
}

// callbackReturnGracePeriod is how long Run still waits for OnStartedLeading after ctx has ended and the term is
// over, since the callback may be just about to return.
const callbackReturnGracePeriod = time.Second

// resignAfterWork resigns when done is closed, or earlier if the policy sets a limit. The lock is renewed meanwhile.
func (t *Term) resignAfterWork(ctx context.Context, done <-chan struct{}, policy drainPolicy) {
	var timeout <-chan time.Time
	if policy == drainWithinValidity {
		timeout = time.After(time.Until(t.lock.Until()))
	}
	select {
	case <-done:
	case <-timeout:
	case <-t.Context().Done():
		// The lock has ended in the meantime, so there is nothing to resign from.
		return
	}
	resignCtx, cancel := context.WithDeadline(context.WithoutCancel(ctx), t.lock.Until())
	defer cancel()
	// The error is ignored, because the Locker repeats the release, and its Shutdown reports one that is still owed.
	_ = t.Resign(resignCtx)
}
