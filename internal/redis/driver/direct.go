package driver

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// DirectWait is the longest time for which [DirectConn.ExchangeDirectly] blocks. A caller cannot notice the cancellation
// of its context meanwhile, so the time is short, but it covers a round trip within a region.
const DirectWait = 5 * time.Millisecond

// DirectConn is a DuplexConn on which one goroutine can begin an exchange, and another can finish it.
type DirectConn interface {
	DuplexConn
	// CanExchangeDirectly reports whether ExchangeDirectly may be called. It does not block.
	CanExchangeDirectly() bool
	// ExchangeDirectly is like Exchange, but returns within [DirectWait]. No other pipeline may be in flight when it is
	// called. It returns nil if every command has succeeded by then. Otherwise the caller must call finish exactly
	// once, which does the rest of the exchange and returns its error.
	ExchangeDirectly(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) (finish func() error)
}
