package goredis

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

const maxSilence = time.Minute

// listener is a background subscription to the channel "news".
type listener struct {
	events   []string
	cancel   context.CancelFunc
	returned chan error
}

func startListener(t *testing.T, client driver.Client) *listener {
	ctx, cancel := context.WithCancel(t.Context())
	l := &listener{cancel: cancel, returned: make(chan error, 1)}
	record := func(event string) { l.events = append(l.events, event) }
	go func() {
		l.returned <- client.Subscribe(ctx, "news", maxSilence, func() { record("subscribed") }, record)
	}()
	return l
}

// After maxSilence without traffic, the client repeats SUBSCRIBE as a heartbeat.
func TestSubscriptionSendsHeartbeatsUntilOneIsUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		l := startListener(t, newAdapter(t, redis.NewClient(server.options()), time.Second))
		for range 3 {
			require.Equal(t, "written", server.takeCommands(), "subscribe news")
			server.reply("*3", "+subscribe", "+news", ":1")
			server.reply("*3", "+message", "+news", "+hello")
			time.Sleep(maxSilence)
		}
		began := time.Now()
		require.Equal(t, "Subscribe times out", errors.Is(<-l.returned, os.ErrDeadlineExceeded), true)
		require.Equal(t, "time waited for the heartbeat", time.Since(began), maxSilence)
		require.Equal(t, "events", strings.Join(l.events, " "), "subscribed hello hello hello")
		require.Equal(t, "written", server.takeCommands(), "subscribe news")
		require.Equal(t, "open sockets", server.openSockets.Load(), 0)
	})
}

func TestSubscriptionEndsImmediatelyAndLeavesNoSocket(t *testing.T) {
	for name, end := range map[string]func(*scriptedServer, *listener){
		"the caller cancels it":   func(_ *scriptedServer, l *listener) { l.cancel() },
		"the server unsubscribes": func(s *scriptedServer, _ *listener) { s.reply("*3", "+unsubscribe", "+news", ":0") },
		"the server refuses":      func(s *scriptedServer, _ *listener) { s.reply("-NOPERM no channel") },
		"the server disconnects":  func(s *scriptedServer, _ *listener) { _ = (*s.newestConn.Load()).Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newScriptedServer()
				l := startListener(t, newAdapter(t, redis.NewClient(server.options()), time.Second))
				server.reply("*3", "+subscribe", "+news", ":1")
				began := time.Now()
				end(server, l)
				require.Equal(t, "Subscribe fails", <-l.returned != nil, true)
				require.Equal(t, "time waited", time.Since(began), 0)
				synctest.Wait()
				require.Equal(t, "open sockets", server.openSockets.Load(), 0)
			})
		})
	}
}

func TestHashSlotFallsBackToSubscribeOnlyIfSSubscribeIsUnknown(t *testing.T) {
	for refusal, wantNext := range map[string]string{"-ERR unknown command 'ssubscribe'": "subscribe news", "-NOPERM no channel": ""} {
		synctest.Test(t, func(t *testing.T) {
			server := newScriptedServer()
			appClient := redis.NewClient(server.options())
			defer appClient.Close()
			client := NewInSlot(appClient, &driver.HashSlot{Number: 7}, time.Second)
			defer client.Close()
			l := startListener(t, client)
			require.Equal(t, "written at first", server.takeCommands(), "ssubscribe news")
			server.reply(refusal)
			require.Equal(t, "written after "+refusal, server.takeCommands(), wantNext)
			l.cancel()
			<-l.returned
		})
	}
}

// resetConn reports EOF as a connection reset, which is a net.Error but not a timeout.
type resetConn struct{ net.Conn }

func (c resetConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == io.EOF {
		return n, &net.OpError{Op: "read", Err: syscall.ECONNRESET}
	}
	return n, err
}

// Messages may have been lost, so the caller must see the reset even though go-redis would resubscribe.
func TestResetEndsTheSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		dial := options.Dialer
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return resetConn{Conn: conn}, err
		}
		l := startListener(t, newAdapter(t, redis.NewClient(options), time.Second))
		server.reply("*3", "+subscribe", "+news", ":1")
		_ = (*server.newestConn.Load()).Close()
		require.Equal(t, "Subscribe fails with the reset", errors.Is(<-l.returned, syscall.ECONNRESET), true)
	})
}
