package acceptance_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// plainLocker creates a Locker on all nodes without testOptions, and does not bootstrap them.
func (t *fixture) plainLocker(opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return t.mustOpen(redlock.New(t.Clients(), opts...))
}

// startQuarantines requests a lock from new nodes, and waits until each of them has started its quarantine.
func (t *fixture) startQuarantines(locker *redlock.Locker) {
	t.Helper()
	t.requireErrorMatches(errOf(locker.Lock(t.ctx(), "lock:first", redlock.Wait(time.Second))),
		redlock.ErrNoQuorum, "quarantine")
	// A round ends as soon as it is lost, so some nodes get their epoch only with the next periodic check.
	require.Eventually(t, hangTimeout, "all nodes have an epoch", func() bool {
		return len(t.nodesWithKey(keyspace.Epoch)) == t.Len()
	})
}

func (t *fixture) assertMaxTTLOnAllNodes(want time.Duration) {
	t.Helper()
	for i := range t.Len() {
		t.assertTrue(t.epoch(i).MaxTTL == want, "node %d has a MaxTTL of %v, want %v", i, t.epoch(i).MaxTTL, want)
	}
}

// New nodes derive their MaxTTL from the options of the first Locker, either at its first Lock call or in Bootstrap.
func TestMaxTTLOfNewNodes(t *testing.T) {
	t.Parallel()
	const second = time.Second
	short := redlock.WithTTL(second)
	for title, tc := range map[string]struct {
		opts                     []redlock.Option
		byFirstLock, byBootstrap time.Duration
	}{
		"a short TTL":                       {[]redlock.Option{short}, 10 * second, 10 * second},
		"a long TTL":                        {[]redlock.Option{redlock.WithTTL(30 * second)}, 30 * second, 30 * second},
		"a TTL of a minute":                 {[]redlock.Option{redlock.WithTTL(time.Minute)}, time.Minute, time.Minute},
		"a TTL above a minute":              {[]redlock.Option{redlock.WithTTL(61 * second)}, 10 * second, 10 * second},
		"a TTL and a MaxTTL above a minute": {[]redlock.Option{redlock.WithTTL(time.Hour), redlock.WithMaxTTL(time.Hour)}, time.Hour, time.Hour},
		"a short MaxTTL":                    {[]redlock.Option{short, redlock.WithMaxTTL(3 * second)}, 10 * second, 3 * second},
		"a long MaxTTL":                     {[]redlock.Option{redlock.WithMaxTTL(30 * second)}, 30 * second, 30 * second},
		"a short quarantine":                {[]redlock.Option{short, redlock.WithMinQuarantine(2 * second)}, 2 * second, 2 * second},
		"a long quarantine":                 {[]redlock.Option{short, redlock.WithMinQuarantine(time.Minute)}, 10 * second, 10 * second},
	} {
		t.Run(title, func(t *testing.T) {
			runOnFiveSimulatedNodes(t, func(t *fixture) {
				t.startQuarantines(t.plainLocker(tc.opts...))
				t.assertMaxTTLOnAllNodes(tc.byFirstLock)
			})
			runOnFiveSimulatedNodes(t, func(t *fixture) {
				locker := t.mustBootstrap(t.plainLocker(tc.opts...))
				t.assertMaxTTLOnAllNodes(tc.byBootstrap)
				t.assertTrue(locker.MaxTTL() == tc.byBootstrap, "the Locker reports %v", locker.MaxTTL())
			})
		})
	}
}

