package transport

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

const errClusterDown errorReply = "CLUSTERDOWN The cluster is down"

// A broken connection at any step fails the handshake. NOPERM fails it only if the step is not optional.
func TestHandshakeFailsWithAnyOfItsSteps(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings, step string
		isOptional     bool
	}{
		{"peer", "info server", false},
		{"peer", "missing commands", false},
		{"peer", "info memory", true},
		{"peer besteffort", "publish probe", true},
		{"peer guard", "admit", false},
		{"peer guard witness sentinel", "config get min-replicas-max-lag", false},
		{"peer client=slot", "cluster nodes", false},
		{"peer client=slot", "pttl", true},
		{"peer client=slot guard", "config get cluster-node-timeout", false},
		{"peer client=slot guard", "look", true},
	} {
		for _, failure := range []error{io.EOF, errNoPermission} {
			runWithFakes(t, c.settings, func(f *fakeFixture) {
				if f.options.Witness {
					f.master.stubReplies("missing commands", []any{"INFO"})
				}
				f.master.stubReplies(c.step, failure)
				err := f.Check(f.t.Context())
				require.Equal(f.t, fmt.Sprint(c.step, ": ", failure, ": Check succeeds"), err == nil, c.isOptional && failure == errNoPermission)
				if failure == io.EOF {
					require.Equal(f.t, fmt.Sprint(err), strings.HasPrefix(err.Error(), "EOF") || strings.HasSuffix(err.Error(), "EOF"), true)
				}
				f.requireEventCount("return conn to pool", 0)
			})
		}
	}
}

// An ACL user should need permissions only for the commands that its kind of deployment requires. Each row lists the
// conditional steps that its handshake performs.
func TestHandshakeSendsOnlyRequiredCommands(t *testing.T) {
	t.Parallel()
	steps := []string{"admit", "cluster nodes", "pttl", "config get cluster-node-timeout", "look", "config get min-replicas-max-lag", "wait"}
	for _, c := range []struct {
		settings, steps string
		lacksInfo       bool
		connections     int
		lag             time.Duration
	}{
		{settings: "", connections: 2},
		{settings: "lag=4s", connections: 2, lag: 4 * time.Second},
		{settings: "guard", steps: "admit", connections: 2},
		{settings: "guard witness", lacksInfo: true, steps: "admit", connections: 2},
		{settings: "sentinel", connections: 1},
		{settings: "guard sentinel witness", steps: "admit", connections: 1, lag: protocol.ReplicaLag},
		{"guard sentinel witness", "admit, config get min-replicas-max-lag", true, 1, 9 * time.Second},
		{settings: "client=slot", steps: "cluster nodes, pttl", connections: 1},
		{"client=slot guard", "admit, cluster nodes, config get cluster-node-timeout, look", false, 1, 5 * time.Second},
	} {
		runWithFakes(t, c.settings, func(f *fakeFixture) {
			if c.lacksInfo {
				f.master.stubReplies("missing commands", []any{"INFO"})
			}
			f.run("check -> none")
			for _, step := range steps {
				f.requireEventCount(step, strings.Count(c.steps, step))
			}
			f.requireEventCount("connect", c.connections)
			require.Equal(f.t, "the failover lag", f.facts.FailoverLag(), c.lag)
		})
	}
}

// The address of a single cluster member is used as an ordinary node. The columns are the results of Check while the
// server is a master, while it is a replica from the start, and after it has been demoted.
func TestMemberOfAClusterAsAPlainNode(t *testing.T) {
	t.Parallel()
	const isMember = `config "part of a Redis Cluster"`
	for _, c := range []struct{ settings, asMaster, asReplica, afterFailover string }{
		{"", "none", isMember, "replica"},
		{"guard", isMember, isMember, isMember},
		{"pooled", "none", "replica", "replica"},
	} {
		runWithFakes(t, c.settings, func(f *fakeFixture) {
			f.master.stubReplies("info server", "run_id:first\r\nredis_mode:cluster")
			f.master.stubReplies("info replication", replicaInfo)
			f.run("check -> " + c.asReplica)
			f.master.stubReplies("info replication", f.master.masterInfo(0))
			f.run("check -> " + c.asMaster)
			f.master.stubReplies("info replication", replicaInfo)
			f.run("check -> " + c.afterFailover)
		})
	}
}

// Node.Server returns "run ID/database", but only for a node in a peer group.
func TestServerIsIdentifiedOnlyWithPeers(t *testing.T) {
	t.Parallel()
	for settings, name := range map[string]string{"peer": "first/0", "": ""} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			require.Equal(f.t, "before the handshake", f.Server(), "")
			f.run("check -> none")
			require.Equal(f.t, "after the handshake", f.Server(), name)
		})
	}
}

