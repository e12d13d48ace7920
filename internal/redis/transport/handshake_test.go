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

// A check that was not answered has not passed. A refusal counts only where the user needs the right to the command.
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
			faked(t, c.settings, func(f *fake) {
				if f.options.Witness {
					f.master.answer("missing commands", []any{"INFO"})
				}
				f.master.answer(c.step, failure)
				err := f.Check(f.t.Context())
				require.Equal(f.t, fmt.Sprint(c.step, ": ", failure, ": it passes"), err == nil, c.isOptional && failure == errNoPermission)
				if failure == io.EOF {
					require.Equal(f.t, fmt.Sprint(err), strings.HasPrefix(err.Error(), "EOF") || strings.HasSuffix(err.Error(), "EOF"), true)
				}
				f.wantCount("give back", 0)
			})
		}
	}
}

// The users of a server need only the rights for the commands of their kind of node.
func TestHandshakeAsksOnlyWhatItsKindOfNodeNeeds(t *testing.T) {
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
		faked(t, c.settings, func(f *fake) {
			if c.lacksInfo {
				f.master.answer("missing commands", []any{"INFO"})
			}
			f.do("check -> none")
			for _, step := range steps {
				f.wantCount(step, strings.Count(c.steps, step))
			}
			f.wantCount("connect", c.connections)
			require.Equal(f.t, "the failover lag", f.FailoverLag(), c.lag)
		})
	}
}

func TestMemberOfAClusterAsAPlainNode(t *testing.T) {
	t.Parallel()
	const isMember = `config "part of a Redis Cluster"`
	for _, c := range []struct{ settings, asMaster, asReplica, afterFailover string }{
		{"", "none", isMember, "replica"},
		{"guard", isMember, isMember, isMember},
		{"pooled", "none", "replica", "replica"},
	} {
		faked(t, c.settings, func(f *fake) {
			f.master.answer("info server", "run_id:first\r\nredis_mode:cluster")
			f.master.answer("info replication", replicaInfo)
			f.do("check -> " + c.asReplica)
			f.master.answer("info replication", f.master.masterInfo(0))
			f.do("check -> " + c.asMaster)
			f.master.answer("info replication", replicaInfo)
			f.do("check -> " + c.afterFailover)
		})
	}
}

func TestServerHasANameOnlyInAFleet(t *testing.T) {
	t.Parallel()
	for settings, name := range map[string]string{"peer": "first/0", "": ""} {
		faked(t, settings, func(f *fake) {
			require.Equal(f.t, "before the handshake", f.Server(), "")
			f.do("check -> none")
			require.Equal(f.t, "after it", f.Server(), name)
		})
	}
}

// R18: only the master of a hash slot votes for it. An epoch must not travel to the next master with the keys.
func TestHashSlotNeedsItsMaster(t *testing.T) {
	t.Parallel()
	const moving = onlyMember + " [5->-other]"
	const unheardOf = onlyMember + "\nother 127.0.0.1:3@4 master - 0 0 1 connected 9"
	for _, c := range []struct {
		settings, nodes, result string
		voidsEpoch              bool
	}{
		{"client=slot guard", moving, `error "being migrated"`, true},
		{"client=slot", moving, `error "being migrated"`, false},
		{"client=slot guard", strings.Replace(onlyMember, "0-", "6-", 1), `error "served by another master"`, false},
		{"client=loneslot guard", unheardOf, `error "no recent contact"`, false},
		{"client=slot", unheardOf, "none", false},
	} {
		faked(t, c.settings, func(f *fake) {
			f.master.answer("cluster nodes", c.nodes)
			f.do("check -> " + c.result)
			f.wantCount("void epoch", countIf(c.voidsEpoch))
		})
	}
	faked(t, "client=slot", func(f *fake) {
		f.master.answer("pttl", errClusterDown)
		f.do(`check -> error "reports that the cluster is down"`)
	})
}

