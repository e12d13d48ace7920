package transport

import (
	"slices"
	"time"
)

// A call that waits for the reply to the batch before it loses half a round trip. But each batch costs the server as much
// as several locks do. So a further batch joins the window only on the way to a distant server that keeps up:
//
//   - While only a few calls are in flight, it leaves at once. Waiting would not fill it.
//   - Otherwise it leaves an eighth of a round trip after the last, or as soon as it is full.
//   - If replies take longer than they can, the server or this process is busy. The pause between batches then grows, and
//     the batches with it. At twice the shortest round trip, the window has one batch.
//   - Nothing follows a batch whose reply is late. If the server is gone, unsent calls need no clean-up.

const (
	// minDistantRoundTrip is the round trip below which a window has one batch. Calls then wait for little longer than
	// waking another worker would take.
	minDistantRoundTrip = 250 * time.Microsecond
	// batchesPerRoundTrip and minBatchInterval set the pause between two batches to a server that is not busy.
	batchesPerRoundTrip = 8
	minBatchInterval    = 200 * time.Microsecond
	// fewCalls is the number of calls in flight from which batches keep that pause.
	fewCalls = 4
	// maxWindowCost limits the protocol.Cost in flight, because a renewal cannot overtake what has been written (R12).
	maxWindowCost = 4 * maxBatchSize
	// roundTripPeriod limits how long the shortest round trip is remembered, since the route may get longer.
	roundTripPeriod = 3 * time.Second
)

// roundTripTimes is what the answered batches of a connection have taken. The zero value stands for a nearby server.
type roundTripTimes struct {
	// shortest is that of this period and the last, and shortestInPeriod that of this one.
	shortest, shortestInPeriod time.Duration
	periodEndsAt               time.Time
	// queueing is the moving average of the time by which round trips exceed the shortest.
	queueing time.Duration
}

func (r *roundTripTimes) record(took time.Duration, now time.Time) {
	if r.periodEndsAt.IsZero() {
		r.shortestInPeriod = took
	}
	if now.After(r.periodEndsAt) {
		r.shortest = r.shortestInPeriod
		r.shortestInPeriod = took
		r.periodEndsAt = now.Add(roundTripPeriod)
	}
	r.shortest = min(r.shortest, took)
	r.shortestInPeriod = min(r.shortestInPeriod, took)
	// The limit keeps a single stall from counting for long.
	queueing := min(took-r.shortest, 2*r.shortest)
	const weightOfHistory = 7
	r.queueing = (weightOfHistory*r.queueing + queueing) / (weightOfHistory + 1)
}

// allowsSeveralBatches reports whether the server is distant, and keeps up.
func (r *roundTripTimes) allowsSeveralBatches() bool {
	return r.shortest >= minDistantRoundTrip && r.queueing < r.shortest
}

// batchInterval returns the pause between two batches. It equals the round trip when that has doubled.
func (r *roundTripTimes) batchInterval() time.Duration {
	return max(minBatchInterval, r.shortest/batchesPerRoundTrip, 2*r.queueing)
}

// isLate reports whether a reply that has taken this long is overdue.
func (r *roundTripTimes) isLate(waited time.Duration) bool { return waited > 2*r.shortest }

// mayTakeBatchLocked reports whether a batch may leave now. If it has only to wait for its time, the pace timer will start
// a worker. In all other cases a change of the window does.
func (n *Node) mayTakeBatchLocked() bool {
	win := n.window
	switch {
	case n.queues.isEmpty(), n.abandonedWindows > maxAbandonedWindows:
		return false
	case win.isEmpty():
		return true
	case !win.keepsOrderWithAnotherBatch(), !win.conn.roundTrips.allowsSeveralBatches():
		return false
	}
	now := n.monotonicNow()
	calls, cost := win.load()
	if win.conn.roundTrips.isLate(now.Sub(win.first().takenAt)) || cost+maxBatchSize > maxWindowCost {
		return false
	}
	dueAt := win.last().takenAt.Add(win.conn.roundTrips.batchInterval())
	if calls < fewCalls || !now.Before(dueAt) || n.queues.hasFullBatch() {
		return !slices.ContainsFunc(win.last().batch, (*call).travelsAlone) && !n.queues.ordinary.nextBatchContains((*call).travelsAlone)
	}
	n.paceAlarm.ringBy(dueAt)
	return false
}

// keepsOrderWithAnotherBatch reports whether the connection of a window that is not empty can take a further batch.
func (win *window) keepsOrderWithAnotherBatch() bool {
	lastIsWritten := win.last().stage == stageAwaitingResults
	return lastIsWritten && win.first().stage != stageResending && !win.mustReconnect && win.conn.IsDuplex()
}

// load returns the number of calls in flight, and their total protocol.Cost.
func (win *window) load() (calls, cost int) {
	for _, w := range win.workers {
		calls += len(w.batch)
		cost += w.batchCost
	}
	return calls, cost
}

func (n *Node) handlePaceTimer() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paceAlarm.isRunning = false
	n.startWorkerLocked()
}
