package goredis

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/background"
)

type onConnectFunc = func(context.Context, *redis.Conn) error

var errOnConnectPending = errors.New("the client's OnConnect function has not returned yet")

// backgroundConnectKey marks the context with which a background.Task makes a connection.
type backgroundConnectKey struct{}

// connectInBackground makes go-redis set up a connection and leave it in the pool for the next request. That takes
// a command. It is sent as a pipeline like all requests, because a client may have a separate pool for those.
func connectInBackground(ctx context.Context, client redis.UniversalClient) {
	ctx = context.WithValue(ctx, backgroundConnectKey{}, true)
	pipeline := client.Pipeline()
	pipeline.Info(ctx, "server")
	_, _ = pipeline.Exec(ctx) // The next request meets the same error, and reports it.
}

// wrapOnConnect lets an OnConnect function finish that takes longer than a request waits. go-redis discards the
// connection of such a request, so the task connect makes another. Meanwhile requests do not call the function.
func wrapOnConnect(onConnect onConnectFunc, connect *background.Task) onConnectFunc {
	return func(ctx context.Context, conn *redis.Conn) error {
		if ctx.Value(backgroundConnectKey{}) != nil {
			return onConnect(ctx, conn)
		}
		if connect.IsRunning() {
			return errOnConnectPending
		}
		err := onConnect(ctx, conn)
		if !ranOutOfTime(ctx) {
			return err
		}
		connect.Start()
		return errOnConnectPending
	}
}
