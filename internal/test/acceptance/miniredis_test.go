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

	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// miniredisFixture has unmodified miniredis servers, as in an application's tests, and two Lockers that use them.
type miniredisFixture struct {
	*fixture
	servers       []*miniredis.Miniredis
	first, second *redlock.Locker
	// secondEvents has the events of the second Locker.
	secondEvents eventRecorder
}

// withMiniredisTimeout lets fastForward wait for every server, even on a loaded machine.
var withMiniredisTimeout = redlock.WithNodeTimeout(2 * time.Second)

// startMiniredis uses a reserved port, because any other socket could take an ephemeral port during Restart.
func startMiniredis(t *testing.T) *miniredis.Miniredis {
	addr, reservation, err := ports.Reserve()
	require.NoError(t, err)
	t.Cleanup(func() { _ = reservation.Close() })
	server := miniredis.NewMiniRedis()
	require.NoError(t, server.StartAddr(addr))
	t.Cleanup(server.Close)
	return server
}

// mustRestartMiniredis starts a closed server again. Its port can briefly remain in use, because the child process of a
// parallel test holds a copy of the listening socket until it calls exec.
func mustRestartMiniredis(t testing.TB, server *miniredis.Miniredis) {
	t.Helper()
	require.EventuallyNoError(t, hangTimeout, server.Restart)
}

// newMiniredisFixture gives the Lockers one node for each server.
func newMiniredisFixture(t *testing.T, nodeCount int) *miniredisFixture {
	takeServerSlot(t)
	f := &miniredisFixture{fixture: &fixture{T: t}}
	var urls []string
	var clients []redis.UniversalClient
	for range nodeCount {
		server := startMiniredis(t)
		f.servers = append(f.servers, server)
		urls = append(urls, "redis://"+server.Addr())
		clients = append(clients, f.plainClientAt(server.Addr()))
	}
	f.first = f.mustOpen(redlock.Open(urls, withMiniredisTimeout))
	f.second = f.mustOpen(redlock.New(clients, withMiniredisTimeout, f.secondEvents.observer()))
	return f
}

// newMiniredisFixtureWith starts one server, which both Lockers share through a client created by newClient.
func newMiniredisFixtureWith(t *testing.T, newClient clientFactory) *miniredisFixture {
	takeServerSlot(t)
	server := startMiniredis(t)
	f := &miniredisFixture{fixture: &fixture{T: t}, servers: []*miniredis.Miniredis{server}}
	client := newClient(f.fixture, server.Addr())
	f.first = f.mustOpen(redlock.NewUniversal(client, withMiniredisTimeout))
	f.second = f.mustOpen(redlock.NewUniversal(client, withMiniredisTimeout, f.secondEvents.observer()))
	return f
}

type clientFactory func(t *fixture, addr string) redis.UniversalClient

var miniredisClients = map[string]clientFactory{
	"a Client":          (*fixture).plainClientAt,
	"a wrapped Client":  (*fixture).wrappedClientAt,
	"a ClusterClient":   (*fixture).clusterClientAt,
	"a failover client": (*fixture).failoverClientAt,
}

func (t *fixture) plainClientAt(addr string) redis.UniversalClient {
	return t.closeOnCleanup(redis.NewClient(&redis.Options{Addr: addr}))
}

func (t *fixture) wrappedClientAt(addr string) redis.UniversalClient {
	return struct{ redis.UniversalClient }{t.plainClientAt(addr)}
}

func (t *fixture) clusterClientAt(addr string) redis.UniversalClient {
	return t.closeOnCleanup(redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}}))
}

// failoverClientAt starts a fake Sentinel that reports addr as the master, and returns a client for it.
func (t *fixture) failoverClientAt(addr string) redis.UniversalClient {
	sentinel := miniredis.RunT(t)
	require.NoError(t, sentinel.Server().Register("SENTINEL", func(peer *resp.Peer, _ string, args []string) {
		if strings.EqualFold(args[0], "get-master-addr-by-name") {
			peer.WriteStrings(strings.Split(addr, ":"))
		} else {
			peer.WriteLen(0)
		}
	}))
	return t.closeOnCleanup(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: []string{sentinel.Addr()}}))
}

// fastForward waits for pending requests, and then advances the clock of every server by d.
func (t *miniredisFixture) fastForward(d time.Duration) {
	t.waitForPendingRequests()
	for _, server := range t.servers {
		server.FastForward(d)
	}
}

