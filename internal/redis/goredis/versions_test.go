package goredis

// These tests cover the workarounds for go-redis 9.19 to 9.22. Run them with .ci/run goredis.

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/nodns"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestFailedSetupLeavesNoSocket(t *testing.T) {
	errSetup := errors.New("setup failed")
	failures := map[string]func(*redis.Options){
		"timeout": func(options *redis.Options) { options.DB = 1 }, // The server never answers SELECT.
		"OnConnect": func(options *redis.Options) {
			options.OnConnect = func(context.Context, *redis.Conn) error { return errSetup }
		},
		"credentials": func(options *redis.Options) {
			options.CredentialsProviderContext = func(context.Context) (string, string, error) { return "", "", errSetup }
		},
	}
	pingTwice := func(t *testing.T, conn driver.Conn) {
		defer conn.Close(keepForReuse)
		for range 2 {
			_, err := send(t, conn, "ping")
			require.Equal(t, "the request fails", err != nil, true)
		}
	}
	uses := map[string]func(*testing.T, *ownConnectionsClient){
		"pooled":     func(t *testing.T, c *ownConnectionsClient) { pingTwice(t, c.Connect()) },
		"unpooled":   func(t *testing.T, c *ownConnectionsClient) { pingTwice(t, c.ConnectUnpooled()) },
		"background": func(t *testing.T, c *ownConnectionsClient) { c.connectForPool(t.Context()) },
		"subscription": func(t *testing.T, c *ownConnectionsClient) {
			_ = c.Subscribe(t.Context(), "channel", time.Second, func() {}, func(string) {})
		},
	}
	for failure, configure := range failures {
		for name, use := range uses {
			t.Run(failure+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					server := newScriptedServer()
					options := server.options()
					configure(options)
					use(t, newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient))
					synctest.Wait()
					require.Equal(t, "has dialled", server.dials.Load() > 0, true)
					require.Equal(t, "open sockets", server.openSockets.Load(), 0)
				})
			})
		}
	}
}

func TestAdapterSendsNoDNSQuery(t *testing.T) {
	options := newScriptedServer().options()
	options.Addr = "redis.invalid:1"
	application := redis.NewClient(options)
	queries := nodns.CountQueries(func() { mustConnect(t, newAdapter(t, application, time.Minute)) })
	require.Equal(t, "DNS queries", queries, 0)
}
