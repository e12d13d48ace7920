package acceptance_test

// These tests cover the restart guard (R9): a node that may have lost locks does not vote.

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func (t *fixture) flush(n *server) { t.runCommand(n, "FLUSHALL") }

// losePower restarts a node without the writes that it has not yet fsynced.
func (t *fixture) losePower(n *server) {
	require.NoError(t, n.PowerLoss())
	t.restart(n)
}

// A lock is held on a bare majority of the nodes, and one of them restarts or is flushed. If that node loses the key, a
// new Locker without the restart guard becomes a second holder. With the guard it does not.
func TestDoubleGrant(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		persist redlocktest.Persistence
		fault   func(*fixture, *server)
	}{
		"empty restart":        {redlocktest.None, (*fixture).restart},
		"FLUSHALL":             {redlocktest.None, (*fixture).flush},
		"restart with data":    {redlocktest.Always, (*fixture).restart},
		"power loss, everysec": {redlocktest.Everysec, (*fixture).losePower},
	} {
		for rules, opt := range map[string]redlock.Option{
			"guard": nil, "guard without tokens": redlock.WithoutFencing(), "no guard": redlock.WithoutRestartGuard(),
		} {
			guarded := rules != "no guard"
			persist := redlocktest.Persist(tc.persist)
			wantTwoHolders := !guarded && tc.persist == redlocktest.None
			// Embedded nodes have no disk, and which writes a real disk loses is unpredictable.
			needsDisk := tc.persist == redlocktest.Everysec
			run := func(t *fixture) { t.runDoubleGrantScenario(tc.fault, guarded, wantTwoHolders, opt) }
			if !needsDisk {
				t.Run(name+"/"+rules+"/embedded", func(t *testing.T) {
					t.Parallel()
					runOnFiveSimulatedNodes(t, run, persist)
				})
			}
			// The guard depends on what real servers report about themselves, so that case always runs on them.
			if rules == "guard" || longTestsEnabled && (guarded || !needsDisk) {
				t.Run(name+"/"+rules+"/servers", func(t *testing.T) {
					runOnServers(t, 3, run, persist, redlocktest.Proxied())
				})
			}
		}
	}
}

func (t *fixture) runDoubleGrantScenario(fault func(*fixture, *server), guarded, wantTwoHolders bool, opt redlock.Option) {
	a, faultyNode := t.newLocker(minuteTTL, opt, withShortNodeTimeout), t.Len()/2
	t.mustUnlock(t.mustAcquireOnAllNodes(a, "lock:first"))
	forEach(t.Nodes()[faultyNode+1:], (*server).Cut)
	mine := t.mustAcquire(a, "lock:a", redlock.Lease(minuteTTL))
	waitForRequestsToTimeOut()
	fault(t, t.Node(faultyNode))
	forEach(t.Nodes()[faultyNode+1:], (*server).Mend)

	b := t.lockerFromClients(t.Clients(), minuteTTL, opt, withShortNodeTimeout)
	if guarded {
		// The quarantine applies to every name, even if the node kept its data.
		t.requireNodeDoesNotVote(b, faultyNode)
	}
	t.assertTrue(t.canAcquireHeldLock(b, mine) == wantTwoHolders, "two holders: %v", !wantTwoHolders)
	if t.inBubble {
		time.Sleep(minuteTTL) // The node votes again after one MaxTTL.
		t.waitForAllNodesToGrant(b, "lock:all")
	}
}

func (t *fixture) requireNodeDoesNotVote(locker *redlock.Locker, i int) {
	t.Helper()
	lock := t.mustAcquire(locker, "lock:other")
	time.Sleep(50 * time.Millisecond)
	t.assertTrue(!slices.Contains(t.nodesWithKey("lock:other"), i), "a node in quarantine votes")
	t.mustUnlock(lock)
}

// canAcquireHeldLock reports whether locker acquires a lock that another client still holds.
func (t *fixture) canAcquireHeldLock(locker *redlock.Locker, held *redlock.Lock) bool {
	t.Helper()
	defer func() { t.assertTrue(held.Err() == nil, "the held lock expired, so the test is inconclusive") }()
	for range 10 {
		_, err := locker.TryLock(t.ctx(), held.Name())
		if !errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum) {
			require.NoError(t, err)
			return true
		}
		time.Sleep(20 * time.Millisecond)
	}
	return false
}

