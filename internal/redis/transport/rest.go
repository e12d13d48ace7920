package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// A Node that rests has no connection and no goroutine, and neither checks nor probes its server. It is not closed: the
// next request wakes it. That request begins with a handshake, which makes up for the checks that were left out.
//
// Only a Node behind Sentinel keeps its connection if its client is closed, because that client cannot find the master
// again. Such a Node grants nothing, but it still serves Inspect and releases. The connection ends with Close, or as garbage.

// monitorPauseBeforeRest is how long the periodic checks pause after Rest has found a request under way. Otherwise
// those of a distant server could keep the Node busy forever.
const monitorPauseBeforeRest = 2 * time.Second

// ClientClosed reports whether the application has closed its client.
func (n *Node) ClientClosed() bool {
	if borrower, ok := n.client.(driver.Borrower); ok && borrower.LenderClosed() {
		return true
	}
	return n.client.Closed()
}

// Rest lets the Node rest, and returns false if it has work left. The request that wakes the Node calls onWake, under
// the Node's mutex.
func (n *Node) Rest(onWake func()) bool {
	n.mu.Lock()
	if !n.stopBackgroundWorkLocked() {
		n.mu.Unlock()
		return false
	}
	n.onWake = onWake
	n.workers.stopIdle()
	if n.target.Failover && n.client.Closed() {
		n.mu.Unlock()
		return true
	}
	n.window.discardConn()
	closeConn := n.window.detachConn()
	n.mu.Unlock()

	if client, ok := n.client.(driver.IdleDropper); ok {
		client.DropIdle()
	}
	closeConn()
	return true
}

// stopBackgroundWorkLocked stops the periodic checks and the probes, unless the Node has work left.
func (n *Node) stopBackgroundWorkLocked() (stopped bool) {
	if n.closed || n.hasUsefulReleasesLocked() {
		return false
	}
	if n.isSendingLocked() || n.abandonedWindows > 0 {
		n.resetMonitorLocked(monitorPauseBeforeRest)
		return false
	}
	if n.breaker.IsOpen() && !n.probeTimer.Stop() {
		return false // A probe is under way.
	}
	// Without probes an open circuit would never close.
	n.resetBreakerLocked()
	n.ledger.AbandonAll(time.Now()) // The keys of these releases have expired, so there is nothing to report.
	if n.monitorTimer != nil {
		n.monitorTimer.Stop()
	}
	return true
}

// hasUsefulReleasesLocked reports whether a pending release may still free a key. While the circuit is open, releases
// stay pending after their keys have expired, and a server that is permanently down must not keep the Node awake.
func (n *Node) hasUsefulReleasesLocked() bool {
	return n.ledger.ReleaseCount() > 0 && (!n.breaker.IsOpen() || n.ledger.HasLiveKeys(time.Now()))
}

// wakeLocked ends the rest of the Node, if it rests.
func (n *Node) wakeLocked() {
	if n.onWake == nil {
		return
	}
	n.onWake()
	n.onWake = nil
	if !n.client.Closed() { // A node whose client is closed grants nothing, and so needs no checks.
		n.resetMonitorLocked(n.monitorInterval())
	}
}

func (n *Node) resetMonitorLocked(delay time.Duration) {
	if n.monitorTimer != nil {
		n.monitorTimer.Reset(delay)
	}
}
