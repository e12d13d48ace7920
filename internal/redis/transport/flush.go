package transport

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Flush retries all pending releases now. It waits until those and the releases under way were answered or have failed,
// or until ctx ends. It sends nothing while the circuit is open.
func (n *Node) Flush(ctx context.Context) {
	replied, count := n.beginFlush()
	checkInterval := max(n.options.Timeout/4, time.Millisecond)
	if count == 0 {
		// A call that Close has woken may queue its rollback only now, and a blocked worker must not delay that either.
		lateCheck := time.AfterFunc(checkInterval, func() { n.skipWorkerIfBlockedFor(checkInterval) })
		context.AfterFunc(ctx, func() { lateCheck.Stop() })
		return
	}
	checks := time.NewTicker(checkInterval)
	defer checks.Stop()
	for count > 0 {
		select {
		case <-replied:
			count--
		case <-checks.C:
			n.skipWorkerIfBlockedFor(checkInterval)
		case <-ctx.Done():
			return
		}
	}
}

// beginFlush queues all pending releases. The channel gets one signal for each of the count releases that are then
// under way, when it is answered.
func (n *Node) beginFlush() (replied <-chan struct{}, count int) {
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	if n.closed || n.staysOpenLocked() {
		return nil, 0
	}
	n.reviewRecentReleasesLocked()
	for _, release := range n.ledger.StartAll(time.Now()) {
		n.submitInternalLocked(release)
	}
	now := time.Now()
	calls := slices.Concat(slices.Collect(n.window.calls), n.queues.ordinary)
	signals := make(chan struct{}, len(calls))
	for _, c := range calls {
		hasTimedOut := c.sent && !now.Before(n.deadlines.forCall(n.window, c))
		if !protocol.IsRelease(c.req.Op) || hasTimedOut {
			continue
		}
		if !c.sent {
			c.ownRequest().Decided = nil // A slow node would put the release off, and there may be no later time.
		}
		c.signalAfterReply(signals)
		n.deadlines.alarm.ringBy(n.deadlines.forCall(n.window, c))
		count++
	}
	return signals, count
}

// signalAfterReply has the reply to a call also send a signal, for which the channel must have room.
func (c *call) signalAfterReply(signals chan<- struct{}) {
	handler := c.handler
	nodeIndex := c.nodeIndex
	c.handler = replyFunc(func(reply protocol.Reply) {
		if handler != nil {
			handler.HandleReply(nodeIndex, reply)
		}
		signals <- struct{}{}
	})
}

// skipWorkerIfBlockedFor lets the other workers proceed if the first has been delivering its replies for that long. It
// is then running a callback, such as an observer that has called Close and so waits for the Flush.
func (n *Node) skipWorkerIfBlockedFor(limit time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	isDelivering := !n.window.isEmpty() && n.window.first().stage == stageDelivering
	if isDelivering && time.Since(n.deadlines.silentSince) >= limit {
		n.window.first().removeFromWindowLocked()
		n.startWorkerLocked()
	}
}

// HasPendingReleases reports whether any release is still to be repeated.
func (n *Node) HasPendingReleases() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ledger.ReleaseCount() > 0
}

// BusyUntil returns when a Node that has calls to answer will have been silent for the node timeout. It returns the
// zero time if the Node has none.
func (n *Node) BusyUntil() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	if callsInFlight, _ := n.window.load(); callsInFlight == 0 && n.queues.isEmpty() {
		return time.Time{}
	}
	return n.deadlines.silentSince.Add(n.options.Timeout)
}