// Bootstrap requires all nodes to be reachable and new. It changes nothing on a fleet that already votes.
func TestBootstrap(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		fresh := func(opts ...redlock.Option) *redlock.Locker {
			return t.lockerFromClients(t.Clients(), minuteTTL, opts...)
		}
		t.mustBootstrap(fresh(redlock.WithoutRestartGuard()))
		t.Node(4).Kill()
		err := fresh().Bootstrap(t.ctx())
		t.requireErrorMatches(err, redlock.ErrNoQuorum)
		t.assertFailedNodes(err, t.Node(4).Addr())
		t.restart(t.Node(4))

		t.runCommand(t.Node(3), "MSET", "app[1]*x", "stranger", "app1x", "stranger")
		for _, prefix := range []string{"", "app[1]*"} {
			err = fresh(redlock.WithKeyPrefix(prefix)).Bootstrap(t.ctx())
			t.requireErrorMatches(err, redlock.ErrConfig, "keys", "wait 1m0s")
			t.assertFailedNodes(err, t.Node(3).Addr())
		}
		t.assertTrue(len(t.nodesWithKey(keyspace.Epoch)) == 0, "epochs on %v", t.nodesWithKey(keyspace.Epoch))
		// Keys outside the prefix belong to another application and are ignored. The prefix is not treated as a
		// pattern.
		t.mustBootstrap(fresh(redlock.WithKeyPrefix("ap?")))

		locker := fresh()
		t.mustAcquireOnAllNodes(locker, "lock:a")
		epoch := t.mustGet(t.Node(0), keyspace.Epoch)
		t.mustBootstrap(locker)
		t.waitForValue(t.Nodes()[:1], keyspace.Epoch, epoch)
	})
}

// Bootstrap does not end the quarantine of a node that has lost data, even for the Locker that first bootstrapped it.
func TestBootstrapAfterALoss(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		locker := t.newLocker(minuteTTL)
		for i, fault := range []func(*server){t.flush, t.restart} {
			fault(t.Node(i))
			for range 2 { // In the second iteration, the quarantine has begun.
				for _, locker := range []*redlock.Locker{locker, t.newLocker(minuteTTL)} {
					err := locker.Bootstrap(t.ctx())
					t.assertTrue(errors.Is(err, redlock.ErrConfig) || errors.Is(err, redlock.ErrNoQuorum),
						"Bootstrap: %v", err)
				}
				t.requireNodeDoesNotVote(locker, i)
			}
			require.Eventually(t, hangTimeout, "the quarantine has begun", func() bool {
				return t.mustGet(t.Node(i), keyspace.Epoch) != ""
			})
			t.requireErrorMatches(t.newLocker(minuteTTL).Bootstrap(t.ctx()),
				redlock.ErrConfig, t.Node(i).Addr(), "has been used before")
		}
	})
}

// Without Bootstrap, a fleet starts voting after one MaxTTL. By default the quarantine lasts at least 10 s, so that
// locks up to that TTL are safe whatever data the nodes lose and whichever client reaches them first.
func TestFleetVotesByItself(t *testing.T) {
	t.Parallel()
	for quarantine, opts := range map[time.Duration][]redlock.Option{
		1500 * time.Millisecond: {redlock.WithMinQuarantine(time.Second)}, 10 * time.Second: nil,
	} {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			var recorder eventRecorder
			began := time.Now()
			opts = append(opts, redlock.WithTTL(time.Second), redlock.WithMaxTTL(1500*time.Millisecond),
				recorder.observer())
			locker := t.mustOpen(redlock.New(t.Clients(), opts...))
			t.mustAcquire(locker, "lock:a")
			took := time.Since(began)
			t.assertTrue(took >= quarantine && took <= quarantine+2*time.Second,
				"the nodes voted after %v, want %v", took, quarantine)
			t.waitForAllNodesToGrant(locker, "lock:b")
			t.assertTrue(len(recorder.nodeNames(redlock.NodeSettled)) == t.Len(),
				"caught up: %v", recorder.nodeNames(redlock.NodeSettled))
		})
	}
}

