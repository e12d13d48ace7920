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

// A failover behind a plain address.

// checksOften are the settings of a node whose periodic check runs ten times a second.
const checksOften = "guard watching maxttl=800ms"

// replicated returns a master that these many replicas follow.
func replicated(t *testing.T, replicaCount int) (master *subject, replicas []*subject) {
	master = process(t, testnode.Args("--repl-diskless-sync-delay", "0"))
	for range replicaCount {
		replicas = append(replicas, master.beside(""))
		replicas[len(replicas)-1].follow(master)
	}
	master.awaitFollowers(replicaCount)
	for _, replica := range replicas {
		replica.do("until replication master_link_status -> up")
	}
	return master, replicas
}

func (s *subject) awaitFollowers(count int) {
	require.Equal(s.t, "the replicas follow", eventually(func() bool {
		return servercheck.ParseReplication(fmt.Sprint(s.command("INFO", "replication"))).Followers == count
	}), true)
}

func (s *subject) isAt(server *subject) bool {
	var runID string
	s.locked(func() { runID = s.Node.server.RunIDLocked() })
	return runID == server.info("server", "run_id")
}

// awaitLooks waits until the node has made these many connections more, and has acted on all but the last.
func (s *subject) awaitLooks(count int) {
	s.wire.dials.drain()
	for range count {
		require.Equal(s.t, "the node looks", s.wire.dials.next().IsZero(), false)
	}
}

// The old master keeps one replica, and its connections. The address follows the failover after a while.
func TestNodeMovesToTheSuccessor(t *testing.T) {
	t.Parallel()
	master, replicas := replicated(t, 2)
	successor := replicas[0]
	idle, busy := master.another(checksOften), master.another(checksOften)
	idle.do("check -> none")
	// Each request is queued before the worker turns away from the reply to the last.
	var keepBusy func(protocol.Reply)
	keepBusy = func(protocol.Reply) {
		if t.Context().Err() == nil {
			busy.Send(protocol.Inspect{Key: "k"}.Request(), keepBusy)
		}
	}
	busy.wire.takes.Store(int64(5 * time.Millisecond))
	keepBusy(protocol.Reply{})
	busy.do("check -> none") // This leaves a second connection to the old master in the pool.

	successor.do("REPLICAOF NO ONE")
	for _, n := range []*subject{idle, busy} {
		n.awaitLooks(2)
		require.Equal(t, "it stays until the address moves", n.isAt(master), true)
		n.lead(successor)
		require.Equal(t, "it moves", eventually(func() bool { return n.isAt(successor) }), true)
	}
	busy.do("sleep 50ms")
	require.Equal(t, "it does not return to the old master", busy.isAt(successor), true)
}

// The address leads to both masters for a while. That is no load balancer, and no reason to go back.
func TestNodeMovesOnlyForward(t *testing.T) {
	t.Parallel()
	master, replicas := replicated(t, 1)
	successor := replicas[0]
	successor.do("REPLICAOF NO ONE")
	master.awaitFollowers(0)
	n := master.another(checksOften) // It has never seen the replica.
	require.Equal(t, "it connects", eventually(func() bool { return n.isAt(master) }), true)

	// The look and the new connection reach the successor. The second connection of the handshake does not.
	n.lead(append([]*subject{successor, successor}, slices.Repeat([]*subject{master}, 1000)...)...)
	require.Equal(t, "it moves", eventually(func() bool { return n.isAt(successor) }), true)
	n.awaitLooks(6) // A move back would take three connections.
	require.Equal(t, "it stays", n.isAt(successor), true)
	for _, err := range n.told.drain() {
		require.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "multiple masters"), false)
	}
}

