package goredis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// newAdapter wraps an application's client in a driver.Client, and closes both at the end of the test.
func newAdapter(t *testing.T, appClient redis.UniversalClient, timeout time.Duration) driver.Client {
	client := New(appClient, timeout, 0)
	t.Cleanup(func() { _ = appClient.Close() })
	t.Cleanup(client.Close)
	return client
}

func send(t *testing.T, conn driver.Conn, words ...any) (wire.Result, error) {
	results := make([]wire.Result, 1)
	err := conn.Do(t.Context(), [][]any{words}, results)
	return results[0], err
}

// recordingHook records the name and error of each command, and the error of each pipeline.
type recordingHook struct{ seen []string }

func (*recordingHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *recordingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.seen = append(h.seen, cmd.Name())
		return next(ctx, cmd)
	}
}

func (h *recordingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			h.seen = append(h.seen, fmt.Sprintf("%s failed=%t", cmd.Name(), cmd.Err() != nil))
		}
		h.seen = append(h.seen, fmt.Sprintf("pipeline failed=%t", err != nil))
		return err
	}
}

// The application's hooks see failed commands, but NOSCRIPT alone does not fail the pipeline. Closed is invisible to
// hooks.
func TestHooksSeeServerErrorsButNoClosedCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		appClient := redis.NewClient(testnode.New(t, testnode.Piped()).Options())
		hook := new(recordingHook)
		appClient.AddHook(hook)
		client := newAdapter(t, appClient, time.Second)
		require.Equal(t, "closed", client.Closed(), false)

		conn := client.Connect()
		unknownScript := []any{"evalsha", strings.Repeat("0", 40), 0}
		result, _ := send(t, conn, unknownScript...)
		require.Equal(t, "the transport gets NOSCRIPT", isUnknownScript(result.Err), true)
		_ = conn.Do(t.Context(), [][]any{unknownScript, {"get"}}, make([]wire.Result, 2))
		conn.Close(discardConn)

		_ = appClient.Close()
		require.Equal(t, "closed", client.Closed(), true)
		require.Equal(t, "the hook has seen", strings.Join(hook.seen, ", "),
			"evalsha failed=true, pipeline failed=false, evalsha failed=true, get failed=true, pipeline failed=true")
	})
}

// The dialer wraps its sockets, so the pool's health check cannot inspect them. This simulates connections that a
// firewall has dropped silently.
func TestIdleConnectionsAreDiscardedAfterOneHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := testnode.New(t, testnode.Piped())
		options := server.Options()
		dial := options.Dialer
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return struct{ net.Conn }{conn}, err
		}
		client := newAdapter(t, redis.NewClient(options), time.Second)
		conns := []driver.Conn{client.Connect(), client.Connect(), client.Connect()}
		for _, conn := range conns {
			_, err := send(t, conn, "ping")
			require.NoError(t, err)
		}
		conns[1].Close(keepForReuse)
		conns[2].Close(keepForReuse)
		server.ResetConnections()
		synctest.Wait()
		_, err := send(t, conns[0], "ping")
		require.Equal(t, "the connection in use fails", err != nil, true)
		conns[0].Close(keepForReuse)

		next := client.Connect()
		defer next.Close(keepForReuse)
		_, err = send(t, next, "ping")
		require.Equal(t, "ping on the next connection", err, nil)
	})
}

func TestPoolCanInspectTheSocketOfTLS(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	conn, err := tls.Dial("tcp", server.Listener.Addr().String(), server.Client().Transport.(*http.Transport).TLSClientConfig)
	require.NoError(t, err)
	defer conn.Close()
	socket := &pooledSocket{Conn: conn, poolFailures: new(atomic.Uint64), lastWritten: new(atomic.Pointer[pooledSocket])}
	isInspected := func() bool {
		raw, err := socket.SyscallConn()
		return err == nil && raw != noSocket{}
	}
	require.Equal(t, "inspected while session tickets may be unread", isInspected(), false)
	_, _ = io.WriteString(socket, "GET")
	require.Equal(t, "inspected after its use", isInspected(), true)
}

// clientPool.put may close a socket after its dial has returned and before go-redis has added it to the pool.
func TestClosedSocketFailsThePoolCheck(t *testing.T) {
	conn, _ := net.Pipe()
	socket := &pooledSocket{Conn: conn, poolFailures: new(atomic.Uint64)}
	_ = socket.Close()
	_, err := socket.SyscallConn()
	require.Equal(t, "error", err, net.ErrClosed)
}