// The log explains the initial quarantine of new nodes once, and does not repeat that after a later flush.
func TestFirstWaitIsExplainedOnce(t *testing.T) {
	t.Parallel()
	const explanation = "locks will become available in about 10s"
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		var log bytes.Buffer
		locker := t.plainLocker(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		t.mustUnlock(t.mustAcquire(locker, "lock:a"))
		forEach(t.Nodes(), t.flush)
		t.mustUnlock(t.mustAcquire(locker, "lock:a"))
		require.NoError(t, locker.Close())
		t.assertTrue(strings.Count(log.String(), explanation) == 1, "the log is:\n%s", &log)
		t.assertTrue(strings.Contains(log.String(), "WithoutRestartGuard"), "the advice names no Go option:\n%s", &log)
	})
	// While any node still votes, skipping the quarantine is neither needed nor safe, so the log does not suggest it.
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		var log bytes.Buffer
		locker := t.mustBootstrap(t.plainLocker(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
		forEach(t.Nodes()[1:], t.flush)
		t.mustUnlock(t.mustAcquire(locker, "lock:a"))
		require.NoError(t, locker.Close())
		t.assertTrue(!strings.Contains(log.String(), explanation), "the log is:\n%s", &log)
	})
}

func TestForceBootstrap(t *testing.T) {
	t.Parallel()
	t.Run("it ends the wait of a client, and keeps the longest MaxTTL", func(t *testing.T) {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			waiter := t.plainLocker(redlock.WithMaxTTL(time.Hour))
			got := t.startWaiters("lock:a", waiter)
			time.Sleep(time.Second)
			t.restartEmpty(t.Node(0))
			t.runCommand(t.Node(0), "SET", "cache:1", "a")
			require.NoError(t, t.plainLocker(redlock.WithMaxTTL(10*time.Second)).ForceBootstrap(t.ctx()))
			t.assertMaxTTLOnAllNodes(time.Hour)
			t.assertReturnsWithin(2*time.Second, func() { require.NoError(t, (<-got).err) })
		})
	})
	t.Run("every node gets the longest MaxTTL of any node", func(t *testing.T) {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			locker := t.plainLocker()
			t.startQuarantines(locker)
			t.runCommand(t.Node(2), "SET", keyspace.Epoch, strings.Replace(t.rawEpoch(2), "|10000|", "|30000|", 1))
			require.NoError(t, locker.ForceBootstrap(t.ctx()))
			t.assertMaxTTLOnAllNodes(30 * time.Second)
		})
	})
	t.Run("every node gets a token floor above all counters", func(t *testing.T) {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			highest := time.Now().Add(time.Hour).UnixMicro()
			require.NoError(t, t.Node(4).Client().ZAdd(t.ctx(), keyspace.Counters, redis.Z{Score: float64(highest), Member: "1"}).Err())
			require.NoError(t, t.plainLocker().ForceBootstrap(t.ctx()))
			t.Node(4).Kill()
			token := t.mustTryAcquire(t.plainLocker(), "lock:a").Token()
			t.assertTrue(token > uint64(highest), "token %d is not above %d", token, highest)
		})
	})
	t.Run("tokens begin a minute ahead of the clocks", func(t *testing.T) {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			t.startQuarantines(t.plainLocker())
			require.NoError(t, t.plainLocker().ForceBootstrap(t.ctx()))
			lead := time.Until(time.UnixMicro(int64(t.mustTryAcquire(t.plainLocker(), "lock:a").Token())))
			t.assertTrue(lead >= time.Minute, "the token is %v ahead", lead)
		})
	})
	t.Run("it fails if any node already votes", func(t *testing.T) {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			t.mustAcquireOnAllNodes(t.mustBootstrap(t.plainLocker()), "lock:a")
			forEach(t.Nodes()[1:], t.flush)
			locker := t.plainLocker()
			t.requireErrorMatches(locker.ForceBootstrap(t.ctx()), redlock.ErrConfig, "1 of 5 nodes are already voting")
			t.requireErrorMatches(locker.Ready(t.ctx()), redlock.ErrNoQuorum)
		})
	})
	t.Run("it fails if a node still has a long lock, but not if only the lock's records remain", func(t *testing.T) {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			holder := t.mustBootstrap(t.plainLocker())
			require.NoError(t, errOf(t.mustTryAcquire(holder, "lock:a", redlock.Lease(time.Hour)).Detach()))
			require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
				return len(t.nodesWithKey("lock:a")) == t.Len()
			})
			require.NoError(t, holder.Close())
			forEach(t.Nodes()[1:], t.flush)
			t.runCommand(t.Node(0), "DEL", keyspace.Epoch)
			locker := t.plainLocker()
			t.requireErrorMatches(locker.ForceBootstrap(t.ctx()), redlock.ErrConfig, `lock "lock:a" is held`)
			t.runCommand(t.Node(0), "DEL", "lock:a")
			require.NoError(t, locker.ForceBootstrap(t.ctx()))
		})
	})
	t.Run("it works on a node at its maxmemory", func(t *testing.T) {
		f := startServers(t, 1)
		locker := f.plainLocker(testOptions(minuteTTL)...)
		f.runCommand(f.Node(0), "CONFIG", "SET", "maxmemory", "1")
		require.NoError(f, locker.ForceBootstrap(f.ctx()))
	})
	t.Run("a node that restarts during the call does not vote", func(t *testing.T) {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			locker := t.plainLocker()
			t.Node(4).Delay(50 * time.Millisecond)
			restarted := make(chan error, 1)
			time.AfterFunc(10*time.Millisecond, func() { restarted <- t.Node(0).RestartEmpty() })
			t.assertTrue(locker.ForceBootstrap(t.ctx()) != nil, "no error")
			require.NoError(t, <-restarted)
			t.assertTrue(!t.epoch(0).CaughtUp, "the node votes")
		}, redlocktest.Proxied())
	})
}

