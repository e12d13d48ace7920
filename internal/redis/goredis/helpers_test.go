package goredis

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// scriptedServer answers HELLO and PING. It records all other commands, and the test writes their replies. It must run
// in a synctest bubble.
type scriptedServer struct {
	received chan string
	// newestConn is the server's end of the connection that was dialled last.
	newestConn         atomic.Pointer[net.Conn]
	dials, openSockets atomic.Int32
}

func newScriptedServer() *scriptedServer { return &scriptedServer{received: make(chan string, 100)} }

func (s *scriptedServer) options() *redis.Options {
	return &redis.Options{Addr: "127.0.0.1:1", Dialer: func(context.Context, string, string) (net.Conn, error) {
		clientEnd, serverEnd := net.Pipe()
		s.newestConn.Store(&serverEnd)
		s.dials.Add(1)
		s.openSockets.Add(1)
		go s.serve(serverEnd)
		return clientEnd, nil
	}}
}

func (s *scriptedServer) serve(conn net.Conn) {
	defer s.openSockets.Add(-1)
	in := bufio.NewReader(conn)
	for {
		words, err := resp.ReadValue(in, 0)
		if err != nil {
			return
		}
		switch command := strings.Trim(fmt.Sprint(words), "[]"); {
		case strings.HasPrefix(command, "hello"):
			_, _ = io.WriteString(conn, "*0\r\n")
		case command == "ping":
			_, _ = io.WriteString(conn, "+PONG\r\n")
		default:
			s.received <- command
		}
	}
}

// reply writes RESP lines to the newest connection. It waits before and after until all client goroutines are blocked.
func (s *scriptedServer) reply(lines ...string) {
	synctest.Wait()
	_, _ = io.WriteString(*s.newestConn.Load(), strings.Join(lines, "\r\n")+"\r\n")
	synctest.Wait()
}

// takeCommands returns the commands received since the previous call, separated by commas.
func (s *scriptedServer) takeCommands() string {
	synctest.Wait()
	var commands []string
	for len(s.received) > 0 {
		commands = append(commands, <-s.received)
	}
	return strings.Join(commands, ", ")
}

// mustConnect returns a connection that has completed its setup and a PING, so that the next pipeline uses its stream.
func mustConnect(t *testing.T, client driver.Client) driver.DuplexConn {
	t.Helper()
	conn := client.Connect().(driver.DuplexConn)
	t.Cleanup(func() { conn.Close(discardConn) })
	_, err := send(t, conn, "ping")
	require.NoError(t, err)
	return conn
}

// These constants name the argument of driver.Conn.Close.
const (
	keepForReuse = true
	discardConn  = false
)

// exchangeTimeout is the timeout of a pipeline sent by startGets.
const exchangeTimeout = time.Second

// pendingExchange is an Exchange call that runs in the background.
type pendingExchange struct {
	// writeReports counts how often Exchange has reported that the pipeline was written.
	writeReports atomic.Int32
	// returned is closed when results and err are set.
	returned chan struct{}
	results  []wire.Result
	err      error
}

// startGets starts a pipeline with one GET per key, and returns when all client goroutines are blocked.
func startGets(t *testing.T, conn driver.DuplexConn, keys ...string) *pendingExchange {
	var commands [][]any
	for _, key := range keys {
		commands = append(commands, []any{"get", key})
	}
	e := &pendingExchange{returned: make(chan struct{}), results: make([]wire.Result, len(keys))}
	ctx := driver.WithPassiveDeadline(driver.WithDeadlineOnly(t.Context()), time.Now().Add(exchangeTimeout))
	go func() {
		defer close(e.returned)
		e.err = conn.Exchange(ctx, commands, e.results, func() { e.writeReports.Add(1) })
	}()
	synctest.Wait()
	return e
}

// waitForResults waits for the exchange, and returns the value or the error of each command.
func (e *pendingExchange) waitForResults() string {
	<-e.returned
	var texts []string
	for _, result := range e.results {
		if result.Err != nil {
			texts = append(texts, result.Err.Error())
		} else {
			texts = append(texts, fmt.Sprint(result.Value))
		}
	}
	return strings.Join(texts, ", ")
}

// pipelineHook is a hook for pipelines only. It skips the PING that mustConnect sends.
type pipelineHook func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error

func (pipelineHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (pipelineHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h pipelineHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if cmds[0].Name() == "ping" {
			return next(ctx, cmds)
		}
		return h(ctx, cmds, next)
	}
}

// mustConnectWithHook is like mustConnect, for a new application client with the given hook.
func mustConnectWithHook(t *testing.T, options *redis.Options, hook pipelineHook) driver.DuplexConn {
	appClient := redis.NewClient(options)
	appClient.AddHook(hook)
	return mustConnect(t, newAdapter(t, appClient, time.Second))
}
