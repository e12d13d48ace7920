package goredis

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// directFixture is a connection to a scriptedServer. A net.Pipe survives a read timeout like a TCP connection.
type directFixture struct {
	*testing.T
	server  *scriptedServer
	client  driver.Client
	conn    driver.DirectConn
	results []wire.Result
}

func withDirectConn(t *testing.T, test func(f *directFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &directFixture{T: t, server: newScriptedServer(), results: make([]wire.Result, 1)}
		f.client = newAdapter(t, redis.NewClient(f.server.options()), time.Second)
		f.conn = mustConnect(t, f.client).(driver.DirectConn)
		test(f)
	})
}

// getAndRequireBlocked sends a GET with ExchangeDirectly, which does its I/O on the calling goroutine, and checks how
// long the call blocks. finish completes the exchange. It is nil if the exchange has already succeeded.
func (f *directFixture) getAndRequireBlocked(key string, wantBlocked time.Duration) (finish func() error) {
	f.Helper()
	began := time.Now()
	ctx := driver.WithPassiveDeadline(driver.WithDeadlineOnly(f.Context()), began.Add(exchangeTimeout))
	finish = f.conn.ExchangeDirectly(ctx, [][]any{{"get", key}}, f.results, func() {})
	require.Equal(f.T, "time blocked", time.Since(began), wantBlocked)
	return finish
}

func (f *directFixture) replyAfter(delay time.Duration, data string) {
	time.AfterFunc(delay, func() { _, _ = io.WriteString(*f.server.newestConn.Load(), data) })
}

// requireUsableConn checks that the next pipeline gets its own reply.
func (f *directFixture) requireUsableConn() {
	f.Helper()
	next := startGets(f.T, f.conn, "next")
	f.server.reply("+next")
	require.Equal(f.T, "the next reply", next.waitForResults(), "next")
}

// A direct exchange does its I/O on the calling goroutine. If it succeeds within driver.DirectWait, it returns no
// finish function. Its expired read deadline must not affect the next pipeline.
func TestDirectExchangeReadsAPromptReply(t *testing.T) {
	withDirectConn(t, func(f *directFixture) {
		f.replyAfter(time.Millisecond, "+value\r\n")
		finish := f.getAndRequireBlocked("a", time.Millisecond)
		require.Equal(f.T, "is complete", finish == nil, true)
		require.Equal(f.T, "result", f.results[0], wire.Result{Value: "value"})
		time.Sleep(time.Second)
		f.requireUsableConn()
	})
}

// ExchangeDirectly returns as soon as it sees a partial reply, or after driver.DirectWait if nothing arrives. The
// finish function that it returns must read the rest.
func TestDirectExchangeResumesAReplyThatStallsAtAnyByte(t *testing.T) {
	const reply = "$5\r\nvalue\r\n"
	for split := range len(reply) {
		withDirectConn(t, func(f *directFixture) {
			wantBlocked := driver.DirectWait
			if split > 0 {
				wantBlocked = time.Millisecond
				f.replyAfter(time.Millisecond, reply[:split])
			}
			f.replyAfter(exchangeTimeout/2, reply[split:])
			finish := f.getAndRequireBlocked("a", wantBlocked)
			require.NoError(f.T, finish())
			require.Equal(f.T, "result", f.results[0], wire.Result{Value: "value"})
			f.requireUsableConn()
			require.Equal(f.T, "written", f.server.takeCommands(), "get a, get next")
		})
	}
}

// GET b is sent while ExchangeDirectly waits for the reply to GET a. Both replies arrive in one write.
func TestDirectExchangeLeavesTheReplyOfALaterPipeline(t *testing.T) {
	second := strings.Repeat("b", 5000) // This exceeds the buffer of resp.BufferParser.
	withDirectConn(t, func(f *directFixture) {
		later := make(chan *pendingExchange, 1)
		time.AfterFunc(time.Millisecond, func() { later <- startGets(f.T, f.conn, "b") })
		f.replyAfter(2*time.Millisecond, "+first\r\n+"+second+"\r\n")
		f.getAndRequireBlocked("a", 2*time.Millisecond)
		require.Equal(f.T, "first", f.results[0], wire.Result{Value: "first"})
		require.Equal(f.T, "second", (<-later).waitForResults(), second)
	})
}

// ExchangeDirectly blocks for at most driver.DirectWait, and the finish function that it returns reports the error.
// wantTime covers both calls.
func TestDirectExchangeReportsFailures(t *testing.T) {
	const failsAt = time.Millisecond
	interrupt := func(f *directFixture) { f.client.(driver.Interrupter).Interrupt() }
	for name, test := range map[string]struct {
		fail     func(f *directFixture)
		wantErr  error
		wantTime time.Duration
	}{
		"timeout":     {func(*directFixture) {}, os.ErrDeadlineExceeded, exchangeTimeout},
		"interrupt":   {interrupt, os.ErrDeadlineExceeded, failsAt},
		"garbage":     {func(f *directFixture) { f.replyAfter(0, "HTTP/1.1 400\r\n") }, resp.ErrMalformedReply, failsAt},
		"error reply": {func(f *directFixture) { f.replyAfter(0, "-OOM full\r\n") }, resp.ServerError("OOM full"), failsAt},
	} {
		withDirectConn(t, func(f *directFixture) {
			began := time.Now()
			time.AfterFunc(failsAt, func() { test.fail(f) })
			finish := f.getAndRequireBlocked("a", min(test.wantTime, driver.DirectWait))
			require.Equal(f.T, name+": error", errors.Is(finish(), test.wantErr), true)
			require.Equal(f.T, name+": result", errors.Is(f.results[0].Err, test.wantErr), true)
			require.Equal(f.T, name+": time", time.Since(began), test.wantTime)
		})
	}
}

