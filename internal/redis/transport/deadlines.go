package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/health"
	"github.com/quorumlock/redlock/internal/redis/transport/ledger"
)

// maxRestartsAfterProcessStall limits how many consecutive times the node timeout is restarted because this process, not
// the server, was stalled.
const maxRestartsAfterProcessStall = 2

// deadlines calculates when calls and batches time out (R7); timeout.go acts on the results. The timeout of a call runs
// from when it was queued or from the server's last reply, whichever is later. A server that keeps replying therefore
// never times out, however long its queue is. Node.mu guards the fields that change.
type deadlines struct {
	// timeout and stallTimeout come from the Options, and never change.
	timeout      time.Duration
	stallTimeout time.Duration

	// silentSince is when the node timeout last started. It is usually the time of the last reply.
	silentSince time.Time
	// firstBatchTakenAt is when a batch last entered an empty window.
	firstBatchTakenAt time.Time
	// restartsAfterProcessStall counts the restarts by excuseProcessStall since the last answered batch.
	restartsAfterProcessStall int
	// shortestTTL is the shortest TTL that a request has asked for. It is forgotten at shortestTTLEndsAt.
	shortestTTL       time.Duration
	shortestTTLEndsAt time.Time
	// alarm rings when the oldest call may be overdue.
	alarm alarm
}

// waitsOutStalls reports whether there is a stall timeout; see stall.go.
func (d *deadlines) waitsOutStalls() bool { return d.stallTimeout > d.timeout }

// batchTimeout returns how long a batch may remain unanswered.
func (d *deadlines) batchTimeout() time.Duration { return max(d.timeout, d.stallTimeout) }

// longSilence returns how long a server must be unresponsive before it no longer counts as merely slow. Without a stall
// timeout, the circuit of a busy Node opens after that time.
func (d *deadlines) longSilence() time.Duration { return health.FailedBatchesToOpen * d.timeout }

// restart starts the node timeout again.
func (d *deadlines) restart(now time.Time) { d.silentSince = now }

// recordFirstBatch records that a batch has entered an empty window.
func (d *deadlines) recordFirstBatch(takenAt time.Time, lastBatchFailed bool) {
	d.firstBatchTakenAt = takenAt
	if !lastBatchFailed {
		d.restart(takenAt) // The server has had nothing to answer since its last reply.
	}
}

// recordAnsweredBatch records that the server has answered a whole batch.
func (d *deadlines) recordAnsweredBatch(now time.Time) {
	d.restartsAfterProcessStall = 0
	d.restart(now)
}

// excuseProcessStall restarts the node timeout if the next deadline was missed because this process was slow. Either the
// alarm rang much too late, or a worker got no CPU while the server had nothing to answer (workerIsSlow).
func (d *deadlines) excuseProcessStall(next time.Time, workerIsSlow bool, now time.Time) {
	if next.IsZero() || now.Before(next) || d.restartsAfterProcessStall >= maxRestartsAfterProcessStall {
		return
	}
	// A call whose StallTimeout has just been ended is long past its deadline, although the alarm is on time.
	due := latest(next, d.alarm.at)
	if workerIsSlow || now.Sub(due) > d.timeout/4 {
		d.restartsAfterProcessStall++
		d.restart(now)
	}
}

// recordTTL records the TTL of a queued call that acquires or extends a lock. A TTL of up to two node timeouts is
// ignored: a new connection would come too late for that lock, and other locks would lose their replies.
func (d *deadlines) recordTTL(c *call) {
	if !c.takesOrExtends() || c.req.TTL <= 2*d.timeout {
		return
	}
	if c.req.TTL <= d.shortestTTL || !c.queuedAt.Before(d.shortestTTLEndsAt) {
		d.shortestTTL = c.req.TTL
		d.shortestTTLEndsAt = c.queuedAt.Add(c.req.TTL)
	}
}

