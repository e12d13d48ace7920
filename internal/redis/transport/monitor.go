package transport

import "time"

// startMonitor starts the periodic checks. They run on another goroutine, so the Node and its Router must be fully
// initialized first.
func (n *Node) startMonitor() {
	if !n.server.NeedsChecks() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.monitorTimer = time.AfterFunc(n.monitorInterval(), n.checkServerPeriodically)
}

// checkServerPeriodically checks the server at least once a second, whether the node is idle or busy. If the server has
// lost data by a restart, flush or eviction, its quarantine thus starts before anybody needs its vote. The check also
// notices a new MaxTTL or eviction policy. finishBatchLocked acts on the replies.
func (n *Node) checkServerPeriodically() {
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	// Rest cannot stop a timer that has just fired, and the check must not wake the Node again.
	if n.closed || n.onWake != nil {
		return
	}
	n.monitorTimer.Reset(n.monitorInterval())
	if n.options.IsOwnerReady != nil && !n.options.IsOwnerReady() {
		return
	}
	if n.breaker.IsOpen() {
		return // The handshake of each probe makes the same checks.
	}
	if n.server.WasMiniredis() {
		return // There is nothing to check, and a Locker that outlives its test must not reconnect.
	}
	n.reviewRecentReleasesLocked()
	n.server.CheckLocked()
}

// monitorInterval returns the time between two periodic checks. It is shorter with a short MaxTTL,
// so that noticing a restart adds little to the quarantine.
func (n *Node) monitorInterval() time.Duration {
	if !n.options.Guard {
		return time.Second
	}
	return max(20*time.Millisecond, min(time.Second, n.options.MaxTTL/8))
}
