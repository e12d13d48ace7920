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
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The module bench runs best effort beside redsync on the real servers and proxies. These tests need none of them.

// withOneKeyPerScript adds what a proxy that spreads keys does with scripts: it refuses one without keys. One with
// several would run on the wrong server, so it fails the test.
func withOneKeyPerScript(t *testing.T, proxy imitation) imitation {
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

func TestBestEffortSendsAProxyOneKeyAtATime(t *testing.T) {
	t.Parallel()
	for name, proxy := range map[string]imitation{
		"twemproxy": twemproxy,
		"Envoy":     envoyWithoutInfo("unsupported command 'NAME'"),
		"Envoy, adding up the INFO of its shards": withInfo(map[string]string{"server": "# Server\r\nredis_mode:cluster\r\n"}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := newImitator(t, closesAtOnce)
			l := i.closing(i.open("?guard=best-effort"))
			// This call begins before the Locker can know what the server is.
			early := make(chan error)
			go func() { early <- errOf(multilock.New(l, "{a}1", "{a}2").Lock(i.ctx())) }()
			i.become(withOneKeyPerScript(t, proxy))
			i.fails(<-early, redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")

			k := i.try(l, "lock:a")
			i.check(k.Token() == 0, "the token is %d", k.Token())
			i.fails(errOf(multilock.New(l, "{a}1", "{a}2").Lock(i.ctx())), redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")
			time.Sleep(50 * time.Millisecond) // An idle node lets a caller without a deadline do its own round trip.
			i.fails(errOf(multilock.New(l, "{a}1", "{a}2").TryLock(context.Background())), redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")
			i.fails(errOf(l.Semaphore("s", 2).Acquire(i.ctx())), redlock.ErrNoQuorum, redlock.ErrConfig, "proxy")
			i.fails(errOf(l.List(i.ctx(), "")), redlock.ErrNoQuorum, "cannot list the keys")
			waiter := i.asks(l)
			i.unlock(k)
			i.ok((<-waiter).err)
		})
	}
}

func TestAPassingRefusalOfScriptsIsNotTakenForAProxy(t *testing.T) {
	t.Parallel()
	for _, refusal := range []string{"LOADING Redis is loading the dataset in memory", "BUSY Redis is busy", "ERR try later"} {
		t.Run(refusal, func(t *testing.T) {
			t.Parallel()
			i := newImitator(t, func(client *resp.Peer, command string, args []string) bool {
				// Loading and a busy script may end between the two probes.
				refuses := command == "EVAL" && (args[1] == "0" || refusal == "ERR try later")
				if refuses {
					client.WriteError(refusal)
				}
				return refuses
			})
			l := i.closing(i.open("?guard=best-effort"))
			i.become(plainNode)
			i.ok(errOf(multilock.New(l, "a", "b").Lock(i.ctx())))
		})
	}
}

func TestRefusalsNameBestEffortOnlyIfItHelps(t *testing.T) {
	t.Parallel()
	refusing := func(refusal string, isRefused func(command string, args []string) bool) imitation {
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
	for name, c := range map[string]struct {
		imitate imitation
		helps   bool
	}{
		"twemproxy":            {twemproxy, true},
		"Envoy":                {envoyWithoutInfo("invalid request"), true},
		"Redis 6.0":            {redis60, true},
		"no right to INFO":     {refusing("NOPERM this user has no permissions to run the 'info' command", isInfo), true},
		"a key in each script": {refusing("ERR Lua scripts without any input keys are not supported.", lacksKeys), true},
		"no right to EVAL":     {refusing("NOPERM this user has no permissions to run the 'eval' command", isScript), false},
		"no scripts":           {refusing("ERR scripting is disabled", isScript), false},
		"a replica":            {withInfo(map[string]string{"replication": "role:slave\r\nslave_read_only:1\r\n"}), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := newImitator(t, c.imitate)
			lockWith := func(opts ...redlock.Option) error {
				l, err := i.open("", opts...)
				if err != nil {
					return err
				}
				defer l.Close()
				return errOf(l.Lock(i.ctx(), "lock:a"))
			}
			refusal := lockWith()
			isNamed := refusal != nil && strings.Contains(refusal.Error(), nodeerror.BestEffortAdvice)
			i.check(refusal != nil && isNamed == c.helps, "with default options: %v", refusal)
			err := lockWith(redlock.WithBestEffort())
			i.check((err == nil) == c.helps, "with best effort: %v", err)
			i.ok(i.ctx().Err())
		})
	}
}

func TestBestEffortLocksOnACacheThatHasEvicted(t *testing.T) {
	t.Parallel()
	i := newImitator(t, withInfo(map[string]string{
		"memory": "maxmemory:9\r\nmaxmemory_policy:allkeys-lru\r\n",
		"stats":  "evicted_keys:7\r\n",
	}))
	unguarded := i.closing(i.open("?guard=off"))
	i.fails(errOf(unguarded.TryLock(i.ctx(), "lock:a")), redlock.ErrNoQuorum, redlock.ErrConfig, "noeviction", "WithBestEffort")
	i.try(i.closing(i.open("?guard=off", redlock.WithBestEffort())), "lock:a")
}

// After a planned failover the old master serves its open connections for ten seconds more, while redsync has moved.
func TestBestEffortLeavesAMasterThatSentinelHasReplaced(t *testing.T) {
	t.Parallel()
	for _, right := range []string{"+info", "-info"} {
		t.Run(right, func(t *testing.T) { leaveReplacedMaster(t, right) })
	}
}

func leaveReplacedMaster(t *testing.T, rightToInfo string) {
	t.Parallel()
	b := servers(t, 2, redlocktest.Args("--repl-diskless-sync-delay", "0"))
	old, promoted := b.Node(0), b.Node(1)
	b.doAll(b.Nodes(), "acl", "setuser", "app", "on", ">secret", "~*", "&*", "+@all", rightToInfo)
	var master atomic.Pointer[redlocktest.Node]
	master.Store(old)
	client := b.owned(redis.NewClient(&redis.Options{
		Username: "app",
		Password: "secret",
		Addr:     userclient.FailoverAddr,
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, master.Load().Addr())
		},
	}))
	l := b.closing(redlock.New([]redis.UniversalClient{client}, patient(long, []redlock.Option{redlock.WithBestEffort()})...))
	host, port, _ := net.SplitHostPort(old.Addr())
	b.ok(promoted.Client().Do(b.ctx(), "replicaof", host, port).Err())
	k := b.try(l, "lock:held")
	for ctx := b.ctx(); promoted.Client().Exists(ctx, k.Name()).Val() == 0; {
		b.ok(ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}
	time.Sleep(1200 * time.Millisecond) // A periodic check sees the replica, or the address of the master.

	b.ok(promoted.Client().Do(b.ctx(), "replicaof", "no", "one").Err())
	master.Store(promoted)
	for i, hasMoved := 0, false; !hasMoved; i++ {
		if i == 100 {
			t.Fatal("locks still go to the old master")
		}
		time.Sleep(50 * time.Millisecond)
		name := b.try(l, "lock:"+strconv.Itoa(i)).Name()
		hasMoved = promoted.Client().Exists(b.ctx(), name).Val() == 1
	}
	b.ok(k.Extend(b.ctx()))
	b.check(promoted.Client().Exists(b.ctx(), "redlock:epoch").Val() == 0, "best effort has written an epoch")
}

// Since Redis 7 a new user has no channels. Its waiters must not spend a node timeout on a subscription.
func TestABestEffortWaiterWithoutChannelsRetriesAtOnce(t *testing.T) {
	t.Parallel()
	b := servers(t, 1)
	admin := b.Node(0).Client()
	b.ok(admin.Do(b.ctx(), "acl", "setuser", "app", "on", ">secret", "~*", "resetchannels", "+@all", "-@dangerous").Err())
	url := "redis://app:secret@" + b.Node(0).Addr() + "?guard=best-effort"
	l := b.closing(redlock.Open([]string{url}, redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second)))
	b.ok(admin.Set(b.ctx(), "lock:a", "another's", 200*time.Millisecond).Err())
	b.ok(errOf(l.Lock(b.within(5*time.Second), "lock:a")))
}

func TestAnIdleBestEffortLockerSendsNothing(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.lockerOf(t.Clients(), long, redlock.WithBestEffort())
		t.unlock(t.try(l, "lock:a"))
		time.Sleep(time.Second)
		var commands atomic.Int32
		t.Node(0).Tap(func(redlocktest.Command) redlocktest.Action {
			commands.Add(1)
			return redlocktest.Action{}
		})
		time.Sleep(time.Minute)
		t.check(commands.Load() == 0, "%d commands in a minute", commands.Load())
	}, redlocktest.Tapped())
}