// waitForPendingRequests waits until every server has answered the earlier requests of both Lockers.
func (t *miniredisFixture) waitForPendingRequests() {
	require.NoError(t, errOf(t.first.Inspect(t.ctx(), "any")))
	require.NoError(t, errOf(t.second.Inspect(t.ctx(), "any")))
}

// requireHeld checks that TryLock on the second Locker fails with ErrHeld.
func (t *miniredisFixture) requireHeld(name string) {
	t.Helper()
	t.requireErrorMatches(errOf(t.second.TryLock(t.ctx(), name)), redlock.ErrHeld)
}

// unlockWhenSecondWaits unlocks in the background, as soon as a call of the second Locker waits.
func (t *miniredisFixture) unlockWhenSecondWaits(lock *redlock.Lock) {
	waits := len(t.secondEvents.ofKind(redlock.WaitStarted))
	go func() {
		for len(t.secondEvents.ofKind(redlock.WaitStarted)) == waits && lock.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(30 * time.Millisecond) // The waiter enters the queues meanwhile.
		_ = lock.Unlock(t.Context())
	}()
}

var miniredisScenarios = map[string]func(*miniredisFixture){
	"a lock excludes, is extended, and has a rising token": func(t *miniredisFixture) {
		require.NoError(t, t.first.Ready(t.ctx()))
		lock := t.mustTryAcquire(t.first, "a")
		t.requireHeld("a")
		require.NoError(t, lock.ExtendFor(t.ctx(), time.Hour))
		t.mustUnlock(lock)
		next := t.mustAcquire(t.second, "a")
		t.assertTrue(next.Token() > lock.Token(), "token %d follows %d", next.Token(), lock.Token())
	},
	"a lease expires with FastForward": func(t *miniredisFixture) {
		lock := t.mustTryAcquire(t.first, "a", redlock.Lease(5*time.Minute))
		t.fastForward(4 * time.Minute)
		t.requireHeld("a")
		t.fastForward(time.Minute)
		t.mustTryAcquire(t.second, "a")
		t.requireErrorMatches(lock.Unlock(t.ctx()), redlock.ErrLost)
	},
	"a reader's lease expires with FastForward": func(t *miniredisFixture) {
		t.mustLock(t.first.RLock(t.ctx(), "a", redlock.Lease(5*time.Minute)))
		t.fastForward(4 * time.Minute)
		t.requireHeld("a")
		t.fastForward(2 * time.Minute)
		t.mustTryAcquire(t.second, "a")
	},
	"a lock is handed off": func(t *miniredisFixture) {
		// Only a holder that has waited itself knows of the queue, so the lock goes from one waiter to the next.
		lock := t.mustAcquire(t.first, "a")
		require.Eventually(t, hangTimeout, "a waiter acquires the lock by handoff", func() bool {
			t.unlockWhenSecondWaits(lock)
			lock = t.mustAcquire(t.second, "a", redlock.Fair())
			ends := t.secondEvents.ofKind(redlock.AcquireEnded)
			return ends[len(ends)-1].Handed
		})
	},
	"readers share a lock after a Downgrade": func(t *miniredisFixture) {
		lock := t.mustTryAcquire(t.first, "a", redlock.Lease(5*time.Minute))
		require.NoError(t, lock.Downgrade(t.ctx()))
		reader := t.mustLock(t.second.TryRLock(t.ctx(), "a"))
		require.NoError(t, reader.Extend(t.ctx()))
		t.mustUnlock(reader)
		t.requireHeld("a")
		t.unlockWhenSecondWaits(lock)
		t.mustAcquire(t.second, "a")
	},
	"a semaphore counts its permits": func(t *miniredisFixture) {
		permit := t.mustLock(t.first.Semaphore("s", 2).Acquire(t.ctx()))
		permits := t.second.Semaphore("s", 2)
		t.mustLock(permits.Acquire(t.ctx()))
		t.requireErrorMatches(errOf(permits.TryAcquire(t.ctx())), redlock.ErrHeld)
		t.unlockWhenSecondWaits(permit)
		t.mustLock(permits.Acquire(t.ctx()))
	},
	"a multi-lock waits for all of its locks": func(t *miniredisFixture) {
		t.unlockWhenSecondWaits(t.mustTryAcquire(t.first, "b"))
		set, err := multilock.New(t.second, "a", "b").Lock(t.ctx())
		require.NoError(t, err)
		t.requireErrorMatches(errOf(t.first.TryLock(t.ctx(), "a")), redlock.ErrHeld)
		require.NoError(t, set.Unlock(t.ctx()))
	},
	"a leader is elected": func(t *miniredisFixture) {
		term, err := leader.New(t.first, "office", "ann").Campaign(t.ctx())
		require.NoError(t, err)
		contender := leader.New(t.second, "office", "bob")
		name, err := contender.Leader(t.ctx())
		t.assertTrue(name == "ann", "the leader is %q: %v", name, err)
		require.NoError(t, term.Resign(t.ctx()))
		require.NoError(t, errOf(contender.Campaign(t.ctx())))
	},
	"a detached lock is resumed": func(t *miniredisFixture) {
		value, err := t.mustTryAcquire(t.first, "a", redlock.Lease(30*time.Minute)).Detach()
		require.NoError(t, err)
		t.fastForward(20 * time.Minute)
		t.mustUnlock(t.mustLock(t.second.Resume(t.ctx(), "a", value)))
	},
	"a stored value extends and releases a lease": func(t *miniredisFixture) {
		value, err := t.mustTryAcquire(t.first, "a", redlock.Lease(time.Hour)).Detach()
		require.NoError(t, err)
		require.NoError(t, errOf(t.second.Extend(t.ctx(), "a", value, 3*time.Hour)))
		t.fastForward(2 * time.Hour)
		t.requireHeld("a")
		require.NoError(t, t.second.Release(t.ctx(), "a", value))
		t.mustTryAcquire(t.second, "a")
	},
	"FlushAll ends a lease, and causes no quarantine": func(t *miniredisFixture) {
		lock := t.mustTryAcquire(t.first, "a", redlock.Lease(time.Hour))
		t.waitForPendingRequests()
		for _, server := range t.servers {
			server.FlushAll()
		}
		t.requireErrorMatches(lock.Extend(t.ctx()), redlock.ErrLost)
		t.mustTryAcquire(t.second, "a")
	},
	"a lock outlasts Restart": func(t *miniredisFixture) {
		lock := t.mustTryAcquire(t.first, "a")
		t.waitForPendingRequests()
		for _, server := range t.servers {
			server.Close()
			mustRestartMiniredis(t, server)
		}
		t.mustAcquire(t.second, "b")
		t.requireHeld("a")
		t.mustUnlock(lock)
	},
	"SetError fails calls until it is cleared": func(t *miniredisFixture) {
		for _, server := range t.servers {
			server.SetError("out of order")
		}
		t.requireErrorMatches(t.first.Ready(t.ctx()), redlock.ErrNoQuorum, "out of order")
		for _, server := range t.servers {
			server.SetError("")
		}
		t.mustTryAcquire(t.first, "a")
	},
	"there is nothing to bootstrap": func(t *miniredisFixture) {
		t.mustTryAcquire(t.first, "a")
		require.NoError(t, t.second.Bootstrap(t.ctx()))
		require.NoError(t, t.second.ForceBootstrap(t.ctx()))
		require.NoError(t, errOf(t.second.SetMaxTTL(t.ctx(), time.Minute)))
		require.NoError(t, redlocktest.BootstrapThrowAwayNodes(t.ctx(), t.second))
		t.requireHeld("a")
	},
	"a MinHold ends with FastForward": func(t *miniredisFixture) {
		t.mustUnlock(t.mustTryAcquire(t.first, "a", redlock.MinHold(time.Minute)))
		t.fastForward(50 * time.Second)
		t.requireHeld("a")
		t.fastForward(11 * time.Second)
		t.mustTryAcquire(t.second, "a")
	},
	"an operator finds and deletes a lock": func(t *miniredisFixture) {
		t.mustAcquireOnAllNodes(t.first, "a")
		states, err := t.second.List(t.ctx(), "")
		t.assertTrue(len(states) == 1 && states[0].Name == "a" && states[0].Held, "List: %+v, %v", states, err)
		require.NoError(t, t.second.ForceUnlock(t.ctx(), "a"))
		t.mustTryAcquire(t.second, "a")
	},
}

