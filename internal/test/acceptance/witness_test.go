package acceptance_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The witness guard is the restart guard for servers that forbid INFO in scripts. It detects a restart or failover
// through the witness, a key whose internal encoding changes when the data is reloaded or replicated.

// serviceTTL is the TTL and the quarantine of the tests behind a proxy. It is the shortest TTL for which testOptions
// allows the full node timeout of 2 s, which the proxy needs on a loaded machine.
const serviceTTL = 5 * time.Second

// serviceFixture simulates the endpoint of a managed service that forbids INFO in scripts, with two servers behind it.
type serviceFixture struct {
	*fixture
	proxy         *serviceproxy.Proxy
	master, spare *server
}

func runOnManagedService(t *testing.T, f func(*serviceFixture), opts ...redlocktest.Option) {
	opts = append(opts, redlocktest.Args(serviceproxy.ServerArgs()...), redlocktest.Args("--repl-diskless-sync-delay", "0"))
	runOnServers(t, 2, func(t *fixture) {
		f(&serviceFixture{fixture: t, proxy: serviceproxy.Start(t, t.Node(0).Addr()), master: t.Node(0), spare: t.Node(1)})
	}, opts...)
}

func (t *serviceFixture) urls() []string { return []string{"redis://" + t.proxy.Addr()} }

func (t *serviceFixture) witnessLocker(opts ...redlock.Option) *redlock.Locker {
	return t.lockerFromURLs(t.urls(), serviceTTL, append(opts, redlock.WithWitnessGuard())...)
}

func (t *serviceFixture) info(n *server, section string) string {
	return fmt.Sprint(n.Client().Do(t.ctx(), serviceproxy.InfoCommand, section).Val())
}

// replicate makes one server a replica of the other, and waits until it has the data.
func (t *serviceFixture) replicate(replica, master *server) {
	host, port, _ := net.SplitHostPort(master.Addr())
	t.runCommand(replica, "REPLICAOF", host, port)
	require.Eventually(t, hangTimeout, "the replica has the data", func() bool {
		return strings.Contains(t.info(replica, "replication"), "master_link_status:up")
	})
}

// waitForReplication waits until a replica has received all previous writes of its master.
func (t *serviceFixture) waitForReplication(replica, master *server) {
	t.runCommand(master, "SET", "replicated", "yes")
	t.waitForValue([]*server{replica}, "replicated", "yes")
}

// restartWithData restarts a server, and makes sure that it has loaded the key "saved" from its disk.
func (t *serviceFixture) restartWithData(n *server) {
	t.restart(n)
	require.Eventually(t, hangTimeout, "the data is back", func() bool {
		return n.Client().Get(t.ctx(), "saved").Val() == "yes"
	})
}

func (t *serviceFixture) promote(n *server) { t.runCommand(n, "REPLICAOF", "NO", "ONE") }

