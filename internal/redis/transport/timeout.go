package transport

import (
	"runtime"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// monotonicNow is time.Now for a time that is only compared with others. It costs half as much, because it does not read
// the wall clock.
func (n *Node) monotonicNow() time.Time { return n.madeAt.Add(time.Since(n.madeAt)) }

// timesOutLocked reports whether a call must fail now. A call that is past its node timeout but has a StallTimeout
// begins to wait out the stall instead.
func (n *Node) timesOutLocked(c *call, now time.Time) bool {
	if !c.waitsOutStall && !now.Before(n.deadlines.withoutStallTimeout(n.window, c.queuedAt)) {
		c.waitsOutStall = n.deadlines.stallTimeoutOf(c).NotifyOfEnd(n.handleEndOfStallTimeout)
	}
	return !now.Before(n.deadlines.forCall(n.window, c))
}

// handleEndOfStallTimeout makes the timer check the calls. Stall timeouts that end together share one check.
func (n *Node) handleEndOfStallTimeout() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.deadlines.alarm.ringBy(time.Now())
	}
}

// restartTimeoutIfCurrent restarts the node timeout after an intermediate reply, such as a step of a handshake. It does
// nothing and returns false if the window was abandoned.
func (n *Node) restartTimeoutIfCurrent(win *window) (isCurrent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if win != n.window {
		return false
	}
	n.deadlines.restart(time.Now())
	return true
}

// handleTimeout fails the overdue calls, even if the client library has not returned.
func (n *Node) handleTimeout() {
	// Yield first: the results may have arrived, while their worker goroutine still waits for a CPU.
	for range 3 {
		runtime.Gosched()
	}
	n.mu.Lock()
	now := time.Now()
	n.noticeFreezeLocked(now)
	n.deadlines.alarm.isRunning = false
	if n.closed {
		n.mu.Unlock()
		return
	}
	n.failOverdueLocked(now)
	n.startHeartbeatIfNeededLocked(now)
	n.startWorkerLocked()
	n.signalWriteProgressLocked()
	n.armTimeoutIfAnyLocked()
	n.unlockAndRunCallbacks()
}

// armTimeoutIfAnyLocked makes sure that the timer fires by the next deadline, if there is one.
func (n *Node) armTimeoutIfAnyLocked() {
	n.deadlines.alarm.ringBy(n.deadlines.next(n.window, &n.queues))
}

// failOverdueLocked fails every call whose deadline has passed, and abandons the window if its oldest
// batch is overdue as a whole.
func (n *Node) failOverdueLocked(now time.Time) {
	workerIsSlow := n.waitsForWorkerLocked() && !n.breaker.LastBatchFailed()
	n.deadlines.excuseProcessStall(n.deadlines.next(n.window, &n.queues), workerIsSlow, now)
	if n.deadlines.isBatchSilent(n.window, now) {
		n.reportSilenceLocked()
	}
	timeoutErr, _ := n.facts.Explain(nodeerror.ErrTimeout)
	if deadline := n.deadlines.forWindow(n.window); !deadline.IsZero() && !now.Before(deadline) {
		n.giveUpWindowLocked(now)
	}
	for _, w := range n.window.workers {
		for _, c := range w.batch {
			if n.timesOutLocked(c, now) {
				w.timeOutCallLocked(c, timeoutErr)
			}
		}
	}
	// A queued call normally gets more time whenever the node replies. A call whose outcome the other nodes have
	// decided does not. Otherwise a slow node's queue would grow without limit.
	failIfLate := func(c *call) bool {
		late := c.outcomeDecidedByOtherNodes() || n.timesOutLocked(c, now)
		if late {
			n.failCallLocked(c, timeoutErr, false, now)
		}
		return late
	}
	cutoff := now.Add(-n.options.Timeout)
	if n.deadlines.failsFast(n.window, now) {
		cutoff = now
	}
	n.queues.removeMatchingQueuedBefore(cutoff, failIfLate)
}

// timeOutCallLocked answers a call whose batch is still in progress. An acquire that has waited out a stall in vain,
// and still has no connection, is left out of that batch. Its caller then knows that no key can be left here. Any other
// acquire may belong to a lock that is held, and so is worth sending late.
func (w *worker) timeOutCallLocked(c *call, err error) {
	n := w.node
	if c.handler == nil {
		return
	}
	waitedInVain := c.waitsOutStall && !c.outcomeDecidedByOtherNodes()
	c.givenUpDuringHandshake = waitedInVain && c.maySetKey() && w.stage == stageConnecting
	n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Sent: !c.givenUpDuringHandshake, Err: err})
}

func (n *Node) reportSilenceLocked() {
	if n.hooks.onSilence != nil {
		n.hooks.onSilence()
	}
}

// giveUpWindowLocked abandons the window, and fails its calls with a timeout.
func (n *Node) giveUpWindowLocked(now time.Time) {
	timeoutErr, _ := n.facts.Explain(nodeerror.ErrTimeout)
	for _, c := range n.abandonWindowLocked() {
		n.failCallLocked(c, timeoutErr, false, now)
	}
	n.recordFailedBatchLocked(nodeerror.ErrTimeout)
}

// waitsForWorkerLocked reports whether the next step is up to a worker, and not to the server.
func (n *Node) waitsForWorkerLocked() bool {
	if n.window.isEmpty() {
		return n.workers.oneIsStarting
	}
	return !n.window.first().awaitsServer()
}
