package goredis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestIsRefusedLogin(t *testing.T) {
	for err, isRefused := range map[error]bool{
		resp.ServerError("NOAUTH Authentication required."):                      true,
		resp.ServerError("WRONGPASS invalid username-password pair"):             true,
		resp.ServerError("ERR Protocol error: unauthenticated multibulk length"): true,
		resp.ServerError("NOPERM no right to the key"):                           false,
		errors.New("the tunnel is unauthenticated"):                              false,
	} {
		require.Equal(t, err.Error(), isRefusedLogin(err), isRefused)
	}
}

// go-redis wraps the error of an earlier command, and returns it for later commands that it never sent.
func TestReplayedServerErrorIsNotAReply(t *testing.T) {
	reply := resp.ServerError("READONLY a replica")
	replayed := fmt.Errorf("bad state: %w", reply)
	require.Equal(t, "ServerReplied", nodeerror.ServerReplied(stripReplayedServerError(replayed)), false)
	require.Equal(t, "text", stripReplayedServerError(replayed).Error(), replayed.Error())
	for _, err := range []error{nil, reply, io.EOF, fmt.Errorf("read: %w", io.EOF)} {
		require.Equal(t, "any other error", stripReplayedServerError(err), err)
	}
}

// go-redis treats any error reply to HELLO as a sign of an old server, and continues. A rejected connection must
// therefore not look like a server reply until the error reaches the transport.
func TestOnlyARefusalOfTheConnectionIsHiddenFromGoRedis(t *testing.T) {
	for _, c := range []struct {
		command, reply string
		isHidden       bool
	}{
		{"hello", "ERR max number of clients reached", true},
		{"hello", "DENIED Redis is running in protected mode", true},
		{"hello", "NOPROTO unsupported protocol version", false},
		{"auth", "ERR max number of clients reached", false},
	} {
		process := connectionRefusalHook{}.ProcessHook(func(context.Context, redis.Cmder) error { return resp.ServerError(c.reply) })
		err := process(t.Context(), redis.NewCmd(t.Context(), c.command))
		require.Equal(t, c.reply+" is hidden", !nodeerror.ServerReplied(err), c.isHidden)
		require.Equal(t, c.reply+" reaches the transport as a reply", nodeerror.ServerReplied(translateError(err)), true)
		require.Equal(t, "text", translateError(err).Error(), c.reply)
	}
}
