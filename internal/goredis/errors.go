package goredis

import (
	"context"
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// translateError turns the errors of go-redis into those that package nodeerror recognises.
func translateError(err error) error {
	if err == nil {
		return nil // The variable below is allocated on the heap.
	}
	var refusal connectionRefusal
	switch {
	case errors.Is(err, redis.ErrClosed):
		return nodeerror.ErrClientClosed
	case errors.As(err, &refusal):
		return serverRefusal{connectionRefusal: refusal}
	}
	return err
}

// stripReplayedServerError keeps an old error of the server from passing for the result of a new
// command. After READONLY, for example, go-redis sends nothing more on that connection, and fails
// each command with a wrapper around the old error. Such a wrapper is reduced to its text.
func stripReplayedServerError(err error) error {
	_, isUnwrapped := err.(nodeerror.ServerError)
	if err == nil || isUnwrapped || !nodeerror.ServerReplied(err) {
		return err
	}
	return errors.New(err.Error())
}

// connectionRefusalHook preserves the error of a server that refuses a connection because it has
// too many clients or is in protected mode. go-redis would take that error for the reply of an old
// server to HELLO, carry on, and report only a broken pipe.
type connectionRefusalHook struct{}

func (connectionRefusalHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (connectionRefusalHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (connectionRefusalHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if err == nil || cmd.Name() != "hello" {
			return err
		}
		text := err.Error()
		if strings.Contains(text, "max number of clients") || strings.HasPrefix(text, "DENIED") {
			return connectionRefusal(text)
		}
		return err
	}
}

// connectionRefusal carries a server's refusal of a connection through go-redis. It must not be a
// ServerError, because go-redis ignores those in reply to HELLO.
type connectionRefusal string

func (r connectionRefusal) Error() string { return string(r) }

// serverRefusal makes a connectionRefusal a ServerError again, after it has left go-redis.
type serverRefusal struct{ connectionRefusal }

func (serverRefusal) RedisError() {}