// A master that has lost a replica keeps its vote, and is not left for a replica. The search ends with the loss.
func TestMasterWithoutSuccessorIsKept(t *testing.T) {
	t.Parallel()
	master, replicas := replicated(t, 2)
	master.another("guard").do("vouch -> granted")
	n := master.another(checksOften)
	n.do("check -> none")
	n.do("inspect k -> refused") // The periodic check may still be connecting, and must not reach the replica.
	n.lead(replicas[1])
	replicas[0].demote()
	n.awaitLooks(3)
	n.do("acquire k mine ttl=500ms -> granted")

	replicas[0].follow(master)
	require.Equal(t, "the search ends", eventually(func() (ended bool) {
		n.locked(func() { ended = n.Node.server.SearchEndLocked().IsZero() })
		return ended
	}), true)
}

// A search ends although the replica stays away, and the loss of a further one starts it again.
func TestSearchForASuccessorEnds(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		n := s.another("guard")
		n.do("check -> none")
		looksWithin := func(span time.Duration, followers int) int {
			info := "repl_backlog_active:1\r\n"
			for i := range followers {
				info += fmt.Sprintf("slave%d:ip=10.0.0.%[1]d,port=1,state=online,offset=1,lag=0\r\n", i)
			}
			n.wire.dials.drain()
			for began := time.Now(); time.Since(began) < span; time.Sleep(100 * time.Millisecond) {
				n.locked(func() {
					n.Node.server.LearnInfoLocked(protocol.OpReadReplication, wire.Result{Value: info})
				})
			}
			return len(n.wire.dials.drain())
		}
		require.Equal(t, "looks while all follow", looksWithin(time.Minute, 3), 0)
		require.Equal(t, "looks after a loss", looksWithin(5*time.Minute, 2), 240)
		require.Equal(t, "looks after another", looksWithin(time.Second, 1), 2)
	})
}

// A backup by redis-cli --rdb leaves a backlog behind, but no replica that could have been promoted.
func TestBackupStartsNoSearch(t *testing.T) {
	t.Parallel()
	master, _ := replicated(t, 0)
	n := master.another(checksOften)
	n.do("check -> none")
	n.do("vouch -> granted")
	backup, err := net.Dial("tcp", "127.0.0.1:"+master.info("server", "tcp_port"))
	require.Equal(t, "error", err, nil)
	defer backup.Close()
	fmt.Fprint(backup, "SYNC\r\n")
	require.Equal(t, "it sees the backlog", eventually(func() (sees bool) {
		master.command("SET", "k", "v") // The backlog takes memory only once something is written.
		n.locked(func() { sees = n.Node.server.MayFailOverLocked() })
		return sees
	}), true)
	n.wire.writes.drain()
	n.locked(n.Node.server.CheckLocked)
	n.do("inspect other -> refused") // Replies arrive in order, so the check has finished after this request.
	var sent string
	for _, write := range n.wire.writes.drain() {
		sent += write.data
	}
	require.Equal(t, "INFO replication is read", strings.Contains(sent, "\r\nreplication\r\n"), true)
	n.locked(func() { require.Equal(t, "it searches", !n.Node.server.SearchEndLocked().IsZero(), false) })
}

// A server without replicas gets no command for this. Its first replica is noticed without a new connection.
func TestFirstReplicaIsNoticed(t *testing.T) {
	t.Parallel()
	master, _ := replicated(t, 0)
	n := master.another(checksOften)
	warnings := &n.warnedOfReplicas
	n.do("check -> none")
	awaitReadings := func(section string) (sent string) {
		n.wire.writes.drain()
		require.Equal(t, "it reads INFO "+section, eventually(func() bool {
			for _, write := range n.wire.writes.drain() {
				sent += write.data
			}
			return strings.Count(sent, "info\r\n$"+fmt.Sprint(len(section))+"\r\n"+section) >= 4
		}), true)
		return sent
	}
	awaitReadings("memory") // A handshake reads INFO replication too.
	require.Equal(t, "INFO replication is read", strings.Contains(awaitReadings("memory"), "\r\nreplication\r\n"), false)
	require.Equal(t, "warnings without a replica", len(warnings.drain()), 0)

	master.beside("").follow(master)
	require.Equal(t, "warning", strings.HasPrefix(fmt.Sprint(warnings.next()), "the master has replicas"), true)
	awaitReadings("replication")
	require.Equal(t, "further warnings", len(warnings.drain()), 0)
}
