package transport

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// These tests cover a failover behind a plain address, without Sentinel. When a master loses a replica, the node dials
// its address repeatedly in search of a successor, which is a replica that was promoted.

// frequentCheckSettings are the settings of a node whose periodic check runs ten times a second.
const frequentCheckSettings = "guard watching maxttl=800ms"

// startMasterWithReplicas starts real servers and waits until replication is established.
func startMasterWithReplicas(t *testing.T, replicaCount int) (master *nodeFixture, replicas []*nodeFixture) {
	master = newRealFixture(t, testnode.Args("--repl-diskless-sync-delay", "0"))
	for range replicaCount {
		replicas = append(replicas, master.newNodeOnNewServer(""))
		replicas[len(replicas)-1].replicateFrom(master)
	}
	master.waitForReplicas(replicaCount)
	for _, replica := range replicas {
		replica.run("until replication master_link_status -> up")
	}
	return master, replicas
}

func (f *nodeFixture) waitForReplicas(count int) {
	require.Eventually(f.t, hangTimeout, "the master has the expected number of replicas", func() bool {
		return servercheck.ParseReplication(fmt.Sprint(f.mustCommand("INFO", "replication"))).Followers == count
	})
}

func (f *nodeFixture) isConnectedTo(server *nodeFixture) bool {
	var runID string
	f.withLock(func() { runID = f.Node.server.RunIDLocked() })
	return runID == server.infoField("server", "run_id")
}

// waitForDials waits for count more dials. By then the node has acted on all but the last of them.
func (f *nodeFixture) waitForDials(count int) {
	f.network.dials.drain()
	for range count {
		require.Equal(f.t, "timed out waiting for a dial", f.network.dials.waitForNext().IsZero(), false)
	}
}

// A replica is promoted, while the old master keeps its other replica and its connections. Once the address routes to
// the new master, both an idle node and a busy node move there.
func TestNodeMovesToTheSuccessor(t *testing.T) {
	t.Parallel()
	master, replicas := startMasterWithReplicas(t, 2)
	successor := replicas[0]
	idle, busy := master.newNode(frequentCheckSettings), master.newNode(frequentCheckSettings)
	idle.run("check -> none")
	// Each reply handler queues the next request, so the worker never becomes idle.
	var keepBusy func(protocol.Reply)
	keepBusy = func(protocol.Reply) {
		if t.Context().Err() == nil {
			busy.Send(protocol.Inspect{Key: "k"}.Request(), keepBusy)
		}
	}
	busy.network.writeDelay.Store(int64(5 * time.Millisecond))
	keepBusy(protocol.Reply{})
	busy.run("check -> none") // This leaves a second connection to the old master in the pool.

	successor.run("REPLICAOF NO ONE")
	for _, n := range []*nodeFixture{idle, busy} {
		n.waitForDials(2)
		require.Equal(t, "the node stays until the address moves", n.isConnectedTo(master), true)
		n.routeTo(successor)
		require.Eventually(t, hangTimeout, "the node moves", func() bool { return n.isConnectedTo(successor) })
	}
	busy.run("sleep 50ms")
	require.Equal(t, "the node does not return to the old master", busy.isConnectedTo(successor), true)
}

// After a failover, the address routes to both masters for a while. The node must neither report a load balancer nor
// return to the old master.
func TestNodeDoesNotMoveBackToOldMaster(t *testing.T) {
	t.Parallel()
	master, replicas := startMasterWithReplicas(t, 1)
	successor := replicas[0]
	successor.run("REPLICAOF NO ONE")
	master.waitForReplicas(0)
	n := master.newNode(frequentCheckSettings) // This node has never seen the replica.
	require.Eventually(t, hangTimeout, "the node connects", func() bool { return n.isConnectedTo(master) })

	// The search and the new connection reach the successor. The second connection of the handshake does not.
	n.routeTo(append([]*nodeFixture{successor, successor}, slices.Repeat([]*nodeFixture{master}, 1000)...)...)
	require.Eventually(t, hangTimeout, "the node moves", func() bool { return n.isConnectedTo(successor) })
	n.waitForDials(6) // A move back would take three connections.
	require.Equal(t, "the node stays", n.isConnectedTo(successor), true)
	for _, err := range n.statusChanges.drain() {
		require.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "multiple masters"), false)
	}
}

