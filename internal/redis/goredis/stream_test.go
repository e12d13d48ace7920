package goredis

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestStreamGivesEachPipelineItsOwnResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := mustConnect(t, newAdapter(t, redis.NewClient(server.options()), time.Second))
		first := startGets(t, conn, "a", "b")
		second := startGets(t, conn, "c")
		third := startGets(t, conn, "d")
		require.Equal(t, "written", server.takeCommands(), "get a, get b, get c, get d")
		require.Equal(t, "write reports", third.writeReports.Load(), 1)
		server.reply(":1", "-OOM full", "$-1", "+4")
		require.Equal(t, "first", first.waitForResults(), "1, OOM full")
		require.Equal(t, "second", second.waitForResults(), "redis: nil")
		require.Equal(t, "third", third.waitForResults(), "4")
	})
}

func TestFailureOfTheStreamEndsLaterPipelines(t *testing.T) {
	for name, test := range map[string]struct {
		fail    func(*scriptedServer, driver.Client)
		wantErr error
	}{
		"timeout":   {func(*scriptedServer, driver.Client) { time.Sleep(exchangeTimeout) }, os.ErrDeadlineExceeded},
		"interrupt": {func(_ *scriptedServer, c driver.Client) { c.(driver.Interrupter).Interrupt() }, os.ErrDeadlineExceeded},
		"garbage":   {func(s *scriptedServer, _ driver.Client) { s.reply("HTTP/1.1 400", ":2", ":3") }, resp.ErrMalformedReply},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newScriptedServer()
				client := newAdapter(t, redis.NewClient(server.options()), time.Second)
				conn := mustConnect(t, client)
				first := startGets(t, conn, "a", "b")
				second := startGets(t, conn, "c")
				server.reply(":1")
				test.fail(server, client)
				failedAt := time.Now()
				<-first.returned
				<-second.returned
				require.Equal(t, "time waited", time.Since(failedAt), 0)
				require.Equal(t, "the result received before the failure", first.results[0].Value, any(int64(1)))
				require.Equal(t, "the first fails", errors.Is(first.results[1].Err, test.wantErr), true)
				require.Equal(t, "the second fails", errors.Is(second.results[0].Err, test.wantErr), true)

				<-startGets(t, conn, "d").returned
				require.Equal(t, "written", server.takeCommands(), "get a, get b, get c")
				require.Equal(t, "dials", server.dials.Load(), 1)
			})
		})
	}
}

// The read for GET a times out after exchangeTimeout. That must also end the blocked write of GET b, which has used
// only half of its own timeout.
func TestFailedReadEndsABlockedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		server.received = make(chan string) // The server reads nothing more until its first command is taken.
		conn := mustConnect(t, newAdapter(t, redis.NewClient(server.options()), time.Second))
		startGets(t, conn, "a")
		time.Sleep(exchangeTimeout / 2)
		began := time.Now()
		blocked := startGets(t, conn, "b")
		<-blocked.returned
		<-server.received
		require.Equal(t, "time waited", time.Since(began), exchangeTimeout/2)
		require.Equal(t, "write reports", blocked.writeReports.Load(), 0)
	})
}

// GET b is never answered. Its exchangeTimeout must count from the reply to GET a.
func TestWaitForEarlierPipelinesPostponesTheDeadline(t *testing.T) {
	// Only go-redis can send an argument of type bool.
	for name, key := range map[string]any{"stream": "b", "go-redis": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newScriptedServer()
				conn := mustConnectWithHook(t, server.options(), func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
					if words := cmds[0].Args(); words[1] == "b" {
						words[1] = key
					}
					return next(ctx, cmds)
				})
				began := time.Now()
				startGets(t, conn, "a")
				second := startGets(t, conn, "b")
				time.Sleep(exchangeTimeout / 2)
				server.reply(":1")
				<-second.returned
				require.Equal(t, "time waited", time.Since(began), exchangeTimeout/2+exchangeTimeout)
			})
		})
	}
}

