package acceptance_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	resp "github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// miniredisBed is a test with plain miniredis servers, as a user has them, and two Lockers on these.
type miniredisBed struct {
	*bed
	servers       []*miniredis.Miniredis
	first, second *redlock.Locker
	// secondEvents has the events of the second Locker.
	secondEvents witness
}

// miniredisPatience lets fastForward wait for every server, also on a busy machine.
var miniredisPatience = redlock.WithNodeTimeout(2 * time.Second)

// newMiniredisBed gives the Lockers one node for each server.
func newMiniredisBed(t *testing.T, nodeCount int) *miniredisBed {
	takeServerSlot(t)
	b := &miniredisBed{bed: &bed{T: t}}
	var urls []string
	var clients []redis.UniversalClient
	for range nodeCount {
		server := miniredis.RunT(t)
		b.servers = append(b.servers, server)
		urls = append(urls, "redis://"+server.Addr())
		clients = append(clients, b.plainClientAt(server.Addr()))
	}
	b.first = b.closing(redlock.Open(urls, miniredisPatience))
	b.second = b.closing(redlock.New(clients, miniredisPatience, b.secondEvents.watch()))
	return b
}

// newMiniredisBedWith has one server, which both Lockers reach through a client of newClient.
func newMiniredisBedWith(t *testing.T, newClient clientMaker) *miniredisBed {
	takeServerSlot(t)
	server := miniredis.RunT(t)
	b := &miniredisBed{bed: &bed{T: t}, servers: []*miniredis.Miniredis{server}}
	client := newClient(b.bed, server.Addr())
	b.first = b.closing(redlock.NewUniversal(client, miniredisPatience))
	b.second = b.closing(redlock.NewUniversal(client, miniredisPatience, b.secondEvents.watch()))
	return b
}

type clientMaker func(t *bed, addr string) redis.UniversalClient

var miniredisClients = map[string]clientMaker{
	"a Client":                 (*bed).plainClientAt,
	"a struct around a Client": (*bed).wrappedClientAt,
	"a ClusterClient":          (*bed).clusterClientAt,
	"a failover client":        (*bed).failoverClientAt,
}

func (t *bed) plainClientAt(addr string) redis.UniversalClient {
	return t.owned(redis.NewClient(&redis.Options{Addr: addr}))
}

func (t *bed) wrappedClientAt(addr string) redis.UniversalClient {
	return struct{ redis.UniversalClient }{t.plainClientAt(addr)}
}

func (t *bed) clusterClientAt(addr string) redis.UniversalClient {
	return t.owned(redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}}))
}

// failoverClientAt starts a stand-in for a Sentinel that names addr as the master.
func (t *bed) failoverClientAt(addr string) redis.UniversalClient {
	sentinel := miniredis.RunT(t)
	t.ok(sentinel.Server().Register("SENTINEL", func(peer *resp.Peer, _ string, args []string) {
		if strings.EqualFold(args[0], "get-master-addr-by-name") {
			peer.WriteStrings(strings.Split(addr, ":"))
		} else {
			peer.WriteLen(0)
		}
	}))
	return t.owned(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: []string{sentinel.Addr()}}))
}

// fastForward lets keys expire on all servers, once these have answered the earlier requests of both Lockers.
func (t *miniredisBed) fastForward(d time.Duration) {
	t.ok(errOf(t.first.Inspect(t.ctx(), "any")))
	t.ok(errOf(t.second.Inspect(t.ctx(), "any")))
	for _, server := range t.servers {
		server.FastForward(d)
	}
}

// isHeld wants the second Locker to be refused the name.
func (t *miniredisBed) isHeld(name string) {
	t.Helper()
	t.fails(errOf(t.second.TryLock(t.ctx(), name)), redlock.ErrHeld)
}

// unlockOnceAwaited unlocks in the background, as soon as a call of the second Locker waits.
func (t *miniredisBed) unlockOnceAwaited(k *redlock.Lock) {
	waits := len(t.secondEvents.of(redlock.WaitStarted))
	go func() {
		for len(t.secondEvents.of(redlock.WaitStarted)) == waits && k.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(30 * time.Millisecond) // The waiter enters the queues meanwhile.
		_ = k.Unlock(t.Context())
	}()
}

