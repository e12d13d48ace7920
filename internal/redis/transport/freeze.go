package transport

import "time"

// A serverless platform freezes the process between invocations. If an invocation fails immediately because the circuit
// is open, the process is frozen again before a probe can finish, and the circuit would stay open forever. So what the
// Node has learned about a failure is valid only until the process is frozen (R7):
//
//   - The first request after a freeze closes the circuit, unless a probe that began after the freeze has failed.
//   - A batch that was in flight during a freeze does not count as a failure, because its time ran out unobserved.
//   - A connection attempt that times out immediately after a freeze is repeated once.
//
// A freeze shows as a timer that is late. While the server replies, the alarm of the node timeout is sufficient. While
// it does not, the other timers can be seconds apart, so a heartbeat runs as well.

const (
	heartbeatInterval = 100 * time.Millisecond
	// minFreeze is the gap between two heartbeats above which the process counts as frozen. A pause of up to
	// minFreeze - heartbeatInterval never counts. That covers the garbage collector and one period of a CPU quota,
	// because a running process must keep failing fast during an outage.
	minFreeze = 300 * time.Millisecond
)

// freezeDetector holds what a Node knows about freezes of its process. Node.mu guards it.
type freezeDetector struct {
	heartbeat alarm
	// lastRanAt is when the process was last seen running. It is valid only while the heartbeat runs.
	lastRanAt time.Time
	// thawedAt is when a freeze was last noticed.
	thawedAt time.Time
}

// elapsedOnEitherClock returns the longer of the intervals on the monotonic clock and the wall clock. Only the wall
// clock advances while the machine is suspended. If it was merely set forward, the server is asked once too often.
func elapsedOnEitherClock(from, to time.Time) time.Duration {
	onWallClock := to.Round(0).Sub(from.Round(0))
	return max(to.Sub(from), onWallClock)
}

// noticeFreezeLocked records whether the process has just been thawed. All overdue timers and the next request then run
// in no particular order, so each step that depends on the answer calls it first. now must come from time.Now.
func (n *Node) noticeFreezeLocked(now time.Time) {
	freezes := &n.freezes
	timeoutAlarm := &n.deadlines.alarm
	missedHeartbeat := freezes.heartbeat.isRunning && elapsedOnEitherClock(freezes.lastRanAt, now) > minFreeze
	missedTimeout := timeoutAlarm.isRunning && now.Sub(timeoutAlarm.at) > minFreeze
	if missedHeartbeat || missedTimeout {
		freezes.thawedAt = now
	}
	freezes.lastRanAt = now
}

// wasFrozenSinceLocked reports whether a freeze has been noticed after the given time.
func (n *Node) wasFrozenSinceLocked(since time.Time) bool {
	n.noticeFreezeLocked(time.Now())
	return n.freezes.thawedAt.After(since)
}

// hasJustThawed reports whether a freeze has been noticed within the last node timeout.
func (n *Node) hasJustThawed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wasFrozenSinceLocked(time.Now().Add(-n.options.Timeout))
}

// startHeartbeatIfNeededLocked starts the heartbeat if the circuit is open or a batch is overdue.
func (n *Node) startHeartbeatIfNeededLocked(now time.Time) {
	isNeeded := n.breaker.IsOpen() || n.deadlines.isBatchSilent(n.window, now)
	if isNeeded && !n.closed && !n.freezes.heartbeat.isRunning {
		n.freezes.lastRanAt = now
		n.freezes.heartbeat.ringBy(now.Add(heartbeatInterval))
	}
}

func (n *Node) handleHeartbeat() {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	n.noticeFreezeLocked(now)
	n.freezes.heartbeat.isRunning = false
	n.startHeartbeatIfNeededLocked(now)
}

// staysOpenLocked reports whether the circuit keeps requests from the server. It first closes a circuit that was last
// confirmed before a freeze.
func (n *Node) staysOpenLocked() bool {
	if !n.breaker.IsOpen() {
		return false
	}
	if !n.wasFrozenSinceLocked(n.breaker.ConfirmedAt()) {
		return true
	}
	n.resetBreakerLocked()
	// The server may have executed acquires that were given up. Their keys would make it refuse the next request, so the
	// releases are queued before that request.
	n.makeAllReleasesDueLocked()
	n.submitDueReleasesLocked()
	return false
}