// Each scenario exercises one feature on unmodified miniredis: on three servers, and on one through each client type.
func TestMiniredis(t *testing.T) {
	t.Parallel()
	for title, scenario := range miniredisScenarios {
		t.Run(title+", on three servers", func(t *testing.T) {
			t.Parallel()
			scenario(newMiniredisFixture(t, 3))
		})
		for kind, newClient := range miniredisClients {
			if title == "a lock is handed off" && kind == "a wrapped Client" {
				continue // Such a client gets no messages, on any server.
			}
			t.Run(fmt.Sprintf("%s, through %s", title, kind), func(t *testing.T) {
				if kind != "a Client" {
					slowtest.SkipUnlessEnabled(t)
				}
				t.Parallel()
				scenario(newMiniredisFixtureWith(t, newClient))
			})
		}
	}
}

func TestMiniredisThatStartsLateIsServedAndLoggedOnce(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	for kind, newClient := range miniredisClients {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := &fixture{T: t}
			server := miniredis.RunT(t)
			client := newClient(f, server.Addr())
			server.Close()
			var log strings.Builder
			locker := f.mustOpen(redlock.NewUniversal(client, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
			mustRestartMiniredis(f, server)
			f.mustUnlock(f.mustAcquire(locker, "a"))
			require.NoError(f, locker.Close())
			f.assertTrue(strings.Count(log.String(), "miniredis") == 1, "the log is %s", &log)
		})
	}
}

