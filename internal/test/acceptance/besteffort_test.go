package acceptance_test

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	resp "github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The bench module runs best-effort mode alongside redsync on real proxies. These tests use fake proxies instead.

// withOneKeyPerScript makes a fake proxy handle scripts as a sharding proxy does. It rejects a script without keys. A
// script with several keys would run on the wrong server, so it fails the test.
func withOneKeyPerScript(t *testing.T, proxy commandHandler) commandHandler {
	return func(client *resp.Peer, command string, args []string) bool {
		if !strings.HasPrefix(command, "EVAL") {
			return proxy(client, command, args)
		}
		if args[1] == "0" {
			client.WriteError("invalid request")
			return true
		}
		if args[1] != "1" && args[0] != "return #KEYS" {
			t.Errorf("a script has the keys and arguments %q", args[1:])
		}
		return false
	}
}

// Behind a sharding proxy, single locks work. Calls that need several keys in one script are rejected by the client.
func TestBestEffortSendsAProxyOneKeyAtATime(t *testing.T) {
	t.Parallel()
	for name, proxy := range map[string]commandHandler{
		"twemproxy": twemproxy,
		"Envoy":     envoyWithoutInfo("unsupported command 'NAME'"),
		"Envoy, adding up the INFO of its shards": withInfo(map[string]string{"server": "# Server\r\nredis_mode:cluster\r\n"}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeServer(t, closeConnection)
			locker := f.mustOpen(f.open("?guard=best-effort"))
			// This call begins before the Locker can know what the server is.
			early := make(chan error)
			go func() { early <- errOf(multilock.New(locker, "{a}1", "{a}2").Lock(f.ctx())) }()
			f.setHandler(withOneKeyPerScript(t, proxy))
			f.requireErrorMatches(<-early, redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")

			lock := f.mustTryAcquire(locker, "lock:a")
			f.assertTrue(lock.Token() == 0, "the token is %d", lock.Token())
			f.requireErrorMatches(errOf(multilock.New(locker, "{a}1", "{a}2").Lock(f.ctx())),
				redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")
			time.Sleep(50 * time.Millisecond) // An idle node lets a caller without a deadline do its own round trip.
			f.requireErrorMatches(errOf(multilock.New(locker, "{a}1", "{a}2").TryLock(context.Background())),
				redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")
			f.requireErrorMatches(errOf(locker.Semaphore("s", 2).Acquire(f.ctx())),
				redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")
			f.requireErrorMatches(errOf(locker.List(f.ctx(), "")), redlock.ErrNoQuorum, "cannot list the keys")
			waiter := f.startWaiters("lock:a", locker)
			f.mustUnlock(lock)
			require.NoError(f, (<-waiter).err)
		})
	}
}

func TestTemporaryScriptErrorIsNotMistakenForAProxy(t *testing.T) {
	t.Parallel()
	for _, refusal := range []string{"LOADING Redis is loading the dataset in memory", "BUSY Redis is busy", "ERR try later"} {
		t.Run(refusal, func(t *testing.T) {
			t.Parallel()
			f := newFakeServer(t, func(client *resp.Peer, command string, args []string) bool {
				// Loading and a busy script may end between the two probes.
				refuses := command == "EVAL" && (args[1] == "0" || refusal == "ERR try later")
				if refuses {
					client.WriteError(refusal)
				}
				return refuses
			})
			locker := f.mustOpen(f.open("?guard=best-effort"))
			f.setHandler(forwardAll)
			require.NoError(f, errOf(multilock.New(locker, "a", "b").Lock(f.ctx())))
		})
	}
}

func TestErrorsSuggestBestEffortOnlyIfItHelps(t *testing.T) {
	t.Parallel()
	refusing := func(refusal string, isRefused func(command string, args []string) bool) commandHandler {
		return func(client *resp.Peer, command string, args []string) bool {
			if isRefused(command, args) {
				client.WriteError(refusal)
			}
			return isRefused(command, args)
		}
	}
	isInfo := func(command string, _ []string) bool { return command == "INFO" }
	isScript := func(command string, _ []string) bool { return strings.HasPrefix(command, "EVAL") }
	lacksKeys := func(command string, args []string) bool { return command == "EVAL" && args[1] == "0" }
	for name, tc := range map[string]struct {
		handler commandHandler
		helps   bool
	}{
		"twemproxy":              {twemproxy, true},
		"Envoy":                  {envoyWithoutInfo("invalid request"), true},
		"Redis 6.0":              {redis60, true},
		"no permission for INFO": {refusing("NOPERM this user has no permissions to run the 'info' command", isInfo), true},
		"a key in each script":   {refusing("ERR Lua scripts without any input keys are not supported.", lacksKeys), true},
		"no permission for EVAL": {refusing("NOPERM this user has no permissions to run the 'eval' command", isScript), false},
		"no scripts":             {refusing("ERR scripting is disabled", isScript), false},
		"a replica":              {withInfo(map[string]string{"replication": "role:slave\r\nslave_read_only:1\r\n"}), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeServer(t, tc.handler)
			lockWith := func(opts ...redlock.Option) error {
				locker, err := f.open("", opts...)
				if err != nil {
					return err
				}
				defer locker.Close()
				return errOf(locker.Lock(f.ctx(), "lock:a"))
			}
			refusal := lockWith()
			isNamed := refusal != nil && strings.Contains(refusal.Error(), nodeerror.BestEffortAdvice)
			f.assertTrue(refusal != nil && isNamed == tc.helps, "with default options: %v", refusal)
			err := lockWith(redlock.WithBestEffort())
			f.assertTrue((err == nil) == tc.helps, "with best effort: %v", err)
			require.NoError(f, f.ctx().Err())
		})
	}
}

func TestBestEffortLocksOnACacheThatHasEvicted(t *testing.T) {
	t.Parallel()
	f := newFakeServer(t, withInfo(map[string]string{
		"memory": "maxmemory:9\r\nmaxmemory_policy:allkeys-lru\r\n",
		"stats":  "evicted_keys:7\r\n",
	}))
	unguarded := f.mustOpen(f.open("?guard=off"))
	f.requireErrorMatches(errOf(unguarded.TryLock(f.ctx(), "lock:a")),
		redlock.ErrNoQuorum, redlock.ErrConfig, "noeviction", "WithBestEffort")
	f.mustTryAcquire(f.mustOpen(f.open("?guard=off", redlock.WithBestEffort())), "lock:a")
}

// After a planned failover, the old master serves its open connections for ten more seconds, while redsync already uses
// the new one. The Locker must switch too, with or without permission to run INFO.
func TestBestEffortLeavesAMasterThatSentinelHasReplaced(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"+info", "-info"} {
		t.Run(rule, func(t *testing.T) { leaveReplacedMaster(t, rule) })
	}
}

func leaveReplacedMaster(t *testing.T, infoRule string) {
	t.Parallel()
	f := startServers(t, 2, redlocktest.Args("--repl-diskless-sync-delay", "0"))
	old, promoted := f.Node(0), f.Node(1)
	f.runCommandOnAll(f.Nodes(), "acl", "setuser", "app", "on", ">secret", "~*", "&*", "+@all", infoRule)
	var master atomic.Pointer[redlocktest.Node]
	master.Store(old)
	client := f.closeOnCleanup(redis.NewClient(&redis.Options{
		Username: "app",
		Password: "secret",
		Addr:     userclient.FailoverAddr,
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, master.Load().Addr())
		},
	}))
	locker := f.mustOpen(redlock.New([]redis.UniversalClient{client}, testOptions(minuteTTL, redlock.WithBestEffort())...))
	host, port, _ := net.SplitHostPort(old.Addr())
	require.NoError(f, promoted.Client().Do(f.ctx(), "replicaof", host, port).Err())
	lock := f.mustTryAcquire(locker, "lock:held")
	for ctx := f.ctx(); promoted.Client().Exists(ctx, lock.Name()).Val() == 0; {
		require.NoError(f, ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}
	time.Sleep(1200 * time.Millisecond) // A periodic check sees the replica, or the address of the master.

	require.NoError(f, promoted.Client().Do(f.ctx(), "replicaof", "no", "one").Err())
	master.Store(promoted)
	for i, hasMoved := 0, false; !hasMoved; i++ {
		if i == 100 {
			t.Fatal("locks still go to the old master")
		}
		time.Sleep(50 * time.Millisecond)
		name := f.mustTryAcquire(locker, "lock:"+strconv.Itoa(i)).Name()
		hasMoved = promoted.Client().Exists(f.ctx(), name).Val() == 1
	}
	require.NoError(f, lock.Extend(f.ctx()))
	f.assertTrue(promoted.Client().Exists(f.ctx(), "redlock:epoch").Val() == 0, "best effort has written an epoch")
}

