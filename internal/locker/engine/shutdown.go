package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/node"
)

// The first Close or Shutdown starts one goroutine, which shuts the Locker down in these steps:
//
//  1. It ends all locks and calls, and releases their keys for as long as the nodes answer.
//  2. While a Shutdown is waiting, it repeats the releases that are still owed.
//  3. It closes the nodes, and gives the observer and the logger a moment to catch up.
//
// Every Close and Shutdown waits for that goroutine. An observer may call Close, so the goroutine never calls the
// observer itself, and waits for it only as long as [event.Queue.Flush] does.

const (
	// repetitionPause is the pause between two repetitions of the owed releases.
	repetitionPause = 250 * time.Millisecond

	// stragglerWait is how long a Shutdown waits for the remaining nodes after a majority has come back from an outage.
	// They usually return together, but the probe that finds one may come a second later than that of another.
	stragglerWait = 1500 * time.Millisecond
)

// shutdownState is what the calls of Close and Shutdown share.
type shutdownState struct {
	beginOnce sync.Once

	// firstStepDone and done are closed after the first step and after the last.
	firstStepDone chan struct{}
	done          chan struct{}

	// unreleased has the values that the shutdown has left on the nodes, and clientsErr is the result of closing the
	// clients. Both are set before done is closed.
	unreleased []claim.Unreleased
	clientsErr error

	// mu guards the fields below.
	mu sync.Mutex
	// waitingCalls counts the calls of Shutdown whose ctx has not ended.
	waitingCalls int
	// waitCtx ends with the last of those calls, through endWait.
	waitCtx context.Context
	endWait context.CancelFunc
}

// addWaitingCall makes the shutdown wait through an outage, until remove is called.
func (s *shutdownState) addWaitingCall() (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waitingCalls == 0 {
		s.waitCtx, s.endWait = context.WithCancel(context.Background())
	}
	s.waitingCalls++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.waitingCalls--
		if s.waitingCalls == 0 {
			s.endWait()
		}
	}
}

// waitContext returns a context that lasts while any Shutdown waits. isWaiting is false if none does.
func (s *shutdownState) waitContext() (ctx context.Context, isWaiting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waitCtx, s.waitingCalls > 0
}

// Close implements redlock.Locker.Close.
func (e *Engine) Close() error {
	s := &e.shutdown
	e.beginShutdown()
	<-s.done
	maxTTL := e.group.MaxTTL()
	expiresSoon := func(u claim.Unreleased) bool { return u.TTL <= maxTTL }
	long := slices.DeleteFunc(slices.Clone(s.unreleased), expiresSoon)
	return cmp.Or(e.unreleasedError(long, nil), s.clientsErr)
}

// Shutdown implements redlock.Locker.Shutdown.
func (e *Engine) Shutdown(ctx context.Context) error {
	s := &e.shutdown
	stopWaiting := s.addWaitingCall()
	e.beginShutdown()
	select {
	case <-s.done:
	case <-ctx.Done():
	}
	stopWaiting()
	// An application may pass the ctx that a signal has ended, and must still get all that Close does.
	<-s.firstStepDone
	if _, othersWait := s.waitContext(); othersWait {
		if unreleased := e.parts.Claims.Unreleased(); len(unreleased) > 0 {
			return e.unreleasedError(unreleased, ctx.Err())
		}
	}
	<-s.done
	return cmp.Or(e.unreleasedError(s.unreleased, ctx.Err()), s.clientsErr)
}

// beginShutdown marks the Locker as closed and starts the shutdown, unless that has been done. From then on no new
// attempt, held lock or catch-up job can begin. Every waiting call wakes up and undoes its own attempt.
func (e *Engine) beginShutdown() {
	e.shutdown.beginOnce.Do(func() {
		close(e.closing)
		e.stopIdleChecks()
		go e.runShutdown()
	})
}

func (e *Engine) runShutdown() {
	s := &e.shutdown
	e.releaseEverything()
	close(s.firstStepDone)
	e.waitOutOutage()
	s.unreleased = e.parts.Claims.Unreleased()

	var closings sync.WaitGroup
	for _, n := range e.group.OwnedNodes {
		closings.Go(n.Close)
	}
	closings.Wait()
	e.emitLastEvents()
	for _, client := range e.ownedClients {
		s.clientsErr = errors.Join(s.clientsErr, client.Close())
	}
	close(s.done)
}

