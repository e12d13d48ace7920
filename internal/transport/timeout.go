package transport

import (
	"runtime"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxRestartsAfterProcessStall limits how often in a row the node timeout is restarted because this process, not the
// node, was stalled.
const maxRestartsAfterProcessStall = 2

// timeoutState tracks the node timeout (R7). The timeout of a call runs from when it was queued or
// from the server's last reply, whichever is later. So a node that keeps replying never counts as
// silent, however long its queue is.
type timeoutState struct {
	// silentSince is the time from which the node's silence is counted, usually that of its last reply.
	silentSince time.Time
	// restartsAfterProcessStall counts how often, since the last reply, the timeout was restarted because this process
	// stalled.
	restartsAfterProcessStall int
	// timer fires when the oldest call may be overdue.
	timer *time.Timer
	// timerRunning says that timer is running.
	timerRunning bool
}

// deadlineLocked returns when a call that was queued at the given time is overdue.
func (n *Node) deadlineLocked(queuedAt time.Time) time.Time {
	start := queuedAt
	if n.timeouts.silentSince.After(start) {
		start = n.timeouts.silentSince
	}
	return start.Add(n.options.Timeout)
}

// isOverdueLocked reports whether a call that was queued at the given time has timed out.
func (n *Node) isOverdueLocked(queuedAt, now time.Time) bool {
	return !now.Before(n.deadlineLocked(queuedAt))
}

// restartTimeoutIfActive restarts the node timeout after an intermediate reply, such as a step of a handshake. It does
// nothing and returns false if w is no longer the active worker.
func (n *Node) restartTimeoutIfActive(w *worker) (active bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.activeWorker != w {
		return false
	}
	n.timeouts.silentSince = time.Now()
	return true
}

// armTimeoutLocked starts the timer for a deadline. A running timer is left alone, because it was
// started for an older call.
func (n *Node) armTimeoutLocked(deadline time.Time) {
	if n.timeouts.timerRunning {
		return
	}
	n.timeouts.timerRunning = true
	if n.timeouts.timer == nil {
		n.timeouts.timer = time.AfterFunc(time.Until(deadline), n.handleTimeout)
	} else {
		n.timeouts.timer.Reset(time.Until(deadline))
	}
}

// handleTimeout fails the overdue calls, even if the client library has not returned.
func (n *Node) handleTimeout() {
	// Yield first: the results may have arrived, while their worker goroutine still waits for a CPU.
	for range 3 {
		runtime.Gosched()
	}
	n.mu.Lock()
	n.timeouts.timerRunning = false
	if n.closed {
		n.mu.Unlock()
		return
	}
	n.failOverdueLocked(time.Now())
	n.startWorkerLocked()
	if deadline, ok := n.nextDeadlineLocked(); ok {
		n.armTimeoutLocked(deadline)
	}
	n.unlockAndRunCallbacks()
}

// failOverdueLocked fails every call whose deadline has passed, and abandons the worker if its whole
// batch is overdue.
func (n *Node) failOverdueLocked(now time.Time) {
	if n.timeouts.restartsAfterProcessStall < maxRestartsAfterProcessStall && n.processStalledLocked(now) {
		n.timeouts.restartsAfterProcessStall++
		n.timeouts.silentSince = now
	}
	timeoutErr, _ := n.explainError(nodeerror.ErrTimeout)
	if n.activeWorker != nil && len(n.inFlight) > 0 && n.isOverdueLocked(n.newestInFlightQueuedAt, now) {
		batch := n.abandonWorkerLocked()
		for _, c := range batch {
			n.failCallLocked(c, timeoutErr, false, now)
		}
		n.recordFailedBatchLocked(nodeerror.ErrTimeout)
	}
	for _, c := range n.inFlight {
		if n.isOverdueLocked(c.queuedAt, now) {
			n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: timeoutErr})
		}
	}
	// A queued call normally gets more time whenever the node replies. A call whose outcome the other nodes have
	// decided does not. Otherwise a slow node's queue would grow without limit.
	failIfLate := func(c *call) bool {
		late := c.outcomeDecidedByOtherNodes() || n.isOverdueLocked(c.queuedAt, now)
		if late {
			n.failCallLocked(c, timeoutErr, false, now)
		}
		return late
	}
	cutoff := now.Add(-n.options.Timeout)
	n.priorityRenewals.removeMatchingQueuedBefore(cutoff, failIfLate)
	n.queue.removeMatchingQueuedBefore(cutoff, failIfLate)
}

// processStalledLocked reports whether a deadline was missed because this process was slow, not the node. Either
// the timer fired much too late, or the worker got no CPU between two batches.
func (n *Node) processStalledLocked(now time.Time) bool {
	deadline, ok := n.nextDeadlineLocked()
	if !ok || now.Before(deadline) {
		return false
	}
	betweenBatches := n.activeWorker != nil && len(n.inFlight) == 0 && n.breaker.FailedBatches == 0
	return betweenBatches || now.Sub(deadline) > n.options.Timeout/4
}

// nextDeadlineLocked returns the earliest deadline of an unanswered call, or of the batch in flight
// as a whole. ok is false if there is neither.
func (n *Node) nextDeadlineLocked() (deadline time.Time, ok bool) {
	oldest := n.newestInFlightQueuedAt
	ok = len(n.inFlight) > 0
	headOfQueue := n.queue[:min(len(n.queue), 1)]
	headOfPriorityQueue := n.priorityRenewals[:min(len(n.priorityRenewals), 1)]
	for _, calls := range []callQueue{n.inFlight, headOfQueue, headOfPriorityQueue} {
		for _, c := range calls {
			needsTimeout := c.onReply != nil || !c.sent
			if needsTimeout && (!ok || c.queuedAt.Before(oldest)) {
				oldest = c.queuedAt
				ok = true
			}
		}
	}
	return n.deadlineLocked(oldest), ok
}
