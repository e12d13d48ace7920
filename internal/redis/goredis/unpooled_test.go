package goredis

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

// pingUnpooled sends one command on a new unpooled connection, and closes it.
func pingUnpooled(t *testing.T, client driver.Client) error {
	conn := client.(driver.UnpooledConnector).ConnectUnpooled()
	defer conn.Close(discardConn)
	_, err := send(t, conn, "ping")
	return err
}

// The application's pool has an idle connection, which an unpooled connection must neither use nor close.
func TestEachUnpooledConnectionIsNew(t *testing.T) {
	for name, wrap := range map[string]func(*redis.Client) redis.UniversalClient{
		"plain":   func(c *redis.Client) redis.UniversalClient { return c },
		"wrapped": func(c *redis.Client) redis.UniversalClient { return unexportedWrapper{c} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newScriptedServer()
				options := server.options()
				options.Protocol = 2
				options.DisableIdentity = true
				appClient := redis.NewClient(options)
				require.NoError(t, appClient.Ping(t.Context()).Err())
				client := newAdapter(t, wrap(appClient), time.Second)
				for range 3 {
					time.Sleep(time.Second)
					require.NoError(t, pingUnpooled(t, client))
				}
				synctest.Wait()
				require.Equal(t, "dials", server.dials.Load(), 4)
				require.Equal(t, "open sockets", server.openSockets.Load(), 1)
			})
		})
	}
}

func TestOnlyAWrappedPlainClientCanBypassItsPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		canBypass := func(client redis.UniversalClient) bool {
			return newAdapter(t, client, time.Second).(driver.PoolUser).CanBypassPool()
		}
		require.Equal(t, "wrapper", canBypass(unexportedWrapper{redis.NewClient(newScriptedServer().options())}), true)
		require.Equal(t, "Ring", canBypass(redis.NewRing(&redis.RingOptions{})), false)
	})
}

// The wrapper may have replaced its client, and the password of the closed one may have been revoked.
func TestOptionsOfAClosedInnerClientAreNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		inner := redis.NewClient(server.options())
		client := newAdapter(t, unexportedWrapper{inner}, time.Second)
		require.NoError(t, pingUnpooled(t, client))
		require.NoError(t, inner.Close())

		require.Equal(t, "can bypass", client.(driver.PoolUser).CanBypassPool(), false)
		_ = pingUnpooled(t, client) // This wrapper has no other client, so its pool fails.
		require.Equal(t, "dials", server.dials.Load(), 1)
	})
}

// go-redis labels its metrics by client, so a client for each connection would add time series without end.
func TestUnpooledConnectionsShareOneClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newAdapter(t, redis.NewClient(newScriptedServer().options()), time.Second).(*ownConnectionsClient)
		clientsMade := 0
		client.unpooledClients.newClient = func() *socketClient {
			clientsMade++
			return client.newUnpooledClient()
		}
		for range 3 {
			time.Sleep(time.Second)
			require.NoError(t, pingUnpooled(t, client))
		}
		require.Equal(t, "clients", clientsMade, 1)
	})
}

// The server closes new connections, as it does at maxclients.
func TestFailedUnpooledConnectionLeavesTheOthersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		limiter := new(failureCounter)
		options := server.options()
		options.Limiter = limiter
		var isFull atomic.Bool
		dial := options.Dialer
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if !isFull.Load() {
				return dial(ctx, network, addr)
			}
			clientEnd, serverEnd := net.Pipe()
			go func() {
				_, _ = serverEnd.Read(make([]byte, 1024))
				_ = serverEnd.Close()
			}()
			return clientEnd, nil
		}
		client := newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
		mustConnect(t, client).Close(keepForReuse)
		socketToInterrupt := client.lastWritten.Load()

		isFull.Store(true)
		// The error depends on whether the client is reading or writing when the server closes.
		require.Equal(t, "the connection has failed", pingUnpooled(t, client) != nil, true)

		require.Equal(t, "the socket that Interrupt reaches", client.lastWritten.Load(), socketToInterrupt)
		require.Equal(t, "failures that the Limiter has seen", limiter.failures.Load(), 0)
		mustConnect(t, client) // Only the idle connection can serve this.
		isFull.Store(false)
		require.NoError(t, pingUnpooled(t, client))
	})
}

func TestUnpooledConnectionAsksTheProviderOnlyAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		var calls atomic.Int32
		options.CredentialsProvider = func() (user, password string) {
			calls.Add(1)
			return "app", "secret"
		}
		client := newAdapter(t, redis.NewClient(options), time.Second)
		require.NoError(t, pingUnpooled(t, client))
		require.NoError(t, pingUnpooled(t, client))

		refused := client.(driver.UnpooledConnector).ConnectUnpooled()
		go server.reply("-WRONGPASS invalid username-password pair")
		_, err := send(t, refused, "info")
		refused.Close(discardConn)
		require.ErrorContains(t, err, "WRONGPASS")
		require.Equal(t, "calls until the refusal", calls.Load(), 1)

		require.NoError(t, pingUnpooled(t, client))
		require.NoError(t, pingUnpooled(t, client))
		require.Equal(t, "calls after the refusal", calls.Load(), 2)
	})
}
