package goredis

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
)

var errHostDown = errors.New("the host is down")

func optionsWithDialer(addr string, dial driver.DialFunc) *redis.Options {
	return &redis.Options{
		Addr: addr, Dialer: dial,
		// With notifications, newer versions of go-redis look up an Addr that is no IP address.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

// The application replaces the client inside its wrapper. A background connection attempt makes an extra dial, to get
// past an unresponsive Sentinel, only if the current client uses Sentinel.
func TestWrapperDialsPastASentinelOnlyIfItFollowsOne(t *testing.T) {
	for name, c := range map[string]struct {
		firstAddr, currentAddr string
		wantDials              int32
	}{
		"behind Sentinel":                 {userclient.FailoverAddr, userclient.FailoverAddr, 1},
		"without Sentinel":                {"127.0.0.1:1", "127.0.0.1:1", 0},
		"replaced by one without":         {userclient.FailoverAddr, "127.0.0.1:1", 0},
		"replaced by one of another type": {userclient.FailoverAddr, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var dials, open atomic.Int32
				dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
					dials.Add(1)
					open.Add(1)
					return countedSocket{Conn: driver.NoConn{}, count: &open}, ctx.Err()
				}
				wrapper := &unexportedWrapper{redis.NewClient(optionsWithDialer(c.firstAddr, dial))}
				borrowed := newAdapter(t, wrapper, time.Second).(*borrowedClient)
				_ = wrapper.Close()
				if c.currentAddr == "" {
					wrapper.UniversalClient = redis.NewClusterClient(&redis.ClusterOptions{Dialer: dial})
				} else {
					wrapper.UniversalClient = redis.NewClient(optionsWithDialer(c.currentAddr, dial))
				}
				wrapper.AddHook(pipelineHook(func(context.Context, []redis.Cmder, redis.ProcessPipelineHook) error { return nil }))
				<-borrowed.backgroundConnect.Start()
				time.Sleep(time.Hour)
				require.Equal(t, "dials", dials.Load(), c.wantDials)
				require.Equal(t, "open connections", open.Load(), 0)
			})
		})
	}
}

// The server "frozen" never completes a TLS handshake. Package dialer tests the details of both methods.
func TestAdapterImplementsHandshakeLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var server atomic.Value
		var handshakes atomic.Int32
		options := optionsWithDialer("127.0.0.1:1", func(ctx context.Context, network, _ string) (net.Conn, error) {
			reached := server.Load().(string)
			httptrace.ContextClientTrace(ctx).ConnectStart(network, reached)
			httptrace.ContextClientTrace(ctx).ConnectDone(network, reached, nil)
			if reached == "frozen" && ctx.Err() == nil {
				handshakes.Add(1)
				<-ctx.Done()
			}
			conn, _ := net.Pipe()
			return conn, ctx.Err()
		})
		options.TLSConfig = new(tls.Config)
		client := newAdapter(t, redis.NewClient(options), 100*time.Millisecond).(*ownConnectionsClient)
		server.Store("frozen")
		for range 2 {
			_, _ = client.DialRaw(t.Context())
		}
		require.Equal(t, "handshakes", handshakes.Load(), 1)
		client.AllowRepeatedHandshake()
		_, _ = client.DialRaw(t.Context())
		require.Equal(t, "handshakes after AllowRepeatedHandshake", handshakes.Load(), 2)

		require.Equal(t, "another server before the move", client.DialAnotherServer(), false)
		server.Store("next")
		require.Equal(t, "another server after the move", client.DialAnotherServer(), true)
	})
}
