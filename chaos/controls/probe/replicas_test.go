package probe

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlocktest"
)

// onProcesses are the schedules that need real servers and real time, for a wrong clock or for replication.
var onProcesses = schedules{
	// Node 3 restarts, and its wall clock is set forward by an hour before any client can notice the restart.
	"guard by uptime": func(w *world) {
		w.Fencing, w.Patience = false, w.TTL/4 // Real nodes may reply slowly on a busy machine.
		a, b := w.two()
		a.onThree(workload.How{Lease: w.TTL})
		w.fleet.Node(2).Cut()
		w.restart(3)
		w.Check(w.fleet.Node(2).SetClock(time.Hour))
		until(func() bool { return strings.Contains(w.db(3).Info(w.Ctx, "server").Val(), "uptime_in_seconds:36") })
		w.fleet.Node(2).Mend()
		b.Try(plain)
	},
	// Node 3 is behind Sentinel and has three replicas. One is promoted, the second follows it, and the third lets the
	// old master go on accepting writes. After all quarantines b locks on the new master, while a still uses the old one.
	"replica out of sight": func(w *world) {
		group := redlocktest.New(w.t, 3, redlocktest.Processes(), redlocktest.Args("--repl-diskless-sync-delay", "0"))
		old, heir := w.db(3), group.Node(0).Client()
		host, port, _ := strings.Cut(w.fleet.Node(2).Addr(), ":")
		w.Check(old.ConfigSet(w.Ctx, "min-replicas-to-write", "1").Err())
		for _, replica := range group.Nodes() {
			w.Check(replica.Client().Do(w.Ctx, "REPLICAOF", host, port).Err())
		}
		until(func() bool { return strings.Contains(old.Info(w.Ctx, "replication").Val(), "min_slaves_good_slaves:3") })
		w.Lag, w.Patience = 12*time.Second, w.TTL/4
		a, b := w.two()
		// The master expects a replica only after a script has seen its first acknowledgement.
		until(func() bool {
			a.onThree(plain).Unlock()
			return strings.Contains(old.Get(w.Ctx, keyspace.Identity).Val(), "|3|")
		})
		until(func() bool { return heir.Exists(w.Ctx, name).Val() == 0 }) // The release has been replicated.
		w.Check(heir.Do(w.Ctx, "REPLICAOF", "NO", "ONE").Err())
		heirHost, heirPort, _ := strings.Cut(group.Node(0).Addr(), ":")
		w.Check(group.Node(1).Client().Do(w.Ctx, "REPLICAOF", heirHost, heirPort).Err())
		until(func() bool { return strings.Contains(old.Info(w.Ctx, "replication").Val(), "connected_slaves:1") })
		_, id, _ := strings.Cut(heir.Info(w.Ctx, "replication").Val(), "master_replid:")
		epoch := fmt.Sprintf("%.40s|%d|%d|0|0|%d", id, w.TTL.Milliseconds(), nodes, time.Now().UnixMicro())
		w.Check(heir.Set(w.Ctx, keyspace.Epoch, epoch, 0).Err())
		b.configure(func(l *link) { l.Node = w.node(group.Clients()[0]) }, 3)
		b.cut(1, 2)
		b.Gets(plain)
		a.cut(4, 5)
		a.Try(plain)
	},
}

func until(done func() bool) {
	for !done() {
		time.Sleep(5 * time.Millisecond)
	}
}

// twoMasters promotes the replica of node 3, and has client a switch to it. Client b still uses the old
// master, which accepts writes for two more TTLs.
func twoMasters(w *world) {
	a, b := w.two()
	a.cut(4, 5)
	a.Gets(plain)
	replica := redlocktest.New(w.t, 1, redlocktest.Piped())
	from, into := w.db(3), replica.Node(0).Client()
	for _, key := range from.Keys(w.Ctx, "*").Val() {
		if key == keyspace.Counters {
			w.Check(into.ZAdd(w.Ctx, key, from.ZRangeWithScores(w.Ctx, key, 0, -1).Val()...).Err())
		} else {
			w.Check(into.Set(w.Ctx, key, from.Get(w.Ctx, key).Val(), max(0, from.PTTL(w.Ctx, key).Val())).Err())
		}
	}
	w.Lag = 2 * ttl
	a.configure(func(l *link) { l.Node = w.node(replica.Clients()[0]) }, 3)
	b.Within(2 * ttl).Gets(plain)
}
