package transport

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/servercheck"
	"github.com/quorumlock/redlock/internal/wire"
)

// newReceipt returns the receipt for the next command through this client (R21).
func newReceipt(client driver.Client) wire.Receipt {
	if _, ok := client.(driver.ReceiptCarrier); ok {
		return wire.NewReceipt()
	}
	return wire.NoReceipt
}

// ChecksReplies tells package servercheck whether to look for stray replies.
func (c *identifiedConn) ChecksReplies() bool {
	_, ok := c.node.client.(driver.ReceiptCarrier)
	return ok
}

// runScript sends the command of one script outside any batch, and returns its checked result.
func runScript(ctx context.Context, conn driver.Conn, command []any, receipt wire.Receipt) wire.Result {
	values, err := servercheck.Query(ctx, conn, command)
	return receipt.Check(wire.Result{Value: values[0], Err: err})
}

func isStray(result wire.Result) bool { return result.Err == nodeerror.ErrStrayReply }

// discardResults ends a pipeline that had a stray reply as if its connection had broken, and tells the user. The other
// results go too, because errors and the text of INFO have no receipts.
func (w *worker) discardResults(calls []sentCall) {
	for i := range calls {
		calls[i].result = wire.Result{Err: nodeerror.ErrStrayReply}
	}
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	w.window.discardConn()
	if w.isActiveLocked() {
		n.status.recordSessionFault(nodeerror.ErrStrayReply, time.Now())
	}
}
