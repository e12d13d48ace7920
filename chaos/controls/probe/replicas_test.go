package probe

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlocktest"
)

// realServerSchedules need real servers and real time, for a wrong clock or for replication.
var realServerSchedules = schedules{
	// Node 3 restarts, and its wall clock is set forward by an hour before any client can notice the restart.
	"guard by uptime": func(f *fixture) {
		f.Fencing, f.LockTimeout = false, f.TTL/4 // Real nodes may reply slowly on a busy machine.
		a, b := f.newTwoClients()
		a.mustLockOnFirstThreeNodes(workload.How{Lease: f.TTL})
		f.fleet.Node(2).Cut()
		f.restartEmpty(3)
		f.RequireNoError(f.fleet.Node(2).SetClock(time.Hour))
		waitForCondition(func() bool { return strings.Contains(f.db(3).Info(f.Ctx, "server").Val(), "uptime_in_seconds:36") })
		f.fleet.Node(2).Mend()
		b.AttemptLock(plain)
	},
	// Node 3 is behind Sentinel and has three replicas. One is promoted, the second follows it, and the third lets the
	// old master keep accepting writes. After all quarantines, b locks on the new master, while a uses the old one.
	"replica out of sight": func(f *fixture) {
		group := redlocktest.New(f.t, 3, redlocktest.Processes(), redlocktest.Args("--repl-diskless-sync-delay", "0"))
		old, promoted := f.db(3), group.Node(0).Client()
		host, port, _ := strings.Cut(f.fleet.Node(2).Addr(), ":")
		f.RequireNoError(old.ConfigSet(f.Ctx, "min-replicas-to-write", "1").Err())
		for _, replica := range group.Nodes() {
			f.RequireNoError(replica.Client().Do(f.Ctx, "REPLICAOF", host, port).Err())
		}
		waitForCondition(func() bool { return strings.Contains(old.Info(f.Ctx, "replication").Val(), "min_slaves_good_slaves:3") })
		f.Lag, f.LockTimeout = 12*time.Second, f.TTL/4
		a, b := f.newTwoClients()
		// The master expects a replica only after a script has seen its first acknowledgement.
		waitForCondition(func() bool {
			a.mustLockOnFirstThreeNodes(plain).Unlock()
			return strings.Contains(old.Get(f.Ctx, keyspace.Identity).Val(), "|3|")
		})
		waitForCondition(func() bool { return promoted.Exists(f.Ctx, lockName).Val() == 0 }) // The release has been replicated.
		f.RequireNoError(promoted.Do(f.Ctx, "REPLICAOF", "NO", "ONE").Err())
		promotedHost, promotedPort, _ := strings.Cut(group.Node(0).Addr(), ":")
		f.RequireNoError(group.Node(1).Client().Do(f.Ctx, "REPLICAOF", promotedHost, promotedPort).Err())
		waitForCondition(func() bool { return strings.Contains(old.Info(f.Ctx, "replication").Val(), "connected_slaves:1") })
		_, id, _ := strings.Cut(promoted.Info(f.Ctx, "replication").Val(), "master_replid:")
		epoch := fmt.Sprintf("%.40s|%d|%d|0|0|%d", id, f.TTL.Milliseconds(), nodeCount, time.Now().UnixMicro())
		f.RequireNoError(promoted.Set(f.Ctx, keyspace.Epoch, epoch, 0).Err())
		b.configure(func(l *link) { l.Node = f.newNode(group.Clients()[0]) }, 3)
		b.partition(1, 2)
		b.MustLock(plain)
		a.partition(4, 5)
		a.AttemptLock(plain)
	},
}

// waitForCondition polls without a timeout. Schedules run outside the test's goroutine, so they cannot use
// require.Eventually.
func waitForCondition(done func() bool) {
	for !done() {
		time.Sleep(5 * time.Millisecond)
	}
}

// twoMasters promotes the replica of node 3, and has client a switch to it. Client b still uses the old
// master, which accepts writes for two more TTLs.
func twoMasters(f *fixture) {
	a, b := f.newTwoClients()
	a.partition(4, 5)
	a.MustLock(plain)
	replica := redlocktest.New(f.t, 1, redlocktest.Piped())
	from, into := f.db(3), replica.Node(0).Client()
	for _, key := range from.Keys(f.Ctx, "*").Val() {
		if key == keyspace.Counters {
			f.RequireNoError(into.ZAdd(f.Ctx, key, from.ZRangeWithScores(f.Ctx, key, 0, -1).Val()...).Err())
		} else {
			f.RequireNoError(into.Set(f.Ctx, key, from.Get(f.Ctx, key).Val(), max(0, from.PTTL(f.Ctx, key).Val())).Err())
		}
	}
	f.Lag = 2 * ttl
	a.configure(func(l *link) { l.Node = f.newNode(replica.Clients()[0]) }, 3)
	b.WithTimeout(2 * ttl).MustLock(plain)
}
