package transport

import (
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R5: a connection with an unanswered release is closed without a reset, so that the kernel still delivers the release.
// That is not allowed if it also carries a request that could do harm by arriving late.
func TestConnectionLingersOnlyIfLateDeliveryIsSafe(t *testing.T) {
	batchOf := func(op protocol.Op) *worker { return &worker{batch: []*call{{req: &protocol.Request{Op: op}}}} }
	for op, lingers := range map[protocol.Op]bool{
		protocol.OpWatch: true, protocol.OpPoll: true,
		protocol.OpAcquire: false, protocol.OpExtend: false, protocol.OpResume: false, protocol.OpForce: false,
	} {
		win := window{workers: []*worker{batchOf(protocol.OpRelease), batchOf(op)}}
		require.Equal(t, "lingers with a release and "+op.String(), win.isWorthDeliveringLate(), lingers)
	}
}
