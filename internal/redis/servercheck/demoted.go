package servercheck

import (
	"context"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// LeaveDemotedMaster makes the pool behind conn close some connections, so that it dials the new master. go-redis closes one
// whenever the first reply of a pipeline is READONLY, but the pipelines of a node begin with INFO, which a replica answers.
// The script has no key, so that it needs no right to one. It also works on a replaced master that is not a replica yet.
func LeaveDemotedMaster(ctx context.Context, conn driver.Conn) {
	const script = "return {err = 'READONLY redlock is connected to a replica or a replaced master: forcing a reconnect'}"
	_, _ = Query(ctx, conn, []any{"eval", script, 0}) // The next handshake shows whether it has helped.
}