// The first dial fails after its request has timed out. The next request must not receive that error.
func TestErrorOfALateDialIsNotReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := testnode.New(t, testnode.Piped()).Options()
		dial := options.Dialer
		var dials atomic.Int32
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if dials.Add(1) == 1 {
				time.Sleep(time.Second)
				return nil, errors.New("host is down")
			}
			return dial(ctx, network, addr)
		}
		client := newAdapter(t, redis.NewClient(options), time.Second)
		shortCtx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		first := client.Connect()
		_ = first.Do(shortCtx, [][]any{{"ping"}}, make([]wire.Result, 1))
		first.Close(discardConn)
		time.Sleep(2 * time.Second)

		next := client.Connect()
		defer next.Close(keepForReuse)
		_, err := send(t, next, "ping")
		require.NoError(t, err)
	})
}

// A wrapped client keeps the application's protocol, which is RESP3 by default.
func TestResultsAreAlikeInBothProtocols(t *testing.T) {
	t.Parallel()
	server := testnode.New(t, testnode.Processes())
	for _, words := range [][]any{
		{"config", "get", "min-replicas-max-lag"},
		{"info", "cluster"},
		{"get", "missing"},
		{"eval", "return {1.5, true, false, {}, 'text', redis.error_reply('OOM no memory')}", 0},
		{"eval", "redis.call('zadd', 'z', 1.5, 'a') return redis.call('zscore', 'z', 'a')", 0},
	} {
		resultIn := func(protocol int) string {
			wrapped := struct{ *redis.Client }{redis.NewClient(&redis.Options{Addr: server.Addr(), Protocol: protocol})}
			result, _ := send(t, newAdapter(t, wrapped, time.Minute).Connect(), words...)
			return fmt.Sprintf("%T %q", result.Value, result)
		}
		require.Equal(t, fmt.Sprint(words), resultIn(3), resultIn(2))
	}
}

// While the provider is fetching a new password, a rejection of the old password is not a configuration error.
func TestRefusalOfOutdatedCredentialsBlamesTheProvider(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	server := testnode.New(t, testnode.Processes(), testnode.Args("--requirepass", "new"))
	passwords := make(chan string)
	defer close(passwords)
	appClient := redis.NewClient(&redis.Options{Addr: server.Addr(), CredentialsProvider: func() (string, string) { return "", <-passwords }})
	client := newAdapter(t, appClient, time.Second)
	credentials := client.(*ownConnectionsClient).credentials
	credentials.setUserAndPassword("", "old")
	ping := func() error {
		conn := client.Connect()
		defer conn.Close(discardConn)
		_, err := send(t, conn, "ping")
		return err
	}
	require.Equal(t, "with the old password", ping(), errProviderPending)
	callEnded := credentials.call.Start()
	passwords <- "new"
	<-callEnded
	require.Equal(t, "with the new password", ping(), nil)
}

// Redis echoes the arguments of an unknown command in its error reply.
func TestRefusalOfAuthShowsNoPassword(t *testing.T) {
	t.Parallel()
	withoutLogin := testnode.Args("--rename-command", "AUTH", "", "--rename-command", "HELLO", "")
	addr := testnode.New(t, testnode.Processes(), withoutLogin).Addr()
	assertRedacted := func(what string, err error) {
		t.Helper()
		text := fmt.Sprint(err)
		if strings.Contains(text, "secret") || !strings.Contains(text, "unknown command 'auth'") {
			t.Errorf("%s: %s", what, text)
		}
	}
	options := &redis.Options{Addr: addr, Password: "secret"}
	var seenByHook error
	recordError := func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		seenByHook = next(ctx, cmds)
		return seenByHook
	}
	appClient := redis.NewClient(options)
	appClient.AddHook(pipelineHook(recordError))
	_, _ = send(t, newAdapter(t, appClient, time.Minute).Connect(), "time")
	assertRedacted("hook", seenByHook)
	assertRedacted("subscription", newAdapter(t, redis.NewClient(options), time.Minute).Subscribe(t.Context(), "news", time.Minute, nil, nil))

	client := newAdapter(t, redis.NewClient(&redis.Options{Addr: addr, CredentialsProvider: func() (string, string) { return "", "" }}), time.Minute)
	conn := client.Connect()
	_, err := send(t, conn, "ping")
	require.NoError(t, err)
	client.(*ownConnectionsClient).credentials.setUserAndPassword("", "secret")
	_, err = send(t, conn, "ping")
	assertRedacted("reauthentication", err)
}
