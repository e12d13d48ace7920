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
	// firstBatchTakenAt is when a batch last entered an empty window.
	firstBatchTakenAt time.Time
	// restartsAfterProcessStall counts how often, since the last reply, the timeout was restarted because this process
	// stalled.
	restartsAfterProcessStall int
	// alarm rings when the oldest call may be overdue.
	alarm
}

// monotonicNow is time.Now for a time that is only compared with others. It costs half as much, because it does not read
// the wall clock.
func (n *Node) monotonicNow() time.Time { return n.madeAt.Add(time.Since(n.madeAt)) }

// deadlineLocked returns when a call that was queued at the given time is overdue, unless it has patience.
func (n *Node) deadlineLocked(queuedAt time.Time) time.Time {
	deadline := latest(queuedAt, n.timeouts.silentSince).Add(n.options.Timeout)
	return latest(queuedAt, earliest(deadline, n.failsFastFromLocked()))
}

// callDeadlineLocked returns when the timer must look at a call next.
func (n *Node) callDeadlineLocked(c *call) time.Time {
	deadline := n.deadlineLocked(c.queuedAt)
	if patience := n.patienceOf(c); c.waitsOutStall && patience.Lasts() {
		return latest(deadline, c.queuedAt.Add(patience.Limit))
	}
	return deadline
}

// windowDeadlineLocked returns when the window is given up. oldest has its oldest unanswered batch.
func (n *Node) windowDeadlineLocked(oldest *worker) time.Time {
	if n.waitsOutStalls() {
		return n.stallDeadlineLocked()
	}
	return n.deadlineLocked(oldest.newestQueuedAt)
}

// timesOutLocked reports whether a call must fail now. A call that is past its node timeout but has patience begins to
// wait out the stall instead.
func (n *Node) timesOutLocked(c *call, now time.Time) bool {
	if !c.waitsOutStall && !now.Before(n.deadlineLocked(c.queuedAt)) {
		c.waitsOutStall = n.patienceOf(c).NotifyOfEnd(n.handleEndOfPatience)
	}
	return !now.Before(n.callDeadlineLocked(c))
}

// handleEndOfPatience has the timer look at the calls. If the patience of many ends at once, one look serves them all.
func (n *Node) handleEndOfPatience() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.timeouts.ringBy(time.Now())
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
	n.timeouts.silentSince = time.Now()
	return true
}

// handleTimeout fails the overdue calls, even if the client library has not returned.
func (n *Node) handleTimeout() {
	// Yield first: the results may have arrived, while their worker goroutine still waits for a CPU.
	for range 3 {
		runtime.Gosched()
	}
	n.mu.Lock()
	n.timeouts.isRunning = false
	if n.closed {
		n.mu.Unlock()
		return
	}
	n.failOverdueLocked(time.Now())
	n.startWorkerLocked()
	n.signalWriteProgressLocked()
	n.armTimeoutIfAnyLocked()
	n.unlockAndRunCallbacks()
}

// armTimeoutIfAnyLocked makes sure that the timer fires by the next deadline, if there is one.
func (n *Node) armTimeoutIfAnyLocked() {
	if deadline, ok := n.nextDeadlineLocked(); ok {
		n.timeouts.ringBy(deadline)
	}
}

// failOverdueLocked fails every call whose deadline has passed, and abandons the window if its oldest
// batch is overdue as a whole.
func (n *Node) failOverdueLocked(now time.Time) {
	if n.timeouts.restartsAfterProcessStall < maxRestartsAfterProcessStall && n.processStalledLocked(now) {
		n.timeouts.restartsAfterProcessStall++
		n.timeouts.silentSince = now
	}
	if n.isBatchSilentLocked(now) {
		n.reportSilenceLocked()
	}
	timeoutErr, _ := n.facts.Explain(nodeerror.ErrTimeout)
	if oldest := n.window.oldestUnanswered(); oldest != nil && !now.Before(n.windowDeadlineLocked(oldest)) {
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
	if n.failsFastLocked(now) {
		cutoff = now
	}
	n.priorityRenewals.removeMatchingQueuedBefore(cutoff, failIfLate)
	n.queue.removeMatchingQueuedBefore(cutoff, failIfLate)
}

// timeOutCallLocked answers a call whose batch goes on. An acquire that has waited out a stall in vain, and
// still has no connection, is left out of that batch. Its caller then knows that no key can be left here. Any other
// acquire may belong to a lock that is held, and so is worth sending late.
func (w *worker) timeOutCallLocked(c *call, err error) {
	n := w.node
	if w.blocksCaller.Load() {
		n.interruptClient()
	}
	if c.handler == nil {
		return
	}
	waitedInVain := c.waitsOutStall && !c.outcomeDecidedByOtherNodes()
	c.givenUpDuringHandshake = waitedInVain && c.maySetKey() && w.stage == stageConnecting
	n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Sent: !c.givenUpDuringHandshake, Err: err})
}

func (n *Node) reportSilenceLocked() {
	if n.options.onSilence != nil {
		n.options.onSilence()
	}
}

// giveUpWindowLocked abandons the window, and fails its calls with a time-out.
func (n *Node) giveUpWindowLocked(now time.Time) {
	timeoutErr, _ := n.facts.Explain(nodeerror.ErrTimeout)
	for _, c := range n.abandonWindowLocked() {
		n.failCallLocked(c, timeoutErr, false, now)
	}
	n.recordFailedBatchLocked(nodeerror.ErrTimeout)
}

// processStalledLocked reports whether a deadline was missed because this process was slow, not the node. Either
// the timer fired much too late, or a worker got no CPU while the server had nothing to answer.
func (n *Node) processStalledLocked(now time.Time) bool {
	deadline, ok := n.nextDeadlineLocked()
	if !ok || now.Before(deadline) {
		return false
	}
	workerIsSlow := n.waitsForWorkerLocked() && !n.breaker.LastBatchFailed()
	// A call whose patience has just ended is long past its deadline, although the timer is on time.
	due := latest(deadline, n.timeouts.at)
	return workerIsSlow || now.Sub(due) > n.options.Timeout/4
}

// waitsForWorkerLocked reports whether the next step is up to a worker, and not to the server.
func (n *Node) waitsForWorkerLocked() bool {
	if n.window.isEmpty() {
		return n.workerIsStarting
	}
	return !n.window.first().awaitsServer()
}

// nextDeadlineLocked returns the earliest deadline of an unanswered call, or of the window
// as a whole. ok is false if there is neither.
func (n *Node) nextDeadlineLocked() (deadline time.Time, ok bool) {
	if oldest := n.window.oldestUnanswered(); oldest != nil {
		deadline = n.windowDeadlineLocked(oldest)
	}
	for c := range n.window.calls {
		if c.handler != nil {
			deadline = earliest(deadline, n.callDeadlineLocked(c))
		}
	}
	for _, queue := range []callQueue{n.queue, n.priorityRenewals} {
		for _, c := range queue {
			deadline = earliest(deadline, n.callDeadlineLocked(c))
			if !c.waitsOutStall {
				break // The calls behind this one are younger.
			}
		}
	}
	return deadline, !deadline.IsZero()
}