// oldConnTimeout returns how long a batch that is taken now waits on a connection that earlier batches have used.
//
// A lock with a shorter TTL than the Locker's default waits out a stall for only a third of its own TTL. Its renewal may
// be queued behind any batch, so the limit depends on all recent requests, and not only on the requests in this batch.
func (d *deadlines) oldConnTimeout(now time.Time) time.Duration {
	stallTimeout := d.stallTimeout
	if now.Before(d.shortestTTLEndsAt) {
		stallTimeout = min(stallTimeout, d.shortestTTL/3)
	}
	return max(d.timeout, stallTimeout*3/4)
}

// batchSilentSince returns since when the batches in flight have been unanswered.
func (d *deadlines) batchSilentSince() time.Time { return latest(d.firstBatchTakenAt, d.silentSince) }

// isBatchSilent reports whether a batch in flight has been unanswered for the node timeout.
func (d *deadlines) isBatchSilent(win *window, now time.Time) bool {
	return win.oldestUnanswered() != nil && now.Sub(d.batchSilentSince()) >= d.timeout
}

// forStall returns when the batch in flight will have been unanswered for the stall timeout.
func (d *deadlines) forStall() time.Time { return d.batchSilentSince().Add(d.stallTimeout) }

// failsFastFrom returns when the batch in flight will have been unanswered for longSilence. From then on, a call without
// a StallTimeout fails immediately, as with an open circuit. The result is zero if there is no batch, or if the Node
// does not wait out stalls.
func (d *deadlines) failsFastFrom(win *window) time.Time {
	if !d.waitsOutStalls() || win.oldestUnanswered() == nil {
		return time.Time{}
	}
	return d.batchSilentSince().Add(d.longSilence())
}

// failsFast reports whether the time that failsFastFrom returns has come.
func (d *deadlines) failsFast(win *window, now time.Time) bool {
	from := d.failsFastFrom(win)
	return !from.IsZero() && !now.Before(from)
}

// stallTimeoutOf returns the StallTimeout of a call, or nil if it has none or the Node does not wait out stalls.
func (d *deadlines) stallTimeoutOf(c *call) *protocol.StallTimeout {
	if !d.waitsOutStalls() {
		return nil
	}
	return c.req.StallTimeout
}

// withoutStallTimeout returns when a call that was queued at the given time is overdue, unless it has a StallTimeout.
func (d *deadlines) withoutStallTimeout(win *window, queuedAt time.Time) time.Time {
	deadline := latest(queuedAt, d.silentSince).Add(d.timeout)
	return latest(queuedAt, ledger.Earliest(deadline, d.failsFastFrom(win)))
}

// forCall returns when a call must next be checked for a timeout.
func (d *deadlines) forCall(win *window, c *call) time.Time {
	deadline := d.withoutStallTimeout(win, c.queuedAt)
	if stallTimeout := d.stallTimeoutOf(c); c.waitsOutStall && stallTimeout.Lasts() {
		return latest(deadline, c.queuedAt.Add(stallTimeout.Limit))
	}
	return deadline
}

// forWindow returns when the window must be abandoned, or the zero time if none of its batches waits for the server.
func (d *deadlines) forWindow(win *window) time.Time {
	oldest := win.oldestUnanswered()
	switch {
	case oldest == nil:
		return time.Time{}
	case d.waitsOutStalls():
		return d.forStall()
	}
	return d.withoutStallTimeout(win, oldest.newestQueuedAt)
}

// next returns the earliest deadline of the window and of all unanswered calls, or the zero time if there is none.
func (d *deadlines) next(win *window, queues *sendQueues) time.Time {
	deadline := d.forWindow(win)
	for c := range win.calls {
		if c.handler != nil {
			deadline = ledger.Earliest(deadline, d.forCall(win, c))
		}
	}
	for _, queue := range []callQueue{queues.ordinary, queues.priority} {
		for _, c := range queue {
			deadline = ledger.Earliest(deadline, d.forCall(win, c))
			if !c.waitsOutStall {
				break // The remaining calls were queued later.
			}
		}
	}
	return deadline
}

// latest returns the later of two times.
func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
