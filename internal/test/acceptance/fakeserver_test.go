package acceptance_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	resp "github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// A commandHandler answers a command as a particular proxy or old server would, or returns false to forward it to the
// node. The command is in upper case.
type commandHandler func(client *resp.Peer, command string, args []string) (answered bool)

// fakeServer passes each command to a commandHandler, in front of an embedded node.
type fakeServer struct {
	*fixture
	listener *resp.Server
	backend  redis.UniversalClient
}

func newFakeServer(t *testing.T, first commandHandler) *fakeServer {
	f := &fakeServer{fixture: startNodesInRealTime(t, 1)}
	f.backend = f.Nodes()[0].Client()
	listener, err := resp.NewServer("127.0.0.1:0")
	require.NoError(f, err)
	t.Cleanup(listener.Close)
	f.listener = listener
	f.setHandler(first)
	return f
}

// setHandler sets how all further commands are answered, also those on open connections.
func (f *fakeServer) setHandler(handler commandHandler) {
	f.listener.SetPreHook(func(client *resp.Peer, command string, args ...string) bool {
		if !handler(client, command, args) {
			f.forward(client, command, args)
		}
		return true
	})
}

func (f *fakeServer) forward(client *resp.Peer, command string, args []string) {
	switch command {
	case "HELLO", "SUBSCRIBE": // These would change the connection that all clients share.
		client.WriteError("ERR unknown command")
		return
	case "PING": // The backend's client does not tell this status reply from a string.
		client.WriteInline("PONG")
		return
	}
	fullCommand := []any{command}
	for _, arg := range args {
		fullCommand = append(fullCommand, arg)
	}
	reply, err := f.backend.Do(context.Background(), fullCommand...).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		reply = err
	}
	writeForwardedReply(client, reply)
}

func writeForwardedReply(client *resp.Peer, reply any) {
	switch reply := reply.(type) {
	case error:
		client.WriteError(reply.Error())
	case string:
		client.WriteBulk(reply)
	case int64:
		client.WriteInt(int(reply))
	case []any:
		client.WriteLen(len(reply))
		for _, element := range reply {
			writeForwardedReply(client, element)
		}
	default:
		client.WriteNull()
	}
}

// open creates a Locker from the server's URL, followed by path.
func (f *fakeServer) open(path string, opts ...redlock.Option) (*redlock.Locker, error) {
	url := "redis://" + f.listener.Addr().String() + path
	return redlock.Open([]string{url}, testOptions(minuteTTL, opts...)...)
}

func forwardAll(*resp.Peer, string, []string) bool { return false }

// twemproxy closes the connection on a command that it does not know.
func twemproxy(client *resp.Peer, command string, _ []string) bool {
	unknown := slices.Contains([]string{"HELLO", "INFO", "SELECT", "CLIENT", "TIME", "SCAN", "SUBSCRIBE"}, command)
	if unknown {
		client.Close()
	}
	return unknown
}

// twemproxyWithPassword requires authentication only for the commands that it supports.
func twemproxyWithPassword(client *resp.Peer, command string, args []string) bool {
	if !twemproxy(client, command, args) {
		client.WriteError("NOAUTH Authentication required")
	}
	return true
}

// envoyWithoutInfo is Envoy's redis_proxy in the versions that refuse INFO. refusal is their reply to an unknown
// command, in which NAME stands for that command.
func envoyWithoutInfo(refusal string) commandHandler {
	return func(client *resp.Peer, command string, _ []string) bool {
		unknown := slices.Contains([]string{"HELLO", "INFO", "SELECT"}, command)
		if unknown {
			client.WriteError(strings.ReplaceAll(refusal, "NAME", strings.ToLower(command)))
		}
		return unknown
	}
}

// withInfo replaces the sections of INFO that are given.
func withInfo(sections map[string]string) commandHandler {
	return func(client *resp.Peer, command string, args []string) bool {
		if command != "INFO" || len(args) != 1 {
			return false
		}
		text, replaced := sections[args[0]]
		if replaced {
			client.WriteBulk(text)
		}
		return replaced
	}
}

// redis60 reports that version, and refuses ZADD GT outside scripts.
func redis60(client *resp.Peer, command string, args []string) bool {
	if command == "ZADD" && slices.Contains(args, "GT") {
		client.WriteError("ERR syntax error")
		return true
	}
	return withInfo(map[string]string{"server": "# Server\r\nredis_version:6.0.20\r\n"})(client, command, args)
}

// closeConnection behaves like a TCP proxy without a backend, or a port that expects TLS.
func closeConnection(client *resp.Peer, _ string, _ []string) bool {
	client.Close()
	return true
}