// All clients of a fleet must agree on the number of nodes.
func TestClientsMustAgreeOnTheNodeCount(t *testing.T) {
	const message = "list 5 nodes, but this client lists 3"
	runOnFiveNodes(t, func(t *fixture) {
		early := t.lockerFromClients(t.Clients()[:3], time.Second)
		locker := t.newLocker(minuteTTL)
		t.requireErrorMatches(errOf(early.Lock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, redlock.ErrConfig, message)
		_, err := redlock.New(t.Clients()[:3], redlock.WithTTL(minuteTTL))
		t.requireErrorMatches(err, redlock.ErrConfig, message, t.Node(0).Addr(), t.Node(1).Addr(), t.Node(2).Addr())
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		t.mustUnlock(t.mustTryAcquire(t.newLocker(time.Second, redlock.WithMaxTTL(minuteTTL)), "lock:a"))
		// One node with an epoch is enough to detect the mismatch.
		t.runCommandOnAll(t.Nodes()[1:], "DEL", keyspace.Epoch)
		t.requireErrorMatches(errOf(redlock.New(t.Clients()[:3], withLongNodeTimeout)), redlock.ErrConfig)
	})
}

// The restart guard and fencing tokens add no round trips: acquiring and releasing take one call each per node.
func TestNoExtraRoundTrips(t *testing.T) {
	const cycles = 50
	maxCalls := map[string]int{ // The client sends only EVALSHA. The scripts call the other commands.
		"evalsha": 2*cycles + 20, "info": cycles + 20, "get": 2*cycles + 40, "time": cycles + 10,
		"set": cycles, "zadd": cycles, "del": cycles, "exists": 2 * cycles,
	}
	// The Locker's periodic check of a node adds these calls.
	perSecond := map[string]int{"evalsha": 1, "info": 3, "get": 2, "pttl": 2, "exists": 1, "zscore": 1}
	runOnServers(t, 3, func(t *fixture) {
		locker := t.newLocker(minuteTTL)
		t.mustUnlock(t.mustAcquireOnAllNodes(locker, "lock:first"))
		t.waitForNoLockKeys()
		t.runCommandOnAll(t.Nodes(), "CONFIG", "RESETSTAT")
		stats := func(n *server) string { return n.Client().Info(t.ctx(), "commandstats").Val() }
		// Wait until the script of the periodic check is cached, because a batch with an unknown script is sent twice.
		for _, n := range t.Nodes() {
			require.Eventually(t, hangTimeout, "the periodic check has run", func() bool {
				return strings.Contains(stats(n), "cmdstat_pttl:")
			})
		}
		// The fast path rounds its upper limit for tokens down to seconds, so it rejects tokens that are just above
		// the floor that Bootstrap has set.
		time.Sleep(time.Second)
		began := time.Now()
		t.runCommandOnAll(t.Nodes(), "CONFIG", "RESETSTAT")
		for i := range cycles {
			lock := t.mustTryAcquire(locker, fmt.Sprint("lock:", i))
			require.Eventually(t, hangTimeout, "every node has the lock", func() bool {
				return len(t.nodesWithKey(lock.Name())) == t.Len()
			})
			// A grant that arrives after the release could cause a second release.
			time.Sleep(2 * time.Millisecond)
			t.mustUnlock(lock)
		}
		t.waitForNoLockKeys()
		scripts := 0
		for _, n := range t.Nodes() {
			for _, m := range regexp.MustCompile(`cmdstat_(\w+):calls=(\d+)`).FindAllStringSubmatch(stats(n), -1) {
				calls, _ := strconv.Atoi(m[2])
				calls -= perSecond[m[1]] * (1 + int(time.Since(began).Seconds()))
				// The test itself sends KEYS.
				t.assertTrue(calls <= maxCalls[m[1]] || m[1] == "keys",
					"%s, and at most %d are needed", m[0], maxCalls[m[1]])
				if m[1] == "evalsha" {
					scripts += calls
				}
			}
		}
		callsPerCycle := float64(scripts) / cycles / 3
		t.Logf("%.2f calls per lock/unlock cycle and node", callsPerCycle)
		t.assertTrue(callsPerCycle >= 1.9 && callsPerCycle <= 2.1, "want 2 calls per cycle and node")
	})
}

// Processes that exit right after creating a Locker, even without Close, still bring a restarted node back. The first
// starts its quarantine, and a later one performs its catch-up. This works even if the node is slow and another node is
// unreachable.
func TestShortLivedProgramsBringANodeBack(t *testing.T) {
	const ttl = 10 * time.Second
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		require.NoError(t, t.newLocker(ttl).Close())
		runShortProcess := func() {
			locker := t.lockerFromClients(t.Clients(), ttl, withShortNodeTimeout)
			// Drop all further requests, as if the process had exited.
			forEach(t.Nodes(), (*server).CutIn)
			require.NoError(t, locker.Close())
			forEach(t.Nodes()[:4], (*server).Mend)
		}
		t.Node(4).Cut()
		t.restartEmpty(t.Node(0))
		t.Node(0).Delay(50 * time.Millisecond)

		runShortProcess()
		t.assertTrue(t.epoch(0).Quarantine == ttl, "the quarantine has not begun: %+v", t.epoch(0))
		time.Sleep(ttl)
		runShortProcess()
		t.assertTrue(t.epoch(0).CaughtUp, "the node has not caught up")
	})
}
