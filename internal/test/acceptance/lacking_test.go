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

	"github.com/quorumlock/redlock/redlock"
)

// An imitation answers a command as some proxy or old server does, or returns false to leave it to a real node.
// The command is in upper case.
type imitation func(client *resp.Peer, command string, args []string) (answered bool)

// imitator is an address at which an imitation stands before an embedded node.
type imitator struct {
	*bed
	listener *resp.Server
	backend  redis.UniversalClient
}

func newImitator(t *testing.T, first imitation) *imitator {
	i := &imitator{bed: inRealTime(t, 1)}
	i.backend = i.Nodes()[0].Client()
	listener, err := resp.NewServer("127.0.0.1:0")
	i.ok(err)
	t.Cleanup(listener.Close)
	i.listener = listener
	i.become(first)
	return i
}

// become sets how all further commands are answered, also those on open connections.
func (i *imitator) become(imitate imitation) {
	i.listener.SetPreHook(func(client *resp.Peer, command string, args ...string) bool {
		if !imitate(client, command, args) {
			i.forward(client, command, args)
		}
		return true
	})
}

func (i *imitator) forward(client *resp.Peer, command string, args []string) {
	switch command {
	case "HELLO", "SUBSCRIBE": // These would change the connection that all clients share.
		client.WriteError("ERR unknown command")
		return
	case "PING": // The backend's client does not tell this status reply from a string.
		client.WriteInline("PONG")
		return
	}
	words := []any{command}
	for _, arg := range args {
		words = append(words, arg)
	}
	reply, err := i.backend.Do(context.Background(), words...).Result()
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

// open makes a Locker of the imitator's address. path follows that address in the URL.
func (i *imitator) open(path string, opts ...redlock.Option) (*redlock.Locker, error) {
	url := "redis://" + i.listener.Addr().String() + path
	return redlock.Open([]string{url}, patient(long, opts)...)
}

func plainNode(*resp.Peer, string, []string) bool { return false }

// twemproxy closes the connection on a command that it does not know.
func twemproxy(client *resp.Peer, command string, _ []string) bool {
	unknown := slices.Contains([]string{"HELLO", "INFO", "SELECT", "CLIENT", "TIME", "SCAN", "SUBSCRIBE"}, command)
	if unknown {
		client.Close()
	}
	return unknown
}

// twemproxyWithPassword checks the login only of commands that it knows.
func twemproxyWithPassword(client *resp.Peer, command string, args []string) bool {
	if !twemproxy(client, command, args) {
		client.WriteError("NOAUTH Authentication required")
	}
	return true
}

// envoyWithoutInfo is Envoy's redis_proxy in the versions that refuse INFO. refusal is their reply to an unknown
// command, in which NAME stands for that command.
func envoyWithoutInfo(refusal string) imitation {
	return func(client *resp.Peer, command string, _ []string) bool {
		unknown := slices.Contains([]string{"HELLO", "INFO", "SELECT"}, command)
		if unknown {
			client.WriteError(strings.ReplaceAll(refusal, "NAME", strings.ToLower(command)))
		}
		return unknown
	}
}

// withInfo replaces the sections of INFO that are given.
func withInfo(sections map[string]string) imitation {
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

// closesAtOnce is a TCP proxy without a backend, or a port that wants TLS.
func closesAtOnce(client *resp.Peer, _ string, _ []string) bool {
	client.Close()
	return true
}

func TestOpenNamesWhatAServerLacks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		imitate    imitation
		path, says string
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
			i := newImitator(t, c.imitate)
			i.fails(errOf(i.open(c.path)), redlock.ErrConfig, c.says)
			err := errOf(i.open(c.path, redlock.WithoutRestartGuard()))
			i.fails(err, redlock.ErrConfig, c.says)
			i.check(!strings.Contains(err.Error(), "TLS"), "%q suggests TLS", err)
		})
	}
}

func TestAWrappedClientRecognisesTwemproxy(t *testing.T) {
	t.Parallel()
	i := newImitator(t, twemproxy)
	client := i.owned(redis.NewClient(&redis.Options{Addr: i.listener.Addr().String(), MaxRetries: -1}))
	wrapped := struct{ redis.UniversalClient }{client}
	err := errOf(redlock.New([]redis.UniversalClient{wrapped}, patient(long, nil)...))
	i.fails(err, redlock.ErrConfig, "closes the connection on INFO")
}

func TestTheGuardRefusesAProxyThatListsSeveralShards(t *testing.T) {
	t.Parallel()
	const shard = "# Replication\r\nrole:master\r\nmaster_replid:%d\r\n"
	i := newImitator(t, withInfo(map[string]string{"replication": fmt.Sprintf(shard+shard, 1, 2)}))
	i.fails(errOf(i.open("")), redlock.ErrConfig, "describes multiple servers")
}

func TestRedis60ServesLocksWithoutFencing(t *testing.T) {
	t.Parallel()
	i := newImitator(t, redis60)
	l := i.bootstrap(i.closing(i.open("", redlock.WithoutFencing())))
	i.unlock(i.try(l, "lock:a"))
}

func TestAWaitEndsWhenTwemproxyComesUp(t *testing.T) {
	t.Parallel()
	i := newImitator(t, closesAtOnce)
	l := i.closing(i.open(""))
	got := i.asks(l)
	i.become(twemproxy)
	err := (<-got).err
	i.fails(err, redlock.ErrNoQuorum, redlock.ErrConfig, "closes the connection on INFO")
}

// Each of these servers closes connections or refuses INFO for a reason that passes.
func TestPassingFaultsAreNotTakenForAProxy(t *testing.T) {
	t.Parallel()
	var stopped atomic.Bool
	var pings atomic.Int32
	for name, imitate := range map[string]imitation{
		"no backend, or TLS": closesAtOnce,
		"Envoy without a backend": func(client *resp.Peer, _ string, _ []string) bool {
			client.WriteError("no upstream host")
			return true
		},
		"a server that stops as INFO arrives": func(client *resp.Peer, command string, args []string) bool {
			if command == "INFO" {
				stopped.Store(true)
			}
			return (stopped.Load() || command == "HELLO") && closesAtOnce(client, command, args)
		},
		"a server with room for one client": func(client *resp.Peer, command string, args []string) bool {
			if command != "PING" {
				return closesAtOnce(client, command, args)
			}
			if pings.Add(1) != 2 {
				return false
			}
			client.WriteError("ERR max number of clients reached")
			return closesAtOnce(client, command, args)
		},
		"a server that closes connections, but not on INFO": func(client *resp.Peer, command string, args []string) bool {
			return command == "HELLO" && closesAtOnce(client, command, args)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := newImitator(t, imitate)
			i.closing(i.open(""))
		})
	}
}

func TestANodeThatHasWorkedIsNeverTakenForTwemproxy(t *testing.T) {
	t.Parallel()
	i := newImitator(t, plainNode)
	l := i.bootstrap(i.closing(i.open("")))
	i.become(func(client *resp.Peer, command string, args []string) bool {
		return command != "PING" && closesAtOnce(client, command, args)
	})
	i.fails(errOf(l.Lock(i.ctx(), "lock:a", redlock.Wait(500*time.Millisecond))), redlock.ErrNoQuorum)
}
