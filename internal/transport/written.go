package transport

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// socketWriteState tracks whether a worker is about to write requests to its socket. A program may
// exit right after an Unlock, and a release that was not written by then never reaches the server.
type socketWriteState struct {
	// nextWriteIsBatch is true if the next socket write carries a batch of requests rather than a handshake. It
	// is used without Node.mu.
	nextWriteIsBatch atomic.Bool
	// writeImminent is true while a worker is about to write calls, and need not wait for an earlier reply first.
	writeImminent bool
	// closedOnWrite is closed when writeImminent becomes false. It is nil while nobody waits for that.
	closedOnWrite chan struct{}
}

// AwaitReleaseWritten waits until the release of a value has been written to the socket. If the client
// does not report its writes, it waits for the reply instead. It does not wait for a release that is
// queued behind unanswered requests, nor for a node that has long been silent, and never longer than a node timeout.
func (n *Node) AwaitReleaseWritten(value string) {
	n.mu.Lock()
	if !n.socketWrite.writeImminent || !n.isReleaseImminentLocked(value) || n.failsFastLocked(time.Now()) {
		n.mu.Unlock()
		return
	}
	if n.socketWrite.closedOnWrite == nil {
		n.socketWrite.closedOnWrite = make(chan struct{})
	}
	written := n.socketWrite.closedOnWrite
	n.mu.Unlock()
	select {
	case <-written:
	case <-time.After(n.options.Timeout): // Making a new connection may take longer.
	}
}

// isReleaseImminentLocked reports whether the release of a value is in the newest batch or the next.
func (n *Node) isReleaseImminentLocked(value string) bool {
	isRelease := func(c *call) bool { return c.req.Value == value && protocol.IsRelease(c.req.Op) }
	isInLastBatch := !n.window.isEmpty() && slices.ContainsFunc(n.window.last().batch, isRelease)
	return isInLastBatch || n.queue.nextBatchContains(isRelease)
}

// markWrittenLocked records that no write is pending any more, and wakes the callers of AwaitReleaseWritten.
func (n *Node) markWrittenLocked() {
	n.socketWrite.writeImminent = false
	if n.socketWrite.closedOnWrite != nil {
		close(n.socketWrite.closedOnWrite)
		n.socketWrite.closedOnWrite = nil
	}
}

// handleWrite is called by the client after each write to one of the node's sockets. A driver.DuplexConn calls
// handleWritten instead.
func (n *Node) handleWrite() {
	if wasBatch := n.socketWrite.nextWriteIsBatch.Swap(false); wasBatch {
		n.mu.Lock()
		n.markWrittenLocked()
		n.mu.Unlock()
	}
}
