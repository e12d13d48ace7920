package transport

import (
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestReleaseSparesNoRequestThatMustNotArriveLate(t *testing.T) {
	batchOf := func(op protocol.Op) *worker { return &worker{batch: []*call{{req: &protocol.Request{Op: op}}}} }
	for op, lingers := range map[protocol.Op]bool{
		protocol.OpWatch: true, protocol.OpPoll: true,
		protocol.OpAcquire: false, protocol.OpExtend: false, protocol.OpResume: false, protocol.OpForce: false,
	} {
		win := window{workers: []*worker{batchOf(protocol.OpRelease), batchOf(op)}}
		require.Equal(t, "beside "+op.String(), win.isWorthDeliveringLate(), lingers)
	}
}
