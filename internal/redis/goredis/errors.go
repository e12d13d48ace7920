package goredis

import (
	"context"
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

const errNoScript = resp.ServerError("NOSCRIPT No matching script")

// translateError turns the errors of go-redis into those that package nodeerror recognises.
func translateError(err error) error {
	refusal, isRefusal := errors.AsType[refusalHiddenFromGoRedis](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, redis.ErrClosed):
		return nodeerror.ErrClientClosed
	case isRefusal:
		return refusalAsServerError{refusalHiddenFromGoRedis: refusal}
	case !nodeerror.ServerReplied(err) && strings.Contains(err.Error(), string(errNoScript)):
		return errNoScript // A hook may have kept only the text.
	}
	return unwrapServerError(err)
}

// unwrapServerError returns the reply of the server if a hook has wrapped one, since the beginning of its text tells
// what it means. Any other error is returned unchanged, and so is one around redis.Nil, which alone says nothing.
func unwrapServerError(err error) error {
	var reply nodeerror.ServerError
	// A hook's error may itself claim to be one of the server, so the innermost counts.
	for inner := err; errors.As(inner, &reply) && reply != redis.Nil; inner = errors.Unwrap(reply) {
		err = reply
	}
	return err
}

// isRefusedLogin reports whether the server wants a login, or has rejected the one that it got.
func isRefusedLogin(err error) bool {
	var reply nodeerror.ServerError
	if !errors.As(err, &reply) {
		return false
	}
	text := reply.Error()
	return strings.HasPrefix(text, "NOAUTH ") || strings.HasPrefix(text, "WRONGPASS ") || strings.Contains(text, "unauthenticated")
}

// stripReplayedServerError keeps an old server error from being mistaken for the reply to a new command. After an
// error such as READONLY, go-redis sends nothing more on the connection. It fails each later command with a
// wrapper around the old error. This function turns such a wrapper into a plain error with the same text.
func stripReplayedServerError(err error) error {
	_, isUnwrapped := err.(nodeerror.ServerError)
	if err == nil || isUnwrapped || !nodeerror.ServerReplied(err) {
		return err
	}
	return errors.New(err.Error())
}

// connectionRefusalHook preserves the error with which a server refuses a connection (too many clients, or
// protected mode). Without the hook, go-redis would assume an old server that lacks HELLO, carry on, and report
// only a broken pipe.
type connectionRefusalHook struct{ userclient.NoHook }

func (connectionRefusalHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if err == nil || cmd.Name() != "hello" {
			return err
		}
		text := err.Error()
		if strings.Contains(text, "max number of clients") || strings.HasPrefix(text, "DENIED") {
			return refusalHiddenFromGoRedis(text)
		}
		return err
	}
}

// refusalHiddenFromGoRedis carries a server's refusal of a connection through go-redis. It must not be a
// ServerError, because go-redis ignores those in reply to HELLO.
type refusalHiddenFromGoRedis string

func (r refusalHiddenFromGoRedis) Error() string { return string(r) }

// refusalAsServerError wraps a refusalHiddenFromGoRedis that go-redis has returned, so that it counts as a ServerError
// again.
type refusalAsServerError struct{ refusalHiddenFromGoRedis }

func (refusalAsServerError) RedisError() {}