// A Locker without the restart guard warns once for each node on which other clients use the guard.
func TestBypassedGuardIsReported(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		var recorder eventRecorder
		unguarded := []redlock.Option{redlock.WithoutRestartGuard(), redlock.WithNamespace("shop:"), recorder.observer(redlock.NodeGuardBypassed)}
		early := t.plainLocker(unguarded...)
		t.mustUnlock(t.mustAcquireOnAllNodes(early, "lock:a"))
		require.NoError(t, early.Close())
		t.assertTrue(len(recorder.ofKind(redlock.NodeGuardBypassed)) == 0, "a warning on nodes without an epoch")

		require.NoError(t, t.plainLocker(redlock.WithNamespace("shop:")).ForceBootstrap(t.ctx()))
		t.Node(0).Kill()
		locker := t.plainLocker(unguarded...)
		for _, n := range t.Nodes()[:2] { // The first node is seen late, and the second twice.
			n.Kill()
			for range 5 {
				t.mustUnlock(t.mustAcquire(locker, "lock:a"))
				time.Sleep(time.Second)
			}
			t.restart(n)
			time.Sleep(5 * time.Second)
			t.mustUnlock(t.mustAcquireOnAllNodes(locker, "lock:a"))
		}
		warnings := len(recorder.ofKind(redlock.NodeGuardBypassed))
		t.assertTrue(warnings == 5 && len(recorder.nodeNames(redlock.NodeGuardBypassed)) == 5,
			"%d warnings: %v", warnings, recorder.nodeNames(redlock.NodeGuardBypassed))
	}, redlocktest.Persist(redlocktest.Always))
}

// A client without the restart guard and fencing tokens needs no permission to read the epoch.
func TestUnguardedClientNeedsNoAccessToTheEpoch(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		t.newLocker(minuteTTL)
		t.runCommand(t.Node(0), splitCommand("ACL SETUSER dev on >secret +@all &* ~lock:* ~redlock:[^e]*")...)
		var recorder eventRecorder
		locker := t.lockerFromURLs([]string{t.urlsWithCredentials("dev:secret@")[0] + "?guard=off"}, minuteTTL,
			redlock.WithoutFencing(), recorder.observer(redlock.NodeDown, redlock.NodeGuardBypassed))
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		require.NoError(t, locker.Close())
		t.assertTrue(len(recorder.events) == 0, "events: %v", recorder.events)
	})
}