// R18: only the master of a hash slot votes for it. An epoch must not travel to the next master with the keys.
func TestHashSlotNeedsItsMaster(t *testing.T) {
	t.Parallel()
	const migrating = singleMemberCluster + " [5->-other]"
	const withUncontactedMaster = singleMemberCluster + "\nother 127.0.0.1:3@4 master - 0 0 1 connected 9"
	for _, c := range []struct {
		settings, nodes, result string
		voidsEpoch              bool
	}{
		{"client=slot guard", migrating, `error "being migrated"`, true},
		{"client=slot", migrating, `error "being migrated"`, false},
		{"client=slot guard", strings.Replace(singleMemberCluster, "0-", "6-", 1), `error "served by another master"`, false},
		{"client=slot-no-members guard", withUncontactedMaster, `error "no recent contact"`, false},
		{"client=slot", withUncontactedMaster, "none", false},
	} {
		runWithFakes(t, c.settings, func(f *fakeFixture) {
			f.master.stubReplies("cluster nodes", c.nodes)
			f.run("check -> " + c.result)
			f.requireEventCount("void epoch", oneIf(c.voidsEpoch))
		})
	}
	runWithFakes(t, "client=slot", func(f *fakeFixture) {
		f.master.stubReplies("pttl", errClusterDown)
		f.run(`check -> error "reports that the cluster is down"`)
	})
}

func TestDuplicateErrorSuggestsAddrOptionOnlyForHashSlots(t *testing.T) {
	t.Parallel()
	for settings, hasAdvice := range map[string]bool{"peer client=slot": true, "peer": false} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			f.connectAndClearEvents()
			duplicate := newFakeFixture(f.testEnv, newFakeServer("twin"), settings)
			duplicate.routeTo(f.master)
			got, _ := duplicate.runUnchecked("check")
			f.requireOutcome("check", got, "duplicate")
			require.Equal(f.t, "the advice", strings.Contains(got.err.Error(), "?addr="), hasAdvice)
		})
	}
}

// R18: clients with different numbers of voters could each reach a quorum. So when one hash slot rejects the client's
// node count, its peers refuse new locks until that slot accepts the client. Held locks can still be extended and
// released.
func TestLayoutConflictOnHashSlotStopsNewLocksOnAllNodes(t *testing.T) {
	t.Parallel()
	otherLayout := []any{"config", "0", "5"}
	for settings, stopsAll := range map[string]bool{"peer guard client=slot": true, "peer guard": false, "guard client=slot": false} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			other := newFakeFixture(f.testEnv, newFakeServer("second"), "peer guard client=slot")
			f.connectAndClearEvents()
			f.master.stubReplies("acquire", otherLayout)
			f.master.stubReplies("admit", otherLayout)
			f.run("acquire k mine -> unknown config permanent")
			f.requireEventCount("connect", oneIf(f.facts.IsHashSlot()))
			f.run("check -> config")
			if !stopsAll {
				other.run("acquire k mine -> granted")
				return
			}
			const refused = ` -> unknown config permanent unsent "first rejected this client"`
			other.run("acquire k mine" + refused)
			other.run("poll k A" + refused)
			other.run("extend k mine repair -> granted")
			other.run("release k mine -> granted")
			f.master.stubReplies("admit", io.EOF)
			f.run("sleep 1s")
			other.run("acquire k mine" + refused)
			f.master.stubReplies("admit", votingStatusWithFloor(7))
			f.run("sleep 2s")
			other.run("acquire k mine -> granted")
		})
	}
}

// CanGuard checks whether the server supports the restart guard. "none" means that it returns no error.
func TestCanGuardKeepsOnlyAConnectionThatWorks(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.run("canguard -> none")
		f.requireEventCount("return conn to pool", 1)
		f.master.stubReplies("info replication", io.EOF)
		f.run(`canguard -> error "EOF"`)
		f.requireEventCount("close conn", 1)
	})
}

// A handshake is retried after EOF, because the pool may have returned a stale connection. That is possible only if the
// node has worked before.
func TestHandshakeRetries(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.stubReplies("info server", io.EOF, "run_id:first")
		f.run(`check -> error "may require TLS"`)
		f.requireEventCount("connect", 1)
		f.connectAndClearEvents()
		const maxConnectTries = 4
		for failure, tries := range map[error]int{io.EOF: maxConnectTries, errOutOfMemory: 1} {
			f.master.stubReplies("info server", failure)
			require.Equal(f.t, "the error", f.Check(f.t.Context()), failure)
			f.requireEventCount("connect", tries)
		}
		f.clientIsClosed.Store(true)
		f.run(`check -> config "client was closed"`)
	})
}

func TestUnsuitableServerIsRejected(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		step      string
		answer    any
		wantError string
	}{
		{"missing commands", []any{"PEXPIRE"}, "cannot call PEXPIRE"},
		{"info server", "run_id:first\r\nredis_version:4.0.0", "is Redis 4.0.0"},
		{"info memory", "maxmemory:1\r\nmaxmemory_policy:unheard-of", "can evict any key"},
	} {
		runWithFakes(t, "guard peer", func(f *fakeFixture) {
			f.master.stubReplies(c.step, c.answer)
			f.master.stubReplies("zadd "+keyspace.Counters+" XX GT -inf", errorReply("ERR syntax error"))
			f.run(fmt.Sprintf("check -> config %q", c.wantError))
			f.requireEventCount("admit", 0)

			// The node owns the server until its next probe, so that a second node for it is reported as a duplicate.
			f.run("sleep 1s")
			duplicate := newFakeFixture(f.testEnv, newFakeServer("twin"), "peer")
			duplicate.routeTo(f.master)
			duplicate.run("check -> duplicate")
		})
	}
}