// Since Redis 7 a new user has no channels. Its waiters must not spend a node timeout on a subscription.
func TestBestEffortWaiterWithoutChannelsRetriesImmediately(t *testing.T) {
	t.Parallel()
	f := startServers(t, 1)
	admin := f.Node(0).Client()
	require.NoError(f, admin.Do(f.ctx(), "acl", "setuser", "app", "on", ">secret", "~*", "resetchannels", "+@all", "-@dangerous").Err())
	url := "redis://app:secret@" + f.Node(0).Addr() + "?guard=best-effort"
	locker := f.mustOpen(redlock.Open([]string{url}, redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second)))
	require.NoError(f, admin.Set(f.ctx(), "lock:a", "another's", 200*time.Millisecond).Err())
	require.NoError(f, errOf(locker.Lock(f.timeoutCtx(5*time.Second), "lock:a")))
}

func TestAnIdleBestEffortLockerSendsNothing(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerFromClients(t.Clients(), minuteTTL, redlock.WithBestEffort())
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		time.Sleep(time.Second)
		var commands atomic.Int32
		t.Node(0).Tap(func(redlocktest.Command) redlocktest.Action {
			commands.Add(1)
			return redlocktest.Action{}
		})
		time.Sleep(time.Minute)
		t.assertTrue(commands.Load() == 0, "%d commands in a minute", commands.Load())
	}, redlocktest.Tapped())
}
