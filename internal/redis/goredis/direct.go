package goredis

// This file implements driver.DirectConn.

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// maxDirectWrite is a size that fits into the send buffer of an idle socket, so that the write cannot block even if the
// server has stopped reading.
const maxDirectWrite = 4 << 10

// CanExchangeDirectly returns false if a pipeline would run the application's code, which could block for any time.
func (c *dedicatedConn) CanExchangeDirectly() bool {
	if c.owner.HasHooks() || c.owner.options.Limiter != nil {
		return false
	}
	return c.stream.isOpen() && c.stream.socket.survivesReadTimeout()
}

// ExchangeDirectly handles a single small command itself, and leaves any other pipeline to Exchange.
func (c *dedicatedConn) ExchangeDirectly(
	ctx context.Context, commands [][]any, results []wire.Result, onWritten func(),
) (finish func() error) {
	cmd := redis.NewCmd(ctx, commands[0]...)
	encoded := encodingBuffers.Get().(*[]byte)
	defer recycleEncoding(encoded)
	var isEncoded bool
	*encoded, isEncoded = resp.AppendCommands((*encoded)[:0], []redis.Cmder{cmd})
	isOneSmallCommand := len(commands) == 1 && isEncoded && len(*encoded) <= maxDirectWrite
	if !isOneSmallCommand || c.mustReauthenticate() {
		return func() error { return c.Exchange(ctx, commands, results, onWritten) }
	}

	own, _ := c.stream.drawTicket(noTicket)
	writeErr := c.stream.send(ctx, own, *encoded, onWritten)
	if writeErr == nil && c.stream.tryReceive(cmd, time.Now().Add(driver.DirectWait)) {
		if err := c.storeResult(cmd, results); err != nil {
			return func() error { return err }
		}
		return nil
	}
	return func() error {
		_ = c.stream.receive(ctx, own, writeErr, []redis.Cmder{cmd}) // The command gets the same error.
		return c.storeResult(cmd, results)
	}
}

func (c *dedicatedConn) mustReauthenticate() bool {
	credentials := c.owner.credentials
	return credentials != nil && credentials.latestVersion() != c.credentialsVersion
}

// storeResult stores the result of a pipeline's only command, and returns the error of the pipeline.
func (c *dedicatedConn) storeResult(cmd *redis.Cmd, results []wire.Result) error {
	results[0] = wire.Result{Value: cmd.Val(), Err: translateError(cmd.Err())}
	return c.judgeLogin(results[0].Err, results)
}
