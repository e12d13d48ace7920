package transport

import (
	"runtime"
	"time"

	"github.com/quorumlock/redlock/internal/redis/transport/pipeline"
)

// worker is a goroutine that carries one batch at a time from the queues to the server, and delivers the replies. Each
// batch in flight needs one, because the application's hooks run around each pipeline. A worker without a batch waits
// for more work, because a new goroutine for every burst would have to grow its stack again.
//
// Node.mu guards window, stage and isWritten. Other goroutines read the remaining fields only with that mutex, and only while
// the worker is in a window.
type worker struct {
	node *Node
	// wake receives a signal when the worker is to take a batch, and is closed to end an idle worker.
	wake chan struct{}

	// window is nil while the worker is in none: it has no batch, or its batch was absorbed or skipped (flush.go).
	window *window
	stage  batchStage
	// isWritten says that all calls of the batch have been written at least once.
	isWritten bool
	// followsOthers says that the window had earlier batches when this one was taken.
	followsOthers bool
	// conn is the connection of the batch, or nil if it has to connect first.
	conn *batchConn
	// connIsOld says that earlier batches have used the connection on which this one was first sent.
	connIsOld bool
	// takenAt is when the batch was taken from the queues.
	takenAt time.Time
	// newestQueuedAt is when the newest call of the batch was queued.
	newestQueuedAt time.Time
	// serverIdentifiedAt is that of the connection on which the batch went last.
	serverIdentifiedAt time.Time
	// replyTimeout is how long the next pipeline may take.
	replyTimeout time.Duration
	// longestRoundTrip is the longest time that a pipeline of the batch has taken on conn.
	longestRoundTrip time.Duration
	// firstPassErr is the error of the connection during the first pipeline. It is valid in stageAwaitingTurn.
	firstPassErr error

	// The remaining fields are reused by every batch, to save allocations.

	batch []*call
	// batchCost is the total protocol.Cost of the calls that were taken into batch.
	batchCost int
	// sent has an element for each call of the batch. It is empty if the batch was not sent.
	sent     []sentCall
	pipeline pipeline.Pipeline[call]
	// onWritten is the method value of handleWritten.
	onWritten func()
	// spareCallbackBuffer is swapped with the buffer of Node.callbacks after each batch.
	spareCallbackBuffer []replyCallback
}

// startWorkerLocked wakes a worker if a batch may leave, unless one is about to take it.
func (n *Node) startWorkerLocked() {
	if n.workers.oneIsStarting || !n.mayTakeBatchLocked() {
		return
	}
	n.workers.oneIsStarting = true
	n.takeIdleWorkerLocked().wake <- struct{}{} // The channel is empty while a worker is idle, so this never blocks.
}

// takeIdleWorkerLocked returns the worker that became idle last, or a new one. It does not wake its goroutine.
func (n *Node) takeIdleWorkerLocked() *worker {
	if w := n.workers.takeIdle(); w != nil {
		return w
	}
	w := &worker{node: n, wake: make(chan struct{}, 1)}
	w.onWritten = w.handleWritten
	n.goroutines.Go(w.run)
	return w
}

func (w *worker) run() {
	for range w.wake {
		for w.takeBatchOrBecomeIdle() {
			w.completeBatch(w.sendFirstPass())
			w.node.mu.Lock()
			goesOn := w.leaveWindowLocked()
			w.node.mu.Unlock()
			if !goesOn {
				break
			}
		}
	}
}

// takeBatchOrBecomeIdle is the first step of the starting worker; see workerPool.oneIsStarting.
func (w *worker) takeBatchOrBecomeIdle() (hasBatch bool) {
	n := w.node
	w.yieldAndLock()
	defer n.mu.Unlock()
	if !n.mayTakeBatchLocked() {
		w.declineBatchLocked()
		return false
	}
	w.takeBatchLocked()
	// The calls that were rejected still need their callbacks. Any worker of the window runs those.
	if len(w.batch) == 0 && !n.window.isEmpty() {
		w.declineBatchLocked()
		return false
	}
	w.enterWindowLocked()
	return true
}

// declineBatchLocked lets the starting worker become idle, because no batch may leave now.
func (w *worker) declineBatchLocked() {
	n := w.node
	n.workers.oneIsStarting = false
	if n.window.isEmpty() && n.window.mustReconnect {
		n.window.closeConn()
	}
	n.signalWriteProgressLocked()
	w.becomeIdleLocked()
}

// yieldAndLock yields the processor, and then locks Node.mu. Meanwhile the callers that just got their replies queue their
// next requests, often the unlocks. Those join the next batch, and larger batches cost less for each lock. On a busy
// machine one yield takes long, and is not repeated.
func (w *worker) yieldAndLock() {
	const (
		maxYields    = 3
		maxYieldTime = 500 * time.Microsecond
	)
	n := w.node
	began := n.monotonicNow()
	for yields := 1; ; yields++ {
		runtime.Gosched()
		n.mu.Lock()
		expectsMoreCalls := n.window.isEmpty() && n.workers.lastBatchLength > 1 && len(n.queues.ordinary) < n.workers.lastBatchLength
		callersWaitForWrite := n.socketWrite.waitingCallers > 0
		if !expectsMoreCalls || callersWaitForWrite || yields == maxYields || time.Since(began) > maxYieldTime {
			return
		}
		n.mu.Unlock()
	}
}

// leaveWindowLocked ends the worker's batch. It returns true if the worker has become the starting worker, and must
// look for the next batch. Otherwise the worker is idle.
func (w *worker) leaveWindowLocked() (goesOn bool) {
	n := w.node
	w.conn = nil
	clear(w.sent) // Each would keep its whole lock in memory.
	if win := w.window; win != nil {
		w.removeFromWindowLocked()
		if win != n.window && win.isEmpty() {
			n.closeAbandonedWindowLocked(win)
		}
	}
	if !n.isSendingLocked() {
		n.workers.oneIsStarting = true
		return true
	}
	w.becomeIdleLocked()
	n.startWorkerLocked()
	return false
}

// closeAbandonedWindowLocked closes the connection of a window that its last worker has left. It releases Node.mu
// meanwhile, because the server may be silent.
func (n *Node) closeAbandonedWindowLocked(win *window) {
	closeConn := win.detachConn()
	n.mu.Unlock()
	closeConn()
	n.mu.Lock()
	n.abandonedWindows--
}

// becomeIdleLocked lets the worker wait for more work, or ends it if it is not needed.
func (w *worker) becomeIdleLocked() {
	n := w.node
	if n.closed || n.onWake != nil {
		close(w.wake)
		return
	}
	n.workers.addIdle(w)
}

// deliverReplies ends a batch with its results and the error of its connection, and runs all callbacks that are ready.
func (w *worker) deliverReplies(connErr error) {
	deliveries := w.collectCallbacks(connErr)
	w.runCallbacks(deliveries)
}

// collectCallbacks ends a batch, and returns the callbacks that must be passed to runCallbacks.
func (w *worker) collectCallbacks(connErr error) []replyCallback {
	n := w.node
	if connErr != nil {
		w.closeConn()
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if w.isActiveLocked() {
		w.finishBatchLocked(connErr)
	}
	return n.callbacks.swap(w.spareCallbackBuffer)
}

func (w *worker) runCallbacks(deliveries []replyCallback) {
	runReplyCallbacks(deliveries)
	clear(deliveries)
	w.spareCallbackBuffer = deliveries
}
