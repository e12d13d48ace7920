package transport

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// A server may pass every handshake and periodic check, and still reject all locks: its memory or disk is full, it has
// too few replicas, or the user lacks a permission. An error for one request does not prove that, because it may concern
// only one key. So the Node follows such an error with a write check, and reports itself as down while those checks
// fail (R7). Only the report changes. All requests are still sent, since renewals and releases may succeed.

// writeCheckInterval is the shortest time between two write checks.
const writeCheckInterval = time.Second

// writeChecks holds the state of a Node's write checks. Node.mu guards it.
type writeChecks struct {
	// alarm runs for one interval after each check.
	alarm alarm
	// key is the key for the next check.
	key string
	// permittedKey is the key of one of the application's locks on which the server has voted, or "".
	permittedKey string
	// failure is the reply to the latest check if that has failed. Otherwise its Err is nil.
	failure protocol.Reply
}

func (w *writeChecks) isFailing() bool { return w.failure.Err != nil }

// recordVote records that the server has voted on a key, which shows that the user may access the key.
func (w *writeChecks) recordVote(key string) {
	if w.permittedKey != "" && !w.isFailing() || keyspace.IsProbeKey(key) {
		return
	}
	w.permittedKey = key
	if nodeerror.IsPermissionDenied(w.failure.Err) {
		w.key = key
	}
}

// recordError chooses the key for the next check after the server has answered a request for key with err.
func (w *writeChecks) recordError(key string, err error) {
	w.key = key
	// One forbidden lock name says nothing about the node, as long as the user may still access another.
	if nodeerror.IsPermissionDenied(err) && w.permittedKey != "" {
		w.key = w.permittedKey
	}
}

// deniesTestLock reports whether a request is the test lock of Ready, and must fail although the server has granted it.
// The ACL may permit the key of that lock as one of the library's own, and still deny the application's keys.
func (w *writeChecks) deniesTestLock(req *protocol.Request) bool {
	return w.isFailing() && req.Op == protocol.OpAcquire && keyspace.IsProbeKey(req.Key) &&
		nodeerror.IsPermissionDenied(w.failure.Err)
}

// followWriteChecksLocked records the reply to a call, and sends a write check if one is due.
func (n *Node) followWriteChecksLocked(c *call, reply *protocol.Reply, now time.Time) {
	checks := &n.writeChecks
	needsCheck := false
	switch {
	case nodeerror.IsSessionFault(reply.Err):
		// A new connection follows, and this reply says nothing about the server that it reaches.
	case c.req.Op == protocol.OpCheckWrite && isRejection(reply.Err):
		checks.failure = *reply
		n.status.RecordWriteCheck(reply.Err)
	case c.req.Op == protocol.OpCheckWrite:
		checks.failure = protocol.Reply{}
		n.status.RecordWriteCheck(nil)
	case !c.isForLock():
	case isRejection(reply.Err):
		checks.recordError(firstKeyOf(c.req), reply.Err)
		needsCheck = true
	case reply.Vote != quorum.Unknown:
		checks.recordVote(firstKeyOf(c.req))
	}
	if (needsCheck || checks.isFailing()) && !checks.alarm.isRunning {
		n.sendWriteCheckLocked(now)
	}
}

// isRejection reports whether a reply has an error whose end only a write check would show. Other reasons for not voting
// belong to the restart guard, and so are followed by the periodic check.
func isRejection(err error) bool {
	return err == nodeerror.ErrEvictsUnguarded || err != nil && errors.As(err, new(nodeerror.ServerError))
}

func (n *Node) sendWriteCheckLocked(now time.Time) {
	n.writeChecks.alarm.ringBy(now.Add(writeCheckInterval))
	n.submitInternalLocked(protocol.CheckWrite{Key: n.writeChecks.key}.Request())
}

// handleWriteCheckTimer repeats a check that has failed, so that the Node notices a recovery even if it is idle.
func (n *Node) handleWriteCheckTimer() {
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	n.writeChecks.alarm.isRunning = false
	isResting := n.onWake != nil
	if n.writeChecks.isFailing() && !n.closed && !isResting {
		n.sendWriteCheckLocked(time.Now())
	}
}
