package driver

import (
	"context"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// DuplexConn is a Conn that accepts new pipelines while earlier pipelines are still in flight. Package node documents
// the contract.
type DuplexConn interface {
	Conn
	// Exchange is like Do, except that the next call may begin as soon as the current call has invoked onWritten.
	Exchange(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) error
}