var miniredisUses = map[string]func(*miniredisBed){
	"a lock excludes, is extended, and has a rising token": func(t *miniredisBed) {
		t.ok(t.first.Ready(t.ctx()))
		k := t.try(t.first, "a")
		t.isHeld("a")
		t.ok(k.ExtendFor(t.ctx(), time.Hour))
		t.unlock(k)
		next := t.lock(t.second, "a")
		t.check(next.Token() > k.Token(), "token %d follows %d", next.Token(), k.Token())
	},
	"a lease ends with FastForward": func(t *miniredisBed) {
		k := t.try(t.first, "a", redlock.Lease(5*time.Minute))
		t.fastForward(4 * time.Minute)
		t.isHeld("a")
		t.fastForward(time.Minute)
		t.try(t.second, "a")
		t.fails(k.Unlock(t.ctx()), redlock.ErrLost)
	},
	"a reader's lease ends with FastForward": func(t *miniredisBed) {
		t.got(t.first.RLock(t.ctx(), "a", redlock.Lease(5*time.Minute)))
		t.fastForward(4 * time.Minute)
		t.isHeld("a")
		t.fastForward(2 * time.Minute)
		t.try(t.second, "a")
	},
	"a lock is handed over": func(t *miniredisBed) {
		// Only a holder that has waited itself knows of the queue, so the lock goes from one waiter to the next.
		k := t.lock(t.first, "a")
		t.eventually("a waiter gets the lock without a round", func() bool {
			t.unlockOnceAwaited(k)
			k = t.lock(t.second, "a", redlock.Fair())
			ends := t.secondEvents.of(redlock.AcquireEnded)
			return ends[len(ends)-1].Handed
		})
	},
	"readers share a lock after a Downgrade": func(t *miniredisBed) {
		k := t.try(t.first, "a", redlock.Lease(5*time.Minute))
		t.ok(k.Downgrade(t.ctx()))
		reader := t.got(t.second.TryRLock(t.ctx(), "a"))
		t.ok(reader.Extend(t.ctx()))
		t.unlock(reader)
		t.isHeld("a")
		t.unlockOnceAwaited(k)
		t.lock(t.second, "a")
	},
	"a semaphore counts its permits": func(t *miniredisBed) {
		permit := t.got(t.first.Semaphore("s", 2).Acquire(t.ctx()))
		permits := t.second.Semaphore("s", 2)
		t.got(permits.Acquire(t.ctx()))
		t.fails(errOf(permits.TryAcquire(t.ctx())), redlock.ErrHeld)
		t.unlockOnceAwaited(permit)
		t.got(permits.Acquire(t.ctx()))
	},
	"a set waits for all its names": func(t *miniredisBed) {
		t.unlockOnceAwaited(t.try(t.first, "b"))
		set, err := multilock.New(t.second, "a", "b").Lock(t.ctx())
		t.ok(err)
		t.fails(errOf(t.first.TryLock(t.ctx(), "a")), redlock.ErrHeld)
		t.ok(set.Unlock(t.ctx()))
	},
	"a leader is elected": func(t *miniredisBed) {
		term, err := leader.New(t.first, "office", "ann").Campaign(t.ctx())
		t.ok(err)
		rival := leader.New(t.second, "office", "bob")
		name, err := rival.Leader(t.ctx())
		t.check(name == "ann", "the leader is %q: %v", name, err)
		t.ok(term.Resign(t.ctx()))
		t.ok(errOf(rival.Campaign(t.ctx())))
	},
	"a detached lock is resumed": func(t *miniredisBed) {
		value, err := t.try(t.first, "a", redlock.Lease(30*time.Minute)).Detach()
		t.ok(err)
		t.fastForward(20 * time.Minute)
		t.unlock(t.got(t.second.Resume(t.ctx(), "a", value)))
	},
	"a stored value extends and releases a lease": func(t *miniredisBed) {
		value, err := t.try(t.first, "a", redlock.Lease(time.Hour)).Detach()
		t.ok(err)
		t.ok(errOf(t.second.Extend(t.ctx(), "a", value, 3*time.Hour)))
		t.fastForward(2 * time.Hour)
		t.isHeld("a")
		t.ok(t.second.Release(t.ctx(), "a", value))
		t.try(t.second, "a")
	},
	"FlushAll ends a lease, and causes no quarantine": func(t *miniredisBed) {
		k := t.try(t.first, "a", redlock.Lease(time.Hour))
		t.fastForward(0)
		for _, server := range t.servers {
			server.FlushAll()
		}
		t.fails(k.Extend(t.ctx()), redlock.ErrLost)
		t.try(t.second, "a")
	},
	"a lock outlasts Restart": func(t *miniredisBed) {
		k := t.try(t.first, "a")
		t.fastForward(0)
		for _, server := range t.servers {
			server.Close()
			t.ok(server.Restart())
		}
		t.lock(t.second, "b")
		t.isHeld("a")
		t.unlock(k)
	},
	"SetError fails calls until it is cleared": func(t *miniredisBed) {
		for _, server := range t.servers {
			server.SetError("out of order")
		}
		t.fails(t.first.Ready(t.ctx()), redlock.ErrNoQuorum, "out of order")
		for _, server := range t.servers {
			server.SetError("")
		}
		t.try(t.first, "a")
	},
	"there is nothing to bootstrap": func(t *miniredisBed) {
		t.try(t.first, "a")
		t.ok(t.second.Bootstrap(t.ctx()))
		t.ok(t.second.ForceBootstrap(t.ctx()))
		t.ok(errOf(t.second.SetMaxTTL(t.ctx(), time.Minute)))
		t.ok(redlocktest.BootstrapThrowAwayNodes(t.ctx(), t.second))
		t.isHeld("a")
	},
	"a MinHold ends with FastForward": func(t *miniredisBed) {
		t.unlock(t.try(t.first, "a", redlock.MinHold(time.Minute)))
		t.fastForward(50 * time.Second)
		t.isHeld("a")
		t.fastForward(11 * time.Second)
		t.try(t.second, "a")
	},
	"an operator finds and deletes a lock": func(t *miniredisBed) {
		t.held(t.first, "a")
		states, err := t.second.List(t.ctx(), "")
		t.check(len(states) == 1 && states[0].Name == "a" && states[0].Held, "List: %+v, %v", states, err)
		t.ok(t.second.ForceUnlock(t.ctx(), "a"))
		t.try(t.second, "a")
	},
}