// A master that has lost a replica keeps its vote, and the node does not move to a server that is still a replica. The
// search for a successor ends when the lost replica returns.
func TestMasterWithoutSuccessorIsKept(t *testing.T) {
	t.Parallel()
	master, replicas := startMasterWithReplicas(t, 2)
	master.newNode("guard").run("vouch -> granted")
	n := master.newNode(frequentCheckSettings)
	n.run("check -> none")
	n.run("inspect k -> refused") // The periodic check may still be connecting, and must not reach the replica.
	n.routeTo(replicas[1])
	replicas[0].demote()
	n.waitForDials(3)
	n.run("acquire k mine ttl=500ms -> granted")

	replicas[0].replicateFrom(master)
	require.Eventually(t, hangTimeout, "the search ends", func() (ended bool) {
		n.withLock(func() { ended = n.Node.server.SearchEndLocked().IsZero() })
		return ended
	})
}

// The search for a successor ends even if the replica never returns. Losing another replica restarts it. A search dials
// the address every 500 ms for two minutes (240 dials), in case the replica was promoted.
func TestSearchForASuccessorEnds(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		n := f.newNode("guard")
		n.run("check -> none")
		dialsWithin := func(span time.Duration, replicas int) int {
			info := "repl_backlog_active:1\r\n"
			for i := range replicas {
				info += fmt.Sprintf("slave%d:ip=10.0.0.%[1]d,port=1,state=online,offset=1,lag=0\r\n", i)
			}
			n.network.dials.drain()
			for began := time.Now(); time.Since(began) < span; time.Sleep(100 * time.Millisecond) {
				n.withLock(func() {
					n.Node.server.LearnInfoLocked(protocol.OpReadReplication, wire.Result{Value: info})
				})
			}
			return len(n.network.dials.drain())
		}
		require.Equal(t, "dials while all replicas are connected", dialsWithin(time.Minute, 3), 0)
		require.Equal(t, "dials after losing a replica", dialsWithin(5*time.Minute, 2), 240)
		require.Equal(t, "dials after losing a second replica", dialsWithin(time.Second, 1), 2)
	})
}

// A backup by redis-cli --rdb leaves a backlog behind, but no replica that could have been promoted.
func TestBackupStartsNoSearch(t *testing.T) {
	t.Parallel()
	master, _ := startMasterWithReplicas(t, 0)
	n := master.newNode(frequentCheckSettings)
	n.run("check -> none")
	n.run("vouch -> granted")
	backup, err := net.Dial("tcp", "127.0.0.1:"+master.infoField("server", "tcp_port"))
	require.NoError(t, err)
	defer backup.Close()
	fmt.Fprint(backup, "SYNC\r\n")
	require.Eventually(t, hangTimeout, "the node sees the backlog", func() (sees bool) {
		master.mustCommand("SET", "k", "v") // The backlog takes memory only once something is written.
		n.withLock(func() { sees = n.Node.server.MayFailOverLocked() })
		return sees
	})
	n.network.writes.drain()
	n.withLock(n.Node.server.CheckLocked)
	n.run("inspect other -> refused") // Replies arrive in order, so the check has finished after this request.
	var sent string
	for _, write := range n.network.writes.drain() {
		sent += write.data
	}
	require.Equal(t, "INFO replication is read", strings.Contains(sent, "\r\nreplication\r\n"), true)
	n.withLock(func() { require.Equal(t, "the node searches", !n.Node.server.SearchEndLocked().IsZero(), false) })
}

// The periodic check does not read INFO replication on a server without replicas. It still notices the first replica
// without reconnecting, and warns once.
func TestFirstReplicaIsNoticed(t *testing.T) {
	t.Parallel()
	master, _ := startMasterWithReplicas(t, 0)
	n := master.newNode(frequentCheckSettings)
	warnings := &n.replicaWarnings
	n.run("check -> none")
	waitForInfoReads := func(section string) (sent string) {
		n.network.writes.drain()
		require.Eventually(t, hangTimeout, "the node reads INFO "+section, func() bool {
			for _, write := range n.network.writes.drain() {
				sent += write.data
			}
			return strings.Count(sent, "info\r\n$"+fmt.Sprint(len(section))+"\r\n"+section) >= 4
		})
		return sent
	}
	waitForInfoReads("memory") // A handshake reads INFO replication too.
	require.Equal(t, "INFO replication is read", strings.Contains(waitForInfoReads("memory"), "\r\nreplication\r\n"), false)
	require.Equal(t, "warnings without a replica", len(warnings.drain()), 0)

	master.newNodeOnNewServer("").replicateFrom(master)
	require.Equal(t, "warning", strings.HasPrefix(fmt.Sprint(warnings.waitForNext()), "the master has replicas"), true)
	waitForInfoReads("replication")
	require.Equal(t, "further warnings", len(warnings.drain()), 0)
}
