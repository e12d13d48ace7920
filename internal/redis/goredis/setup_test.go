package goredis

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// A command that was never sent must not look like one with an empty result.
func TestRefusedSetupFailsEachCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := testnode.New(t, testnode.Piped()).Options()
		options.OnConnect = func(ctx context.Context, conn *redis.Conn) error { return conn.Do(ctx, "get").Err() }
		appClient := redis.NewClient(options)
		hook := new(recordingHook)
		appClient.AddHook(hook)
		own := newAdapter(t, appClient, time.Second)
		for name, conn := range map[string]driver.Conn{
			"dedicated": own.Connect(),
			"unpooled":  own.(driver.UnpooledConnector).ConnectUnpooled(),
			"borrowed":  newAdapter(t, unexportedWrapper{redis.NewClient(options)}, time.Second).Connect(),
		} {
			result, err := send(t, conn, "ping")
			require.Equal(t, name+": the batch and the command fail", err != nil && result.Err != nil, true)
			conn.Close(discardConn)
		}
		require.Equal(t, "the application's hook has seen", hook.seen[0], "ping failed=true")
	})
}

// Unlike the application's hooks, the adapter's internal hooks (ownHooks) see the HELLO that sets up a connection.
// recordingHook logs a standalone command by name. For a pipeline, it logs the outcome of each command and then of the
// whole pipeline.
func TestInternalHooksSeeConnectionSetupOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		appClient := redis.NewClient(testnode.New(t, testnode.Piped()).Options())
		client := newAdapter(t, appClient, time.Second).(*ownConnectionsClient)
		hook := new(recordingHook)
		client.ownHooks = append(client.ownHooks, hook)
		conn := client.Connect()
		defer conn.Close(discardConn)
		_, err := send(t, conn, "ping")
		require.NoError(t, err)
		require.Equal(t, "the hook has seen", strings.Join(hook.seen, ", "), "hello, ping failed=false, pipeline failed=false")
	})
}