func TestOnlyACleanSocketIsReused(t *testing.T) {
	for name, test := range map[string]struct {
		replies   []string
		reusable  bool
		wantDials int32
	}{
		"answered":        {[]string{":1"}, true, 1},
		"refused":         {[]string{"-OOM full"}, true, 1},
		"not reusable":    {[]string{":1"}, false, 2},
		"half a reply":    {[]string{"*2", ":1"}, true, 2},
		"a surplus reply": {[]string{":1", ":2"}, true, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newScriptedServer()
				client := newAdapter(t, redis.NewClient(server.options()), time.Second)
				conn := mustConnect(t, client)
				exchange := startGets(t, conn, "a")
				server.reply(test.replies...)
				<-exchange.returned
				conn.Close(test.reusable)

				exchange = startGets(t, mustConnect(t, client), "b")
				server.reply(":3")
				require.Equal(t, "the result on the next connection", exchange.waitForResults(), "3")
				require.Equal(t, "dials", server.dials.Load(), test.wantDials)
				require.Equal(t, "open sockets", server.openSockets.Load(), 1)
			})
		})
	}
}

func TestNewCredentialsWaitForThePipelinesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		options.CredentialsProvider = func() (string, string) { return "", "" }
		client := newAdapter(t, redis.NewClient(options), time.Second)
		conn := mustConnect(t, client)
		first := startGets(t, conn, "a")
		client.(*ownConnectionsClient).credentials.setUserAndPassword("user", "new")
		second := startGets(t, conn, "b")
		require.Equal(t, "written at first", server.takeCommands(), "get a")

		time.Sleep(exchangeTimeout * 3 / 4)
		server.reply(":1")
		require.Equal(t, "written after the reply", server.takeCommands(), "auth user new")
		time.Sleep(exchangeTimeout * 3 / 4)
		server.reply("+OK")
		require.Equal(t, "written after the login", server.takeCommands(), "get b")
		server.reply(":2")
		require.Equal(t, "first", first.waitForResults(), "1")
		require.Equal(t, "second", second.waitForResults(), "2")
	})
}

func TestPoolLimitsItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		client := newAdapter(t, redis.NewClient(server.options()), time.Second)
		var conns []driver.Conn
		for range poolSize {
			conns = append(conns, mustConnect(t, client))
		}
		_, err := send(t, client.Connect(), "ping")
		require.Equal(t, "one connection too many", err, context.DeadlineExceeded)

		for _, conn := range conns {
			conn.Close(keepForReuse)
		}
		synctest.Wait()
		require.Equal(t, "idle sockets", server.openSockets.Load(), maxIdleClients)

		inFlight := startGets(t, mustConnect(t, client), "a")
		client.Close()
		synctest.Wait()
		require.Equal(t, "sockets after Close", server.openSockets.Load(), 0)
		<-inFlight.returned
		require.Equal(t, "the pipeline in flight has a reply", nodeerror.ServerReplied(inFlight.err), false)
		_, err = send(t, client.Connect(), "ping")
		require.Equal(t, "after Close", err, nodeerror.ErrClientClosed)
	})
}

func TestFailedWriteEndsTheStreamAndDiscardsIdleSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		server.received = make(chan string) // The server reads nothing more until its first command is taken.
		client := newAdapter(t, redis.NewClient(server.options()), time.Second)
		idle := mustConnect(t, client)
		conn := mustConnect(t, client)
		idle.Close(keepForReuse)
		startGets(t, conn, "a")
		server.reply(":1")
		blocked := startGets(t, conn, "b")
		<-blocked.returned
		require.Equal(t, "the write times out", errors.Is(blocked.err, os.ErrDeadlineExceeded), true)
		mustConnect(t, client)
		require.Equal(t, "dials", server.dials.Load(), 3)

		<-server.received
		later := startGets(t, conn, "c")
		<-later.returned
		require.Equal(t, "the error of a later pipeline", later.err, blocked.err)
		require.Equal(t, "write reports", later.writeReports.Load(), 0)
	})
}

// The failed connection may stay open while its replacement is chosen, so idle sockets must be discarded before it is
// closed.
func TestFailedReadDiscardsIdleSocketsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		client := newAdapter(t, redis.NewClient(server.options()), time.Second)
		conn := mustConnect(t, client)
		mustConnect(t, client).Close(keepForReuse)
		<-startGets(t, conn, "a").returned
		mustConnect(t, client)
		require.Equal(t, "dials", server.dials.Load(), 3)
	})
}