func TestOpenReportsMissingServerFeatures(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		handler         commandHandler
		path, wantError string
	}{
		"twemproxy":                 {twemproxy, "", "closes the connection on INFO"},
		"twemproxy with a password": {twemproxyWithPassword, "", "closes the connection on INFO"},
		"Envoy, unsupported":        {envoyWithoutInfo("unsupported command 'NAME'"), "", "the command INFO"},
		"Envoy, invalid":            {envoyWithoutInfo("invalid request"), "", "the command INFO"},
		"Envoy, unknown": {
			envoyWithoutInfo("ERR unknown command 'NAME', with args beginning with: "), "", "the command INFO"},
		"Envoy, with a database": {envoyWithoutInfo("unsupported command 'NAME'"), "/1", "the command SELECT"},
		"Envoy, adding up the INFO of its shards": {
			withInfo(map[string]string{"server": "# Server\r\nredis_mode:cluster\r\n", "replication": ""}), "", "does not report a role"},
		"Redis 6.0": {redis60, "", "Redis 6.0.20, but fencing tokens require ZADD GT"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeServer(t, tc.handler)
			f.requireErrorMatches(errOf(f.open(tc.path)), redlock.ErrConfig, tc.wantError)
			err := errOf(f.open(tc.path, redlock.WithoutRestartGuard()))
			f.requireErrorMatches(err, redlock.ErrConfig, tc.wantError)
			f.assertTrue(!strings.Contains(err.Error(), "TLS"), "%q suggests TLS", err)
		})
	}
}

func TestAWrappedClientRecognisesTwemproxy(t *testing.T) {
	t.Parallel()
	f := newFakeServer(t, twemproxy)
	client := f.closeOnCleanup(redis.NewClient(&redis.Options{Addr: f.listener.Addr().String(), MaxRetries: -1}))
	wrapped := struct{ redis.UniversalClient }{client}
	err := errOf(redlock.New([]redis.UniversalClient{wrapped}, testOptions(minuteTTL)...))
	f.requireErrorMatches(err, redlock.ErrConfig, "closes the connection on INFO")
}

func TestTheGuardRefusesAProxyThatListsSeveralShards(t *testing.T) {
	t.Parallel()
	const shard = "# Replication\r\nrole:master\r\nmaster_replid:%d\r\n"
	f := newFakeServer(t, withInfo(map[string]string{"replication": fmt.Sprintf(shard+shard, 1, 2)}))
	f.requireErrorMatches(errOf(f.open("")), redlock.ErrConfig, "describes multiple servers")
}

func TestRedis60ServesLocksWithoutFencing(t *testing.T) {
	t.Parallel()
	f := newFakeServer(t, redis60)
	locker := f.mustBootstrap(f.mustOpen(f.open("", redlock.WithoutFencing())))
	f.mustUnlock(f.mustTryAcquire(locker, "lock:a"))
}

func TestAWaitEndsWhenTwemproxyComesUp(t *testing.T) {
	t.Parallel()
	f := newFakeServer(t, closeConnection)
	locker := f.mustOpen(f.open(""))
	got := f.startWaiters("lock:a", locker)
	f.setHandler(twemproxy)
	err := (<-got).err
	f.requireErrorMatches(err, redlock.ErrNoQuorum, redlock.ErrConfig, "closes the connection on INFO")
}

// Each of these servers closes connections or rejects INFO for a temporary reason, so Open must succeed.
func TestTemporaryFaultsAreNotMistakenForAProxy(t *testing.T) {
	t.Parallel()
	var stopped atomic.Bool
	var pings atomic.Int32
	for name, handler := range map[string]commandHandler{
		"no backend, or TLS": closeConnection,
		"Envoy without a backend": func(client *resp.Peer, _ string, _ []string) bool {
			client.WriteError("no upstream host")
			return true
		},
		"a server that stops as INFO arrives": func(client *resp.Peer, command string, args []string) bool {
			if command == "INFO" {
				stopped.Store(true)
			}
			return (stopped.Load() || command == "HELLO") && closeConnection(client, command, args)
		},
		"a server with room for one client": func(client *resp.Peer, command string, args []string) bool {
			if command != "PING" {
				return closeConnection(client, command, args)
			}
			if pings.Add(1) != 2 {
				return false
			}
			client.WriteError("ERR max number of clients reached")
			return closeConnection(client, command, args)
		},
		"a server that closes connections, but not on INFO": func(client *resp.Peer, command string, args []string) bool {
			return command == "HELLO" && closeConnection(client, command, args)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeServer(t, handler)
			f.mustOpen(f.open(""))
		})
	}
}

// The error must not match ErrConfig, which would report the fault as permanent.
func TestNodeThatHasWorkedIsNotMistakenForTwemproxy(t *testing.T) {
	t.Parallel()
	f := newFakeServer(t, forwardAll)
	locker := f.mustBootstrap(f.mustOpen(f.open("")))
	f.setHandler(func(client *resp.Peer, command string, args []string) bool {
		return command != "PING" && closeConnection(client, command, args)
	})
	f.requireErrorMatches(errOf(locker.Lock(f.ctx(), "lock:a", redlock.Wait(500*time.Millisecond))), redlock.ErrNoQuorum)
}

func TestRestartGuardWorksWithoutTheGTOptionOfZADD(t *testing.T) {
	f := newFakeServer(t, func(_ *resp.Peer, _ string, args []string) bool {
		// An unknown option makes ZADD fail in scripts too.
		for i, arg := range args {
			args[i] = strings.ReplaceAll(arg, "'GT'", "'UNKNOWN'")
		}
		return false
	})
	locker := f.mustBootstrap(f.mustOpen(f.open("", redlock.WithoutFencing())))
	f.mustUnlock(f.mustTryAcquire(locker, "lock:a", redlock.MinHold(week)))
	require.Equal(t, "nodes that list the placeholder", len(f.nodesWithKey(keyspace.Placeholders)), 1)
}
