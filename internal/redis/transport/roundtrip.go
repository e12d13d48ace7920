package transport

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/transport/pipeline"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// sendFirstPass connects if necessary, sends the batch as one pipeline, and stores the results in w.sent. It returns the
// error of the connection.
func (w *worker) sendFirstPass() error {
	if err := w.prepareFirstPass(); err != nil || len(w.sent) == 0 {
		return err
	}
	return w.sendPass(w.sent, w.pipeline.FirstEncoding())
}

// prepareFirstPass connects if necessary, and fills w.sent with the calls that are to be sent.
func (w *worker) prepareFirstPass() error {
	w.sent = w.sent[:0]
	w.connIsOld = w.conn != nil
	if len(w.batch) == 0 {
		return nil
	}
	if !w.connIsOld {
		if err := w.reconnect(); err != nil {
			return err
		}
	}
	w.refreshServerState()
	if !w.connIsOld || !w.conn.RunsEverything() {
		if anyLeft := w.dropUnsendableCalls(); !anyLeft {
			return nil
		}
	}
	for _, c := range w.batch {
		w.sent = append(w.sent, sentCall{Call: c, Req: c.req})
	}
	return nil
}

// completeBatch does all that follows the first pass, which has returned connErr. It waits for the earlier batches, sends
// again what is still open, and delivers the replies.
func (w *worker) completeBatch(connErr error) {
	if w.followsOthers && !w.awaitTurn(connErr) {
		return
	}
	if w.hasOpenRequests(connErr) {
		active, firstErr := w.absorbLaterBatches(connErr)
		if !active {
			return
		}
		connErr = w.resendOpenRequests(firstErr)
	}
	w.deliverReplies(connErr)
}

// hasOpenRequests reports whether a batch was sent, but its first pass has not given each request its result.
func (w *worker) hasOpenRequests(connErr error) bool {
	return len(w.sent) > 0 && (connErr != nil || pipeline.HasEncodingFailure(w.sent))
}

// dropUnsendableCalls removes what must not be sent from the batch, which from then on may reach the server. A forced unlock
// may have become obsolete, or an acquire been given up, while the batch waited for its connection. And only the handshake
// tells whether the server can run each script. Nothing is left to send if the window was abandoned.
func (w *worker) dropUnsendableCalls() (anyLeft bool) {
	n := w.node
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	if !w.isActiveLocked() {
		return false
	}
	w.stage = stageWriting
	for _, c := range w.batch {
		c.discountStall(n.options.Timeout) // The handshake may have taken long.
	}
	w.batch = slices.DeleteFunc(w.batch, func(c *call) bool {
		err := w.conn.CheckCanRun(c.req)
		permanent := err != nil
		if c.isObsoleteForce() || c.givenUpDuringHandshake {
			err = nodeerror.ErrWithdrawn
		}
		if err == nil {
			return false
		}
		c.sent = false
		n.failCallLocked(c, err, permanent, time.Now())
		return true
	})
	return len(w.batch) > 0
}

// reconnect replaces the connection of the window, in which the worker must be alone.
func (w *worker) reconnect() error {
	n := w.node
	w.closeConn()
	conn, err := w.connect()
	if err != nil {
		return err
	}
	w.conn = &batchConn{Conn: conn}
	w.replyTimeout = n.deadlines.batchTimeout()
	w.longestRoundTrip = 0

	n.mu.Lock()
	defer n.mu.Unlock()
	w.window.conn = w.conn
	if !w.isActiveLocked() {
		return nodeerror.ErrTimeout
	}
	n.updateLingerLocked()
	n.deadlines.restart(time.Now())
	n.status.RecordHandshake(conn.Abstention())
	return nil
}

// closeConn closes the connection of the window, if it has one. The worker must be alone in the window.
func (w *worker) closeConn() {
	w.conn = nil
	w.node.mu.Lock()
	closeConn := w.window.detachConn()
	w.node.mu.Unlock()
	closeConn()
}

// refreshServerState brings the worker and its pipeline up to date with the server of w.conn.
func (w *worker) refreshServerState() {
	w.serverIdentifiedAt = w.conn.ServerIdentifiedAt()
	w.conn.ConfigureEncoder(&w.pipeline.Encoder)
	w.pipeline.KeysOnManyServers = w.node.facts.Placement() != keyspace.OneServer
	w.pipeline.ServerIsUnknown = w.node.target.Pooled && w.conn.RunID() == ""
	w.pipeline.LoadedScripts = &w.conn.loadedScripts
	client, knowsItsHooks := w.node.client.(driver.Hooked)
	w.pipeline.ReusesWords = knowsItsHooks && !client.HasHooks()
}

// sendPass sends calls as one pipeline, and stores one result for each. It returns the error of the connection.
// Errors of the server are in the results.
func (w *worker) sendPass(calls []sentCall, how pipeline.Encoding) error {
	n := w.node
	commands, results := w.pipeline.Encode(calls, how)
	began := n.monotonicNow()
	ctx := driver.WithPassiveDeadline(n.batchContext(w.conn.Conn, calls), began.Add(w.replyTimeout))
	if !w.conn.IsDuplex() {
		n.socketWrite.nextWriteIsBatch.Store(true)
	}
	err := w.conn.Exchange(ctx, commands, results, w.onWritten)
	return w.finishPass(calls, began, err)
}

// finishPass gives the calls their results after an exchange that has returned err. It returns the error of the connection.
func (w *worker) finishPass(calls []sentCall, began time.Time, err error) error {
	w.longestRoundTrip = max(w.longestRoundTrip, time.Since(began))
	w.pipeline.SplitResults()
	if err == nodeerror.ErrStrayReply || slices.ContainsFunc(calls, isStray) {
		w.discardResults(calls)
	}
	for i := range calls {
		if calls[i].IsUnanswered() {
			return cmp.Or(calls[i].Result.Err, err, nodeerror.ErrNoReply)
		}
	}
	return nil
}

// batchContext returns the context for a batch of these calls. The periodic check avoids the application's hooks,
// because a hook for tracing would start a trace for each.
func (n *Node) batchContext(conn *upstream.Conn, calls []sentCall) context.Context {
	servesProgram := func(sent sentCall) bool {
		op := sent.Req.Op
		return op != protocol.OpWatch && op != protocol.OpAdmit && !wire.IsInfo(op)
	}
	if !slices.ContainsFunc(calls, servesProgram) && conn.CanSkipHooks() {
		return driver.WithoutHooks(n.deadlineOnlyCtx)
	}
	return n.deadlineOnlyCtx
}
