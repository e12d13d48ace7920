package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

func isStray(sent sentCall) bool { return sent.Result.Err == nodeerror.ErrStrayReply }

// discardResults ends a pipeline that had a stray reply as if its connection had broken, and tells the user. The other
// results go too, because errors and the text of INFO have no receipts.
func (w *worker) discardResults(calls []sentCall) {
	for i := range calls {
		calls[i].Result = wire.Result{Err: nodeerror.ErrStrayReply}
	}
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	w.window.discardConn()
	if w.isActiveLocked() {
		n.status.RecordSessionFault(nodeerror.ErrStrayReply, time.Now())
	}
}