func TestMiniredis(t *testing.T) {
	t.Parallel()
	for title, use := range miniredisUses {
		t.Run(title+", on three servers", func(t *testing.T) {
			t.Parallel()
			use(newMiniredisBed(t, 3))
		})
		for kind, newClient := range miniredisClients {
			if title == "a lock is handed over" && kind == "a struct around a Client" {
				continue // Such a client gets no messages, on any server.
			}
			t.Run(fmt.Sprintf("%s, through %s", title, kind), func(t *testing.T) {
				if kind != "a Client" {
					slowtest.SkipUnlessEnabled(t)
				}
				t.Parallel()
				use(newMiniredisBedWith(t, newClient))
			})
		}
	}
}

func TestMiniredisThatStartsLateIsServedAndLoggedOnce(t *testing.T) {
	t.Parallel()
	for kind, newClient := range miniredisClients {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			b := &bed{T: t}
			server := miniredis.RunT(t)
			client := newClient(b, server.Addr())
			server.Close()
			var log strings.Builder
			l := b.closing(redlock.NewUniversal(client, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
			b.ok(server.Restart())
			b.unlock(b.lock(l, "a"))
			b.ok(l.Close())
			b.check(strings.Count(log.String(), "miniredis") == 1, "the log is %s", &log)
		})
	}
}

func TestMiniredisLeavesTheGuardOnOtherNodes(t *testing.T) {
	t.Parallel()
	b := &bed{T: t}
	urls := append(redlocktest.New(t, 2).URLs(), "redis://"+miniredis.RunT(t).Addr())
	l := b.closing(redlock.Open(urls))
	b.fails(l.Bootstrap(b.ctx()), redlock.ErrNoQuorum, "miniredis")
	b.fails(l.Ready(b.ctx()), redlock.ErrNoQuorum, node.ErrQuarantine)
}

// divertingHook sends pipelines through another client, so the Locker sees no connection break when the server changes.
type divertingHook struct{ target redis.UniversalClient }

func (divertingHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (divertingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h divertingHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return errOf(h.target.Pipelined(ctx, func(pipeline redis.Pipeliner) error { return pipeline.BatchProcess(ctx, cmds...) }))
	}
}

func TestMiniredisLeavesTheGuardOnItsSuccessor(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"direct", "struct", "hook"} {
		b := &bed{T: t}
		double := miniredis.RunT(t)
		var addr atomic.Pointer[string]
		addr.Store(new(double.Addr()))
		dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", *addr.Load()) }
		client := b.owned(redis.NewClient(&redis.Options{Addr: double.Addr(), Dialer: dial}))
		switch route {
		case "struct":
			client = struct{ redis.UniversalClient }{client}
		case "hook":
			hook := divertingHook{target: client}
			client = b.plainClientAt(double.Addr())
			client.AddHook(hook)
		}
		l := b.closing(redlock.NewUniversal(client))
		b.unlock(b.try(l, "a"))

		addr.Store(new(redlocktest.New(t, 1).Node(0).Addr()))
		double.Close()
		b.eventually("the successor is in quarantine", func() bool {
			err := l.Ready(b.ctx())
			b.fails(err, redlock.ErrNoQuorum)
			return errors.Is(err, node.ErrQuarantine)
		})
	}
}

func TestMiniredisGetsNoRepair(t *testing.T) {
	t.Parallel()
	b := newMiniredisBed(t, 3)
	k := b.try(b.first, "a")
	b.fastForward(0)
	b.servers[0].FlushAll()
	b.ok(k.Extend(b.ctx())) // The holder learns that this node needs a repair.
	b.fastForward(0)
	b.servers[1].FlushAll()
	b.fails(k.Extend(b.within(3*time.Second)), redlock.ErrLost)
}

// The doubles panic on some commands while or after miniredis closes, so a Locker must not send those unasked.
func TestMiniredisIsLeftAlone(t *testing.T) {
	t.Parallel()
	b := newMiniredisBed(t, 1)
	server := b.servers[0]
	server.Close()
	b.ok(server.Restart())
	server.Server().SetPreHook(func(_ *resp.Peer, _ string, args ...string) bool {
		if slices.Contains(args, "stats") {
			t.Error("a new connection has asked for INFO stats")
		}
		return false
	})
	time.Sleep(1200 * time.Millisecond) // A periodic check is due meanwhile.
	b.check(server.TotalConnectionCount() == 0, "an idle Locker has reconnected")
	b.lock(b.first, "a")
}