// Each case makes a copy of the data that has a valid epoch, and returns the step that puts the copy into service. A
// lock is granted in between, which the copy lacks. Nobody else may get that lock while it is valid.
//
// The witness guard detects a restart or failover from the encoding of a key, instead of from INFO.
func TestWitnessNoticesLostData(t *testing.T) {
	t.Parallel()
	for name, makeCopy := range map[string]func(*serviceFixture) (useCopy func()){
		"restart from a snapshot": func(t *serviceFixture) func() {
			t.runCommand(t.master, "SET", "saved", "yes")
			// A rewritten append-only file is a snapshot, and it stays one if nothing is appended.
			t.runCommand(t.master, "BGREWRITEAOF")
			require.Eventually(t, hangTimeout, "the snapshot is written", func() bool {
				return strings.Contains(t.info(t.master, "persistence"), "aof_rewrite_in_progress:0")
			})
			t.runCommand(t.master, "CONFIG", "SET", "appendonly", "no")
			return func() { t.restartWithData(t.master) }
		},
		"the same process loads a snapshot": func(t *serviceFixture) func() {
			t.runCommand(t.master, "SAVE")
			return func() { t.runCommand(t.master, "DEBUG", "RELOAD", "NOSAVE") }
		},
		"failover after a full synchronisation": func(t *serviceFixture) func() {
			t.replicate(t.spare, t.master)
			t.promote(t.spare)
			return func() { t.proxy.RouteTo(t.spare.Addr()) }
		},
		"failover to a replica that saw the witness being written": func(t *serviceFixture) func() {
			t.replicate(t.spare, t.master)
			t.runCommand(t.master, "FLUSHALL")
			t.mustUnlock(t.mustAcquire(t.witnessLocker(), "lock:a"))
			t.waitForReplication(t.spare, t.master)
			t.promote(t.spare)
			return func() { t.proxy.RouteTo(t.spare.Addr()) }
		},
		"the same process is demoted, resynchronised and promoted": func(t *serviceFixture) func() {
			t.replicate(t.spare, t.master)
			t.promote(t.spare)
			return func() {
				t.replicate(t.master, t.spare)
				t.promote(t.master)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			runOnManagedService(t, func(t *serviceFixture) {
				holder := t.mustBootstrap(t.witnessLocker())
				useCopy := makeCopy(t)
				contender := t.witnessLocker()
				first := t.mustAcquire(holder, "lock:a", redlock.Lease(serviceTTL))
				useCopy()

				second := t.mustAcquire(contender, "lock:a")
				t.assertTrue(first.Err() != nil, "two holders")
				t.assertTrue(second.Token() > first.Token(), "token %d follows %d", second.Token(), first.Token())
			}, redlocktest.Persist(redlocktest.Everysec), redlocktest.Args("--enable-debug-command", "yes"))
		})
	}
}

// Replaying the append-only file also counts as a restart, and starts a quarantine. The witness guard detects a restart
// or failover from the encoding of a key, instead of from INFO.
func TestWitnessNoticesARestartFromTheLog(t *testing.T) {
	runOnManagedService(t, func(t *serviceFixture) {
		locker := t.mustBootstrap(t.witnessLocker())
		epoch := t.mustGet(t.master, keyspace.Epoch)
		t.runCommand(t.master, "SET", "saved", "yes")
		t.restartWithData(t.master)
		require.Eventually(t, hangTimeout, "the quarantine has begun", func() bool {
			_ = locker.Ready(t.ctx())
			current := t.master.Client().Get(t.ctx(), keyspace.Epoch).Val()
			return current != "" && current != epoch
		})
	}, redlocktest.Persist(redlocktest.Always))
}

// Saving a snapshot and adding a replica lose no data, so they cause no quarantine. Handoffs work as on any other
// server. The witness guard detects a restart or failover from the encoding of a key, instead of from INFO.
func TestWitnessKeepsTheVoteWhileNothingIsLost(t *testing.T) {
	runOnManagedService(t, func(t *serviceFixture) {
		// An ACL cannot name a renamed command, but the category @dangerous includes INFO.
		_, commands, _ := strings.Cut(leastPrivilege, "+info ")
		t.runCommand(t.master, splitCommand("ACL SETUSER shop on >secret ~shop:* &shop:* +@dangerous +object|encoding +append "+commands)...)
		urls := []string{"redis://shop:secret@" + t.proxy.Addr()}
		t.defaultOptions = []redlock.Option{withShopNamespace, redlock.WithWitnessGuard()}
		locker := t.mustBootstrap(t.lockerFromURLs(urls, aclTTL))
		epoch := t.mustGet(t.master, "shop:"+keyspace.Epoch)

		t.runCommand(t.master, "SAVE")
		t.replicate(t.spare, t.master)
		t.useReadersPermitsAndMultiLocks(locker)
		t.assertTrue(t.observesHandoff(urls, handoffAttempts), "no lock was handed off")
		t.assertTrue(t.mustGet(t.master, "shop:"+keyspace.Epoch) == epoch, "the epoch has changed")
		t.assertTrue(len(t.master.Client().Keys(t.ctx(), "redlock:*").Val()) == 0,
			"keys outside the namespace: %v", t.Keys("*"))
	})
}

