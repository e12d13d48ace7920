package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// An application may exit right after an Unlock, and a release that was not written by then never reaches the server.
// So Unlock waits for the writes that need no help from the server.

// socketWriteState is what a Node needs to tell when its requests are written.
type socketWriteState struct {
	// nextWriteIsBatch is true if the next write that a driver.WriteReporter reports carries a batch of requests rather
	// than a handshake. It is used without Node.mu.
	nextWriteIsBatch atomic.Bool
	// progress wakes the callers of AwaitReleaseWritten, and waitingCallers counts them.
	progress       sync.Cond
	waitingCallers int
}

// AwaitReleaseWritten waits until the release of a value has been written to the socket. If the client
// does not report its writes, it waits for the reply instead. It does not wait for a release that stays
// queued behind unanswered requests, nor for a node that has long been silent, and never longer than a node timeout.
func (n *Node) AwaitReleaseWritten(value string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var deadline time.Time
	for n.isReleaseImminentLocked(value) {
		now := n.monotonicNow()
		if deadline.IsZero() {
			deadline = now.Add(n.options.Timeout) // Making a new connection may take longer.
		}
		if !now.Before(deadline) || n.deadlines.failsFast(n.window, now) {
			return
		}
		n.deadlines.alarm.ringBy(deadline)
		n.socketWrite.waitingCallers++
		n.socketWrite.progress.Wait()
		n.socketWrite.waitingCallers--
	}
}

// isReleaseImminentLocked reports whether the release of a value is in a batch that is being written, or in the next
// one if that does not wait for the server.
func (n *Node) isReleaseImminentLocked(value string) bool {
	win := n.window
	isRelease := func(c *call) bool { return protocol.IsRelease(c.req.Op) && c.req.Value == value }
	if !win.isEmpty() && !win.last().isWritten && slices.ContainsFunc(win.last().batch, isRelease) {
		return true
	}
	nextBatchIsDue := n.workers.oneIsStarting || !win.isEmpty() && win.oldestUnanswered() == nil
	return nextBatchIsDue && n.queues.ordinary.nextBatchContains(isRelease)
}

// signalWriteProgressLocked wakes the callers of AwaitReleaseWritten, because a batch was written or will not be, or their
// time may be over.
func (n *Node) signalWriteProgressLocked() { n.socketWrite.progress.Broadcast() }

// handleWritten is called by a driver.DuplexConn when it has written the worker's pipeline.
func (w *worker) handleWritten() {
	w.node.mu.Lock()
	defer w.node.mu.Unlock()
	if w.isActiveLocked() {
		w.markWrittenLocked()
	}
}

// handleWrite is called by a driver.WriteReporter after each write to one of the node's sockets.
func (n *Node) handleWrite() {
	if wasBatch := n.socketWrite.nextWriteIsBatch.Swap(false); !wasBatch {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.window.isEmpty() {
		n.window.last().markWrittenLocked()
	}
}

// markWrittenLocked records that a pipeline of the batch has been written. After the first, the next batch may follow.
func (w *worker) markWrittenLocked() {
	w.isWritten = true
	w.node.signalWriteProgressLocked()
	if w.stage == stageWriting {
		w.stage = stageAwaitingResults
		w.node.startWorkerLocked()
	}
}