func TestServerThatIsListedTwiceGetsAdviceOnlyAsAHashSlot(t *testing.T) {
	t.Parallel()
	for settings, hasAdvice := range map[string]bool{"peer client=slot": true, "peer": false} {
		faked(t, settings, func(f *fake) {
			f.connected()
			twin := newFake(f.stage, newFakeServer("twin"), settings)
			twin.leadTo(f.master)
			got, _ := twin.try("check")
			f.expect("check", got, "duplicate")
			require.Equal(f.t, "the advice", strings.Contains(got.err.Error(), "?addr="), hasAdvice)
		})
	}
}

// R18: clients with different numbers of voters could each find a majority, so one refusal stops all voters.
func TestOtherLayoutOfAHashSlotStopsNewLocksOnAllNodes(t *testing.T) {
	t.Parallel()
	otherLayout := []any{"config", "0", "5"}
	for settings, stopsAll := range map[string]bool{"peer guard client=slot": true, "peer guard": false, "guard client=slot": false} {
		faked(t, settings, func(f *fake) {
			other := newFake(f.stage, newFakeServer("second"), "peer guard client=slot")
			f.connected()
			f.master.answer("acquire", otherLayout)
			f.master.answer("admit", otherLayout)
			f.do("acquire k mine -> unknown config permanent")
			f.wantCount("connect", countIf(f.facts.IsHashSlot()))
			f.do("check -> config")
			if !stopsAll {
				other.do("acquire k mine -> granted")
				return
			}
			const refused = ` -> unknown config permanent unsent "first rejected this client"`
			other.do("acquire k mine" + refused)
			other.do("poll k A" + refused)
			other.do("extend k mine repair -> granted")
			other.do("release k mine -> granted")
			f.master.answer("admit", io.EOF)
			f.do("sleep 1s")
			other.do("acquire k mine" + refused)
			f.master.answer("admit", votesWithFloor(7))
			f.do("sleep 2s")
			other.do("acquire k mine -> granted")
		})
	}
}

func TestCanGuardKeepsOnlyAConnectionThatWorks(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.do("canguard -> none")
		f.wantCount("give back", 1)
		f.master.answer("info replication", io.EOF)
		f.do(`canguard -> error "EOF"`)
		f.wantCount("hang up", 1)
	})
}

// Only a node that has worked can have idle connections in the pool of its client.
func TestHowOftenAHandshakeIsTried(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.master.answer("info server", io.EOF, "run_id:first")
		f.do(`check -> error "may require TLS"`)
		f.wantCount("connect", 1)
		f.connected()
		const maxConnectTries = 4
		for failure, tries := range map[error]int{io.EOF: maxConnectTries, errOutOfMemory: 1} {
			f.master.answer("info server", failure)
			require.Equal(f.t, "the error", f.Check(f.t.Context()), failure)
			f.wantCount("connect", tries)
		}
		f.clientIsClosed.Store(true)
		f.do(`check -> config "client was closed"`)
	})
}

func TestServerThatLacksWhatLocksNeedIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		step   string
		answer any
		fault  string
	}{
		{"missing commands", []any{"PEXPIRE"}, "cannot call PEXPIRE"},
		{"info server", "run_id:first\r\nredis_version:4.0.0", "is Redis 4.0.0"},
		{"info memory", "maxmemory:1\r\nmaxmemory_policy:unheard-of", "can evict any key"},
	} {
		faked(t, "guard peer", func(f *fake) {
			f.master.answer(c.step, c.answer)
			f.master.answer("zadd "+keyspace.Counters+" XX GT -inf", errorReply("ERR syntax error"))
			f.do(fmt.Sprintf("check -> config %q", c.fault))
			f.wantCount("admit", 0)

			// The node keeps the server until its next probe, so that a second listing is told as such.
			f.do("sleep 1s")
			twin := newFake(f.stage, newFakeServer("twin"), "peer")
			twin.leadTo(f.master)
			twin.do("check -> duplicate")
		})
	}
}