// The witness guard detects a restart or failover from the encoding of a key, instead of from INFO. On Valkey 9.1 the
// encoding of a string depends on the length of its key. The guard must notice a reload even if that key's name is
// long.
func TestWitnessInALongNamespace(t *testing.T) {
	runOnManagedService(t, func(t *serviceFixture) {
		locker := t.mustBootstrap(t.witnessLocker(redlock.WithNamespace(strings.Repeat("n", 150) + ":")))
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		t.runCommand(t.master, "DEBUG", "RELOAD")
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, "quarantine")
	}, redlocktest.Args("--enable-debug-command", "yes"))
}

// The simulated managed service forbids INFO in scripts, which the default restart guard needs. Open must fail and
// suggest the witness guard, which works without INFO, instead of silently switching to it.
func TestWitnessIsAnExplicitChoice(t *testing.T) {
	runOnManagedService(t, func(t *serviceFixture) {
		t.requireErrorMatches(errOf(redlock.Open(t.urls(), withLongNodeTimeout)),
			redlock.ErrConfig, "does not allow INFO in scripts", "?guard=witness", "WithWitnessGuard")
		t.assertTrue(len(t.Keys("*")) == 0, "a refused client has written %v", t.Keys("*"))
	})
}

// The witness guard detects a restart or failover from the encoding of a key, instead of from INFO. Here APPEND is
// replaced by a command that does not change the encoding, as might happen on a Redis-compatible server. Open must
// therefore fail.
func TestWitnessIsRefusedWhereItWouldNoticeNothing(t *testing.T) {
	runOnManagedService(t, func(t *serviceFixture) {
		t.requireErrorMatches(errOf(redlock.Open(t.urls(), redlock.WithWitnessGuard(), withLongNodeTimeout)),
			redlock.ErrConfig, "the witness guard cannot work")
		t.assertTrue(len(t.Keys("*")) == 0, "a refused client has written %v", t.Keys("*"))
	}, redlocktest.Args("--rename-command", "APPEND", "unused", "--rename-command", "SETNX", "APPEND"))
}

// Scripts cannot count evictions without INFO, so the client does, and the node stops voting.
func TestWitnessAndEvictions(t *testing.T) {
	runOnManagedService(t, func(t *serviceFixture) {
		locker := t.mustBootstrap(t.witnessLocker())
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		for i := 0; strings.Contains(t.info(t.master, "stats"), "\nevicted_keys:0"); i++ {
			t.runCommand(t.master, "SET", fmt.Sprint("cache:", i), strings.Repeat("x", 100_000), "EX", 3600)
		}
		var err error
		require.Eventually(t, hangTimeout, "the node stops voting", func() bool {
			err = locker.Ready(t.ctx())
			// On a loaded machine, a timeout may come first.
			return errors.Is(err, redlock.ErrConfig)
		})
		t.requireErrorMatches(err, redlock.ErrNoQuorum, redlock.ErrConfig, "node has evicted keys", "noeviction")

		t.runCommand(t.master, "CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "noeviction")
		require.Eventually(t, hangTimeout, "the node votes again", func() bool { return locker.Ready(t.ctx()) == nil })
	}, redlocktest.Args("--maxmemory", "8mb", "--maxmemory-policy", "volatile-ttl"))
}

// Where scripts may call INFO, the option changes nothing. So clients with and without it agree on the epoch.
func TestWitnessIsNotUsedOnOrdinaryServers(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		held := t.mustTryAcquire(t.newLocker(minuteTTL), "lock:a")
		locker := t.newLocker(minuteTTL, redlock.WithWitnessGuard())
		t.mustUnlock(t.mustTryAcquire(locker, "lock:b"), held)
		t.assertTrue(len(t.nodesWithKey(keyspace.Witness)) == 0, "there is a witness")
	})
}
