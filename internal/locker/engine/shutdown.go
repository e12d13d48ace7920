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
	"github.com/quorumlock/redlock/internal/nodeapi"
)

// The first Close or Shutdown starts one goroutine, which shuts the Locker down in these steps:
//
//  1. It ends all calls, cancels the contexts of the held locks, and waits for their holders to unlock them.
//  2. It leaves the remaining locks to expire, and waits for the releases for as long as the nodes answer.
//  3. While a Shutdown is waiting, it repeats the releases that are still owed.
//  4. It closes the nodes, and gives the observer and the logger a moment to catch up.
//
// Every Close and Shutdown waits for that goroutine. An observer may call Close, so the goroutine never calls the
// observer itself, and waits for it only as long as [event.Queue.Flush] does.

const (
	// unlockWait is how long the holders have to unlock, unless the deadline of a Shutdown allows more.
	unlockWait = 2 * time.Second

	// repetitionPause is the pause between two repetitions of the owed releases.
	repetitionPause = 250 * time.Millisecond

	// stragglerWait is how long a Shutdown waits for the remaining nodes after a majority has come back from an outage.
	// They usually return together, but the probe that finds one may come a second later than that of another.
	stragglerWait = 1500 * time.Millisecond
)

// shutdownState is what the calls of Close and Shutdown share.
type shutdownState struct {
	beginOnce sync.Once

	// unlockWaitOver is closed when unlockWait has passed. releasesDone and done are closed after the second step and
	// after the last.
	unlockWaitOver chan struct{}
	releasesDone   chan struct{}
	done           chan struct{}

	// notUnlocked has the names of the locks that were left to expire, and unreleased has the values whose release has
	// failed. clientsErr is the result of closing the clients. All are set before done is closed.
	notUnlocked []string
	unreleased  []claim.Unreleased
	clientsErr  error

	// Every Shutdown waits for the end of an outage, but only one with a deadline prolongs the wait for Unlock. Without
	// a deadline, it would hang on a lock that is held for the life of the process.
	awaitingNodes  waitingCalls
	awaitingUnlock waitingCalls
}

// Close implements redlock.Locker.Close.
func (e *Engine) Close() error {
	s := &e.shutdown
	e.beginShutdown()
	<-s.done
	maxTTL := e.group.MaxTTL()
	expiresSoon := func(u claim.Unreleased) bool { return u.TTL <= maxTTL }
	long := slices.DeleteFunc(slices.Clone(s.unreleased), expiresSoon)
	return cmp.Or(e.unreleasedError(s.notUnlocked, long, nil), s.clientsErr)
}

// Shutdown implements redlock.Locker.Shutdown.
func (e *Engine) Shutdown(ctx context.Context) error {
	s := &e.shutdown
	e.awaitShutdownOrContext(ctx)
	// An application may pass the ctx that a signal has ended, and must still get all that Close does. But it does not
	// wait for as long as another Shutdown does.
	select {
	case <-s.releasesDone:
	case <-s.unlockWaitOver:
		if _, othersWait := s.awaitingUnlock.context(); othersWait {
			if stillHeld := e.parts.Held.Names(); len(stillHeld) > 0 {
				return e.unreleasedError(stillHeld, nil, ctx.Err())
			}
		}
	}
	<-s.releasesDone
	if _, othersWait := s.awaitingNodes.context(); othersWait {
		if unreleased := e.parts.Claims.Unreleased(); len(unreleased) > 0 {
			return e.unreleasedError(s.notUnlocked, unreleased, ctx.Err())
		}
	}
	<-s.done
	return cmp.Or(e.unreleasedError(s.notUnlocked, s.unreleased, ctx.Err()), s.clientsErr)
}

// awaitShutdownOrContext begins the shutdown, and counts as a waiting call until it is done or ctx ends.
func (e *Engine) awaitShutdownOrContext(ctx context.Context) {
	s := &e.shutdown
	s.awaitingNodes.add()
	defer s.awaitingNodes.remove()
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		s.awaitingUnlock.add()
		defer s.awaitingUnlock.remove()
	}
	e.beginShutdown()
	select {
	case <-s.done:
	case <-ctx.Done():
	}
}

// beginShutdown marks the Locker as closed and starts the shutdown, unless that has been done. From then on no new
// attempt or held lock can begin. Every waiting call wakes up and undoes its own attempt.
func (e *Engine) beginShutdown() {
	e.shutdown.beginOnce.Do(func() {
		close(e.closing)
		e.stopIdleChecks()
		go e.runShutdown()
	})
}

func (e *Engine) runShutdown() {
	s := &e.shutdown
	e.parts.Held.Interrupt()
	e.parts.Waiters.Close()
	e.awaitUnlocks()
	e.parts.Held.ExtendToEndOfMinHolds()
	e.parts.Fleet.StopCatchUps()
	e.finishReleases()
	close(s.releasesDone)
	e.waitOutOutage()
	s.unreleased = e.parts.Claims.Unreleased()

	var closings sync.WaitGroup
	for _, n := range e.group.Nodes {
		closings.Go(n.Close)
	}
	closings.Wait()
	e.emitLastEvents()
	for _, client := range e.ownedClients {
		s.clientsErr = errors.Join(s.clientsErr, client.Close())
	}
	close(s.done)
}

// awaitUnlocks waits until no lock is left, or else for unlockWait and for every Shutdown that has a deadline.
func (e *Engine) awaitUnlocks() {
	drained := make(chan struct{})
	go func() {
		e.parts.Held.Wait() // LeaveAll ends this wait at the latest.
		close(drained)
	}()
	select {
	case <-drained:
		return
	case <-time.After(unlockWait):
	}
	close(e.shutdown.unlockWaitOver)
	for {
		waitCtx, isWaiting := e.shutdown.awaitingUnlock.context()
		if !isWaiting {
			return
		}
		select {
		case <-drained:
			return
		case <-waitCtx.Done():
		}
	}
}

// finishReleases leaves the remaining locks to expire. While the nodes answer, it waits until they have released all
// other values and the waiters have left the queues. It then ends the subscriptions.
func (e *Engine) finishReleases() {
	failedEarlier := e.parts.Claims.Owed()
	e.shutdown.notUnlocked = e.parts.Held.LeaveAll(&e.backgroundEvents)
	claims := e.parts.Claims.Tracked()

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
	for _, n := range e.group.Nodes {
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
	var longest time.Duration
	for _, n := range e.group.Nodes {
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
		return time.Now().Before(deadline) && slices.ContainsFunc(e.group.Nodes, nodeapi.Node.HasPendingReleases)
	})
}

// owesReleases reports whether a name is still taken that a repeated release may free.
func (e *Engine) owesReleases() bool {
	return slices.ContainsFunc(e.parts.Claims.Unreleased(), func(u claim.Unreleased) bool { return !u.Permanent })
}

// repeatReleasesWhile repeats the failed releases for as long as isNeeded returns true and a Shutdown waits.
func (e *Engine) repeatReleasesWhile(isNeeded func() bool) {
	for isNeeded() {
		waitCtx, isWaiting := e.shutdown.awaitingNodes.context()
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