// The restart guard is skipped only for miniredis. The other nodes of a mixed fleet are still quarantined.
func TestMiniredisLeavesTheGuardOnOtherNodes(t *testing.T) {
	t.Parallel()
	f := &fixture{T: t}
	urls := append(redlocktest.New(t, 2).URLs(), "redis://"+miniredis.RunT(t).Addr())
	locker := f.mustOpen(redlock.Open(urls, redlock.WithTTL(minuteTTL), redlock.WithNodeTimeout(hangTimeout)))
	f.requireErrorMatches(locker.Bootstrap(f.ctx()), redlock.ErrNoQuorum, "miniredis")
	f.requireErrorMatches(locker.Ready(f.ctx()), redlock.ErrNoQuorum, node.ErrQuarantine)
}

// divertingHook sends pipelines through another client, so the Locker sees no connection break when the server changes.
type divertingHook struct{ target redis.UniversalClient }

func (divertingHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (divertingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h divertingHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return errOf(h.target.Pipelined(ctx, func(pipeline redis.Pipeliner) error {
			return pipeline.BatchProcess(ctx, cmds...)
		}))
	}
}

// When another server replaces miniredis at the same address, the restart guard applies to it.
func TestMiniredisLeavesTheGuardOnItsSuccessor(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	for _, route := range []string{"direct", "struct", "hook"} {
		f := &fixture{T: t}
		original := miniredis.RunT(t)
		var addr atomic.Pointer[string]
		addr.Store(new(original.Addr()))
		dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", *addr.Load()) }
		client := f.closeOnCleanup(redis.NewClient(&redis.Options{Addr: original.Addr(), Dialer: dial}))
		switch route {
		case "struct":
			client = struct{ redis.UniversalClient }{client}
		case "hook":
			hook := divertingHook{target: client}
			client = f.plainClientAt(original.Addr())
			client.AddHook(hook)
		}
		locker := f.mustOpen(redlock.NewUniversal(client))
		f.mustUnlock(f.mustTryAcquire(locker, "a"))

		addr.Store(new(redlocktest.New(t, 1).Node(0).Addr()))
		original.Close()
		require.Eventually(f, hangTimeout, "the successor is in quarantine", func() bool {
			err := locker.Ready(f.ctx())
			f.requireErrorMatches(err, redlock.ErrNoQuorum)
			return errors.Is(err, node.ErrQuarantine)
		})
	}
}

// A renewal does not restore a key that was flushed from miniredis, so flushing a second node loses the lock.
func TestMiniredisGetsNoRepair(t *testing.T) {
	t.Parallel()
	f := newMiniredisFixture(t, 3)
	lock := f.mustTryAcquire(f.first, "a")
	f.waitForPendingRequests()
	f.servers[0].FlushAll()
	require.NoError(f, lock.Extend(f.ctx())) // The holder learns that this node needs a repair.
	f.waitForPendingRequests()
	f.servers[1].FlushAll()
	f.requireErrorMatches(lock.Extend(f.timeoutCtx(3*time.Second)), redlock.ErrLost)
}

// miniredis panics on some commands during or after Close, so a Locker must not send them in the background.
func TestMiniredisGetsNoBackgroundCommands(t *testing.T) {
	t.Parallel()
	f := newMiniredisFixture(t, 1)
	server := f.servers[0]
	server.Close()
	mustRestartMiniredis(f, server)
	server.Server().SetPreHook(func(_ *resp.Peer, _ string, args ...string) bool {
		if slices.Contains(args, "stats") {
			t.Error("a new connection has asked for INFO stats")
		}
		return false
	})
	time.Sleep(1200 * time.Millisecond) // A periodic check is due meanwhile.
	f.assertTrue(server.TotalConnectionCount() == 0, "an idle Locker has reconnected")
	f.mustAcquire(f.first, "a")
}