// releaseEverything ends the held locks and the waiting calls. While the nodes answer, it waits until they have released
// all values and the waiters have left the queues. It then ends the subscriptions.
func (e *Engine) releaseEverything() {
	claims := e.parts.Claims.Tracked()
	failedEarlier := e.parts.Claims.Owed()
	for _, l := range e.parts.Held.Close() {
		e.backgroundEvents.Add(l.EmitReleaseByClose)
	}
	e.parts.Waiters.Close()

	ctx, cancel := e.whileNodesAnswer(context.Background())
	defer cancel()
	// Releases that have failed earlier are repeated now, since there may be no other chance.
	var repetitions sync.WaitGroup
	repetitions.Go(func() { e.repeatReleases(ctx, failedEarlier) })
	for _, c := range claims {
		select {
		case <-c.Gone():
		case <-ctx.Done():
		}
	}
	e.parts.Subscriptions.Close(ctx)
	repetitions.Wait()
}

// repeatReleases repeats the releases of the owed claims, and those that are pending on a node. It waits for the
// replies, or until ctx ends.
func (e *Engine) repeatReleases(ctx context.Context, owed []*claim.Claim) {
	var flushes sync.WaitGroup
	for _, n := range e.group.OwnedNodes {
		flushes.Go(func() { n.Flush(ctx) })
	}
	e.parts.Claims.RepeatReleases(ctx, owed)
	flushes.Wait()
}

// whileNodesAnswer returns a child of parent that lasts for a node timeout, and beyond that until every node is idle or
// has been silent for that long.
func (e *Engine) whileNodesAnswer(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		for wait := e.settings.NodeTimeout; wait > 0; wait = e.timeUntilSilence() {
			select {
			case <-time.After(wait):
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// timeUntilSilence returns how soon all nodes that have work would count as silent, if none answered any more.
func (e *Engine) timeUntilSilence() time.Duration {
	if len(e.group.OwnedNodes) == 0 {
		// A user's nodes show their progress only by their replies.
		return time.Until(e.parts.Claims.LastProgressAt().Add(e.settings.NodeTimeout))
	}
	var longest time.Duration
	for _, n := range e.group.OwnedNodes {
		longest = max(longest, time.Until(n.BusyUntil()))
	}
	return longest
}

// waitOutOutage repeats the releases until none is owed, for as long as a Shutdown waits. If none is owed to begin with,
// it returns at once, so that a dead minority delays nobody.
func (e *Engine) waitOutOutage() {
	if !e.owesReleases() {
		return
	}
	e.repeatReleasesWhile(e.owesReleases)
	deadline := time.Now().Add(stragglerWait)
	e.repeatReleasesWhile(func() bool {
		return time.Now().Before(deadline) && slices.ContainsFunc(e.group.OwnedNodes, (*node.Redis).HasPendingReleases)
	})
}

// owesReleases reports whether a name is still taken that a repeated release may free.
func (e *Engine) owesReleases() bool {
	return slices.ContainsFunc(e.parts.Claims.Unreleased(), func(u claim.Unreleased) bool { return !u.Permanent })
}

// repeatReleasesWhile repeats the failed releases for as long as isNeeded returns true and a Shutdown waits.
func (e *Engine) repeatReleasesWhile(isNeeded func() bool) {
	for isNeeded() {
		waitCtx, isWaiting := e.shutdown.waitContext()
		if !isWaiting {
			return
		}
		e.group.ProbeUrgently()
		select {
		case <-time.After(repetitionPause):
		case <-waitCtx.Done():
			continue // Another Shutdown may have begun meanwhile.
		}
		e.parts.Claims.FailUnansweredReleases()
		ctx, cancel := e.whileNodesAnswer(waitCtx)
		e.repeatReleases(ctx, e.parts.Claims.Owed())
		cancel()
	}
}

// emitLastEvents emits the events of a Locker whose nodes are closed, and waits for the observer and the logger.
func (e *Engine) emitLastEvents() {
	// A catch-up may be calling the observer, so the wait for it is limited in the same way.
	e.backgroundEvents.Add(e.parts.Fleet.Wait)
	e.reportAbandonedReleases()
	for _, n := range e.group.Nodes {
		e.emitInBackground(event.Event{Kind: event.NodeRemoved, Node: n.Addr()})
	}
	e.backgroundEvents.Flush()
	e.settings.Events.CloseLog()
}
