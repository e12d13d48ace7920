package driver

import (
	"context"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// DuplexConn is a Conn that takes further pipelines while earlier ones are unanswered. Package node documents the contract.
type DuplexConn interface {
	Conn
	// Exchange is like Do, but the next Exchange may begin as soon as this one has called onWritten.
	Exchange(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) error
}