// ExchangeDirectly must return immediately for a large command, and leave the write to its finish function.
func TestDirectExchangeDefersAWriteThatCouldBlock(t *testing.T) {
	withDirectConn(t, func(f *directFixture) {
		finish := f.getAndRequireBlocked(strings.Repeat("a", maxDirectWrite), 0)
		require.Equal(f.T, "bytes written by the caller", len(f.server.takeCommands()), 0)
		f.replyAfter(time.Millisecond, "+value\r\n")
		require.NoError(f.T, finish())
		require.Equal(f.T, "result", f.results[0], wire.Result{Value: "value"})
	})
}

func TestDirectExchangeDefersOtherPipelines(t *testing.T) {
	for written, commands := range map[string][][]any{
		"get a, get b": {{"get", "a"}, {"get", "b"}},
		"get 1.5":      {{"get", 1.5}}, // Only go-redis can encode a float.
	} {
		withDirectConn(t, func(f *directFixture) {
			finish := f.conn.ExchangeDirectly(f.Context(), commands, make([]wire.Result, len(commands)), func() {})
			require.Equal(f.T, "written by the caller", f.server.takeCommands(), "")
			f.replyAfter(time.Millisecond, strings.Repeat("+value\r\n", len(commands)))
			require.NoError(f.T, finish())
			require.Equal(f.T, "written", f.server.takeCommands(), written)
		})
	}
}

func TestDirectExchangeDoesNotReadAfterAFailedWrite(t *testing.T) {
	withDirectConn(t, func(f *directFixture) {
		f.conn.(*dedicatedConn).stream.writes.err = io.ErrShortWrite
		finish := f.getAndRequireBlocked("a", 0)
		require.Equal(f.T, "error", errors.Is(finish(), io.ErrShortWrite), true)
	})
}

// After the password of the user "app" changes, ExchangeDirectly must return immediately, and leave both AUTH and GET
// to its finish function.
func TestDirectExchangeDefersAuthenticationWithNewCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &directFixture{T: t, server: newScriptedServer(), results: make([]wire.Result, 1)}
		rotating := &fakeProvider{password: "old"}
		options := f.server.options()
		options.StreamingCredentialsProvider = rotating
		f.client = newAdapter(t, redis.NewClient(options), time.Second)
		credentials := f.client.(*ownConnectionsClient).credentials
		<-credentials.call.Start()
		f.conn = mustConnect(t, f.client).(driver.DirectConn)

		credentials.refused.Store(true)
		f.replyAfter(time.Millisecond, "+value\r\n")
		f.getAndRequireBlocked("a", time.Millisecond)
		require.Equal(t, "credentials count as refused after a success", credentials.refused.Load(), false)

		time.Sleep(time.Second) // The expired read deadline of the direct exchange must not affect AUTH.
		rotating.setPassword("new")
		finish := f.getAndRequireBlocked("b", 0)
		f.replyAfter(time.Millisecond, "+OK\r\n")
		f.replyAfter(2*time.Millisecond, "+value\r\n")
		require.NoError(t, finish())
		require.Equal(t, "written", f.server.takeCommands(), "get a, auth app new, get b")
	})
}

// The short read timeout of a direct exchange is "soft": unlike the request's own timeout, it does not count as a
// connection failure.
func TestOnlyTheTimeoutOfADirectReadIsSoft(t *testing.T) {
	withDirectConn(t, func(f *directFixture) {
		_ = f.getAndRequireBlocked("a", driver.DirectWait)()
		socket := f.conn.(*dedicatedConn).stream.socket
		require.Equal(f.T, "failures after both timeouts", socket.poolFailures.Load(), 1)
		socket.softDeadline = time.Now()
		require.Equal(f.T, "EOF at the deadline is soft", socket.isSoftTimeout(io.EOF), false)
	})
}

// A direct exchange runs on the caller's goroutine and must return quickly. It is therefore disabled if the application
// has supplied a hook, Limiter or connection wrapper, which might block.
func TestDirectExchangeRunsNoApplicationCode(t *testing.T) {
	t.Parallel()
	tcp := new(net.TCPConn)
	wrapped := struct{ *net.TCPConn }{tcp}
	for name, test := range map[string]struct {
		socket  net.Conn
		hooks   []redis.Hook
		limiter redis.Limiter
		want    bool
	}{
		"TCP":                {socket: tcp, want: true},
		"TLS":                {socket: tls.Client(tcp, nil), want: true},
		"Unix socket":        {socket: new(net.UnixConn), want: true},
		"not connected":      {},
		"wrapper":            {socket: wrapped},
		"TLS over a wrapper": {socket: tls.Client(wrapped, nil)},
		"hook":               {socket: tcp, hooks: []redis.Hook{pipelineHook(nil)}},
		"Limiter":            {socket: tcp, limiter: struct{ redis.Limiter }{}},
	} {
		owner := &ownConnectionsClient{options: &redis.Options{Limiter: test.limiter}, programHooks: programHooks{list: test.hooks}}
		conn := &dedicatedConn{owner: owner, stream: newStream()}
		if test.socket != nil {
			conn.stream.open(&pooledSocket{Conn: test.socket})
		}
		require.Equal(t, name, conn.CanExchangeDirectly(), test.want)
	}
}
