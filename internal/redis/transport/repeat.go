package transport

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/transport/pipeline"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// One pass over a batch is not always enough: the server may lack a script, one key may fail the command that it shares
// with others, or the connection may break. This file has the further passes, and package pipeline chooses their requests.

// resendOpenRequests completes the results in w.sent, for a worker that is alone in its window. connErr is the error of the connection
// so far, and the result is the final one.
//
// Servers and proxies close idle connections, often those of all nodes at once, and only the next batch notices. So a
// batch that finds an old connection broken is repeated once on a new one (R6). Its calls stay in flight meanwhile, and
// their node timeout keeps running (R7). With a stall timeout, the same holds for an old connection that stays silent.
func (w *worker) resendOpenRequests(connErr error) error {
	if connErr == nil {
		connErr = w.sendOtherEncodings(w.sent)
	}
	mayBeDropped := w.node.deadlines.waitsOutStalls() && isSilence(connErr)
	isBroken := connErr != upstream.ErrOtherServerReplied && nodeerror.IsBrokenConnection(connErr)
	if !w.connIsOld || !isBroken && !mayBeDropped {
		return connErr
	}

	switch connectErr := w.reconnect(); {
	case errors.Is(connectErr, nodeerror.ErrDuplicate):
		// Masters may have swapped addresses, and the other node has yet to notice its own broken connection. The
		// permanent error would end waiting calls, so the verdict is left to the next batch.
		return connErr
	case connectErr != nil:
		return connectErr
	}
	w.refreshServerState()
	if active := w.markAsRepeated(); !active {
		return nodeerror.ErrTimeout
	}
	return w.repeatUnansweredRequests()
}

// sendOtherEncodings sends again, on the same connection, what has failed only because of its encoding. A request may lack
// a result afterwards although the error is nil; see [wire.HasResult].
func (w *worker) sendOtherEncodings(calls []sentCall) error {
	how := w.pipeline.FirstEncoding()
	for {
		next := pipeline.NextEncoding(how, calls)
		if next == how || !w.node.restartTimeoutIfCurrent(w.window) {
			return nil
		}
		how = next
		again := pipeline.AfterEncodingFailure(calls)
		if len(again.Entries) == 0 {
			return nil
		}
		err := w.sendPass(again.Entries, how)
		again.MergeResults()
		if err != nil {
			return err
		}
	}
}

// markAsRepeated records that the unanswered calls of the batch are about to be sent again. The first copy of an
// acquire may still lie in a proxy, and reach the server after the release. So it is tracked as an entry of its own,
// which the reply to the second copy does not settle (R5). markAsRepeated returns false if the window was abandoned.
func (w *worker) markAsRepeated() (active bool) {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if !w.isActiveLocked() {
		return false
	}
	for i := range w.sent {
		sent := &w.sent[i]
		c := sent.Call
		c.repeated = !wire.HasResult(sent.Result)
		c.discountStall(n.options.Timeout)
		sent.Req = c.req
		if c.repeated && c.maySetKey() {
			n.releaseAlarm.ringBy(n.ledger.Unanswered(&c.record, c.req, true, time.Now()))
		}
	}
	return true
}

// repeatUnansweredRequests completes a batch whose connection has broken, on a new one (R6). It returns the error of that.
func (w *worker) repeatUnansweredRequests() error {
	again := pipeline.AfterBrokenConnection(w.sent)
	if len(again.Entries) == 0 {
		return nil
	}
	err := w.sendPass(again.Entries, w.pipeline.FirstEncoding())
	if err == nil {
		err = w.sendOtherEncodings(again.Entries)
	}
	again.MergeResults()
	return err
}
