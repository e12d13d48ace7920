package transport

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/wire"
)

// roundTrip connects if necessary, sends a batch, and returns one result for each call. The error is
// that of the connection. The results are nil if the batch was not sent.
//
// Servers and proxies close idle connections, often those of all nodes at once, and only the next batch notices.
// So a batch that finds an old connection broken is repeated once on a new one (R6). Its calls stay in flight
// meanwhile, and their node timeout goes on running (R7). With a stall timeout, the same holds for an old connection
// that stays silent.
func (w *worker) roundTrip(batch []*call) ([]wire.Result, error) {
	if w.mustReconnect {
		w.closeConn()
		w.mustReconnect = false
	}
	connIsOld := w.conn != nil
	if err := w.prepareToSend(); err != nil {
		return nil, err
	}
	if !connIsOld || w.sender.KeysOnManyServers {
		batch = w.dropUnsendableCalls()
	}
	if len(batch) == 0 {
		return nil, nil
	}
	err := w.sendOnce(batch)
	if connIsOld {
		return w.repeatIfConnectionBroke(batch, err)
	}
	return w.callResults, err
}

// dropUnsendableCalls returns what is left to send of a batch, which from then on may reach the server. A forced unlock
// may have become obsolete, or an acquire been given up, while the batch waited for its connection. And only the handshake
// tells whether the server can run a script with several keys. Nothing is left if w was abandoned.
func (w *worker) dropUnsendableCalls() []*call {
	n := w.node
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	if n.activeWorker != w {
		return nil
	}
	w.batchAwaitsConn = false
	w.batch = slices.DeleteFunc(w.batch, func(c *call) bool {
		err := checkPlacement(n.Placement(), &c.req)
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
	n.inFlight = w.batch
	return w.batch
}

// sendOnce sends a batch on the open connection, and stores its results in w.callResults.
func (w *worker) sendOnce(batch []*call) error {
	w.requests = w.requests[:0]
	for _, c := range batch {
		w.requests = append(w.requests, &c.req)
	}
	w.callResults = append(w.callResults[:0], make([]wire.Result, len(batch))...)
	return w.sender.Send(w.requests, w.callResults)
}

// repeatIfConnectionBroke completes the round trip of a batch for which sendOnce has returned err.
func (w *worker) repeatIfConnectionBroke(batch []*call, err error) ([]wire.Result, error) {
	mayBeDropped := w.node.waitsOutStalls() && isSilence(err)
	if err == errOtherServerReplied || !nodeerror.IsBrokenConnection(err) && !mayBeDropped {
		return w.callResults, err
	}

	w.closeConn()
	switch connectErr := w.prepareToSend(); {
	case errors.Is(connectErr, nodeerror.ErrDuplicate):
		// Masters may have swapped addresses, and the other node has yet to notice its own broken connection. The
		// permanent error would end waiting calls, so the verdict is left to the next batch.
		return w.callResults, err
	case connectErr != nil:
		return w.callResults, connectErr
	}
	if active := w.markAsRepeated(batch); !active {
		return w.callResults, nodeerror.ErrTimeout
	}
	return w.callResults, w.sender.Repeat(w.requests, w.callResults)
}

// prepareToSend makes a connection unless the worker has one, and brings the encoder up to date.
func (w *worker) prepareToSend() error {
	n := w.node
	if w.conn == nil {
		conn, err := w.connect()
		if err != nil {
			return err
		}
		w.conn = conn
		if active := n.restartTimeoutIfActive(w); !active {
			return nodeerror.ErrTimeout
		}
		w.replyTimeout = n.batchTimeout()
		w.longestRoundTrip = 0
	}
	w.refreshServerState()
	return nil
}

// refreshServerState brings the worker and its encoder up to date with the server of w.conn.
func (w *worker) refreshServerState() {
	w.serverIdentifiedAt = w.conn.serverIdentifiedAt
	w.node.configureEncoder(&w.sender.Encoder)
	w.sender.KeysOnManyServers = w.node.Placement() != keyspace.OneServer
}

// markAsRepeated records that the unanswered calls of a batch are about to be sent again. The first copy of an
// acquire may still lie in a proxy, and reach the server after the release. So it is tracked as a call of its own,
// which the reply to the second copy does not settle (R5). markAsRepeated returns false if w was abandoned.
func (w *worker) markAsRepeated(batch []*call) (active bool) {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.activeWorker != w {
		return false
	}
	for i, c := range batch {
		c.repeated = !wire.HasResult(w.callResults[i])
		n.discountStall(c, n.timeouts.batchTakenAt)
		if c.repeated && c.maySetKey() {
			c.otherRequestMaySetValue = true
			firstCopy := &call{req: c.req, sent: true, otherRequestMaySetValue: true}
			n.trackUnansweredAcquireLocked(firstCopy, time.Now())
		}
	}
	return true
}

// Do implements Link.
func (w *worker) Do(commands [][]any, results []wire.Result) error {
	n := w.node
	n.socketWrite.nextWriteIsBatch.Store(true)
	began := time.Now()
	ctx := driver.WithPassiveDeadline(n.patientCtx, began.Add(w.replyTimeout))
	err := w.conn.Do(ctx, commands, results)
	w.longestRoundTrip = max(w.longestRoundTrip, time.Since(began))
	return err
}

// Continue implements Link.
func (w *worker) Continue() bool { return w.node.restartTimeoutIfActive(w) }

// configureEncoder gives an encoder the rules of the node, with what was learnt from the servers.
func (n *Node) configureEncoder(encoder *wire.Encoder) {
	rules := n.options.Rules
	rules.Lag = n.FailoverLag()
	rules.Witness = n.usesWitness.Load()
	encoder.Configure(rules, n.MaxTTL(), n.evictionState.Load().(wire.EvictionState))
}
