package transport

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover, in simulated time, how a node finds the successor of its master after a failover. See
// endpoint_test.go and testdata/sentinel.txt for real servers.

// The master has one replica. For each combination of node settings, watches says whether the two periodic checks read
// INFO replication, and warns whether OnReplicas is called.
func TestWhichNodesWatchTheirReplicas(t *testing.T) {
	t.Parallel()
	for settings, c := range map[string]struct{ watches, warns bool }{
		"guard":                      {true, true},
		"guard nocallbacks":          {true, false},
		"besteffort sentinel":        {true, false},
		"":                           {true, false},
		"sentinel":                   {},
		"besteffort":                 {true, false},
		"besteffort sentinel pooled": {},
		"guard sentinel":             {},
		"guard cluster":              {},
		"guard client=slot":          {},
	} {
		runWithFakes(t, settings+" watching", func(f *fakeFixture) {
			f.master.stubReplies("info replication", f.master.masterInfo(1))
			f.master.stubReplies("info memory", "mem_replication_backlog:100")
			f.connectAndClearEvents()
			f.run("sleep 2500ms")
			f.requireEventCount("info replication", 2*oneIf(c.watches))
			f.requireEventCount("connect", 0)
			require.Equal(f.t, "warnings", len(f.replicaWarnings.drain()), oneIf(c.warns))
		})
	}
}

// A missing replica may have been promoted, so the periodic check, which runs every second, dials the address again
// while one is missing.
func TestWhenNodeSearchesForSuccessor(t *testing.T) {
	t.Parallel()
	s := newFakeServer("first")
	noReplicas, backlogOnly, one, two := s.masterInfo(0), s.lostReplicasInfo(), s.masterInfo(1), s.masterInfo(2)
	const syncing = "slave0:ip=127.0.0.1,port=1,state=wait_bgsave,offset=0,lag=0\r\n"
	for _, c := range []struct {
		name string
		// readings has INFO replication for the handshake, and then for each periodic check.
		readings    []string
		searchTimes string
	}{
		{"a replica left before the handshake", []string{backlogOnly, backlogOnly, backlogOnly}, "1s 2s"},
		{"a replica leaves and returns", []string{one, one, backlogOnly, backlogOnly, one}, "2s 3s"},
		{"one of two leaves", []string{two, one, two}, "1s"},
		{"a backup", []string{noReplicas, backlogOnly, backlogOnly}, ""},
		{"a first replica leaves", []string{noReplicas, one, backlogOnly}, "2s"},
		{"a replica syncs without a backlog", []string{noReplicas, noReplicas + syncing}, "1s"},
		{"the backlog expires", []string{one, backlogOnly, noReplicas, noReplicas}, "1s"},
	} {
		runWithFakes(t, "besteffort sentinel watching", func(f *fakeFixture) {
			f.t.Log(c.name)
			f.master.stubReplies("info replication", c.readings[0])
			f.connectAndClearEvents()
			for _, reading := range c.readings[1:] {
				f.master.stubReplies("info replication", reading)
				f.run("sleep 1s")
			}
			f.requireEventTimes("connect", c.searchTimes)
		})
	}
}

// The master has lost its replica, and the address now routes to the server of the row. The node moves only to a
// reachable master that is neither its current server ("first") nor that server's predecessor.
func TestWhichServerCountsAsASuccessor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, step string
		answer     any
		moves      bool
	}{
		{"promoted", "info replication", "role:master\r\nmaster_replid:new\r\n", true},
		{"replica", "info replication", replicaInfo, false},
		{"predecessor", "info replication", "role:master\r\nmaster_replid:old\r\n", false},
		{"unreachable", "info server", io.EOF, false},
		{"first", "ping", "PONG", false},
	} {
		runWithFakes(t, "guard watching", func(f *fakeFixture) {
			f.master.stubReplies("info replication", f.master.lostReplicasInfo()+"master_replid2:old\r\n")
			f.connectAndClearEvents()
			other := newFakeServer(c.name)
			other.stubReplies(c.step, c.answer)
			f.routeTo(other)
			f.run("sleep 1500ms")
			f.requireEventCount("admit", oneIf(c.moves)) // An idle node moves without waiting for a request.
			if c.moves {
				f.requireCurrentServer(other)
			} else {
				f.requireCurrentServer(f.master)
			}
		})
	}
}

// The old master had two replicas and the new master has one, which must not count as a missing replica. The only
// connections are one for the search and one for the move.
func TestSearchStartsAfreshOnTheSuccessor(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "besteffort sentinel watching", func(f *fakeFixture) {
		f.master.stubReplies("info replication", f.master.masterInfo(2), f.master.masterInfo(1))
		f.connectAndClearEvents()
		successor := newFakeServer("successor")
		successor.stubReplies("info replication", successor.masterInfo(1))
		f.routeTo(successor)
		f.run("sleep 5s")
		f.requireEventTimes("connect", "1s 1s")
		f.requireCurrentServer(successor)
	})
}

// No second search starts while one is in progress. Its result is ignored if the node has moved to a third server in
// the meantime.
func TestSlowSuccessorSearchIsNotDuplicatedAndStaleResultIsIgnored(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "besteffort sentinel watching timeout=1s", func(f *fakeFixture) {
		f.master.stubReplies("info replication", f.master.lostReplicasInfo())
		f.connectAndClearEvents()
		slow, third := newFakeServer("slow"), newFakeServer("third")
		slow.delayReplies("info server", 3*time.Second)
		f.routeTo(slow, third)
		f.run("sleep 3500ms")
		f.requireEventTimes("connect", "1s")
		f.connectAndClearEvents()
		f.run("sleep 2s")
		f.requireCurrentServer(third)
		f.requireEventCount("connect", 0)
	})
}

// Without INFO there is no run_id, so a best-effort node detects a failover by comparing remote addresses ("find
// peer"). That requires support from the client.
func TestSentinelIsFollowedByAddressesIfInfoIsDenied(t *testing.T) {
	t.Parallel()
	withoutInfo := func(s *fakeServer) *fakeServer {
		s.stubReplies("info server", errNoPermission)
		s.stubReplies("info replication", errNoPermission)
		return s
	}
	runWithFakes(t, "besteffort sentinel watching client=extended timeout=1s", func(f *fakeFixture) {
		withoutInfo(f.master)
		f.connectAndClearEvents()
		f.run("sleep 3500ms")
		f.requireEventTimes("connect", "1s") // A failover may have happened before the first lookup.
		successor := withoutInfo(newFakeServer("successor"))
		successor.stubReplies("find peer", io.EOF, "found")
		successor.delayReplies("find peer", 1200*time.Millisecond)
		f.routeTo(successor)
		f.run("sleep 4s")
		f.requireEventTimes("find peer", "1s 2s 3s 4s 6s")
		f.requireEventTimes("connect", "7.2s")
		f.requireCurrentServer(successor)
	})
	for _, settings := range []string{"besteffort sentinel", "sentinel client=extended"} {
		runWithFakes(t, settings+" watching", func(f *fakeFixture) {
			f.master.stubReplies("info server", "no identity")
			f.connectAndClearEvents()
			f.run("sleep 2500ms")
			f.requireEventCount("connect", 0)
			f.requireEventCount("info replication", 0)
		})
	}
}

// A reply that suggests a failover or expired credentials closes the connection. The lists are the restart guard's
// reasons for abstaining, such as a missing replica or a master that no replica has confirmed.
func TestWhichRepliesCloseTheConnection(t *testing.T) {
	t.Parallel()
	const noReplicas errorReply = "NOREPLICAS Not enough good replicas to write."
	for _, c := range []struct {
		settings string
		answer   any
		// closesConn means that the connection must not be reused. reconnectsImmediately means that the node replaces
		// it without waiting for a request.
		closesConn, reconnectsImmediately bool
	}{
		{"guard sentinel", []any{"missing"}, true, true},
		{"guard sentinel", []any{"unconfirmed"}, true, true},
		{"guard sentinel", []any{"double"}, false, false},
		{"sentinel", noReplicas, true, false},
		{"sentinel", errOutOfMemory, false, false},
		{"", noReplicas, false, false},
		{"", errWrongPassword, true, false},
		{"client=slot", errorReply("MOVED 5 127.0.0.1:3"), true, false},
	} {
		runWithFakes(t, c.settings, func(f *fakeFixture) {
			f.connectAndClearEvents()
			f.master.stubReplies("acquire", c.answer)
			f.run("+ acquire k mine")
			f.run("acquire other mine2")
			f.requireEventCount("watch", oneIf(c.reconnectsImmediately))
			f.requireEventCount("close conn", oneIf(c.closesConn))
			f.requireReconnected(c.closesConn)
			if c.reconnectsImmediately {
				f.run("acquire k mine")
				f.requireReconnected(false) // The next search is not due yet.
			}
		})
	}
}

// While no replica has confirmed a master behind Sentinel, the handshake sends WAIT once and repeats Admit for a
// limited time. The result column has the error of Check ("none" for success) and its duration.
func TestHandshakeWaitsForAReplicaToConfirm(t *testing.T) {
	t.Parallel()
	unconfirmed := abstainingStatus("unconfirmed")
	for _, c := range []struct {
		settings string
		wait     any
		admits   []any
		result   string
	}{
		{"", int64(1), []any{unconfirmed, votingStatusWithFloor(7)}, "none after=0s"},
		{"", errNoPermission, []any{unconfirmed, unconfirmed, unconfirmed, votingStatusWithFloor(7)}, "none after=50ms"},
		{"timeout=1s", int64(0), []any{unconfirmed, unconfirmed, votingStatusWithFloor(7)}, "none after=50ms"},
		{"timeout=1s", int64(0), []any{unconfirmed}, "none after=1500ms"},
		{"", int64(0), []any{unconfirmed}, "none after=700ms"}, // A node timeout is left for the rest of the handshake.
		{"", io.EOF, []any{unconfirmed, votingStatusWithFloor(7)}, `error "EOF" after=0s`},
		{"", int64(0), []any{unconfirmed, errors.New("broken")}, `error "broken" after=0s`},
	} {
		runWithFakes(t, "guard sentinel "+c.settings, func(f *fakeFixture) {
			f.master.stubReplies("wait", c.wait)
			f.master.stubReplies("admit", c.admits...)
			f.run("check -> " + c.result)
			f.requireEventCount("wait", 1)
		})
	}
}

// R18: a server that stalled for three node timeouts may have been replaced, if it has a replica that could be
// promoted.
func TestWhichStallsCloseTheConnection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings  string
		replicas  int
		stall     time.Duration
		wantEvent string
	}{
		{"guard", 0, 3 * nodeTimeout, ""},
		{"guard", 1, 3 * nodeTimeout, "close conn"},
		{"guard", 1, 3*nodeTimeout - 1, ""},
		{"sentinel", 0, 3 * nodeTimeout, "close conn"},
		{"lag=1s", 0, 3 * nodeTimeout, "close conn"},
		{"client=slot", 0, 3 * nodeTimeout, "return conn to pool"},
	} {
		runWithFakes(t, c.settings+" stall=4s", func(f *fakeFixture) {
			f.master.stubReplies("info replication", f.master.masterInfo(c.replicas))
			f.connectAndClearEvents()
			f.master.delayReplies("fence", c.stall)
			f.run("fence k mine -> unknown timeout")
			f.run("sleep 1s")
			f.requireReconnected(c.wantEvent != "")
			f.requireEventCount("close conn", oneIf(c.wantEvent == "close conn"))
			f.requireEventCount("return conn to pool", oneIf(c.wantEvent == "return conn to pool"))
		})
	}
}

func TestReplicasAreWatchedOnceTheServerUsesMemoryForThem(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.run("sleep 2500ms")
		require.Equal(f.t, "warnings without a replica", len(f.replicaWarnings.drain()), 0)
		f.master.stubReplies("info memory", "mem_replication_backlog:100")
		f.master.stubReplies("info replication", f.master.lostReplicasInfo())
		f.run("sleep 3s")
		f.requireEventTimes("info replication", "4s 5s")
		f.requireEventCount("connect", 0) // No replica was seen on this connection, so a backup created the backlog.

		// Between two connections a replica may have come and gone.
		f.connectAndClearEvents()
		f.run("sleep 1s")
		f.requireEventTimes("connect", "6s")
	})
}

// The search and the new connection reach the successor, but the second connection of the handshake reaches the old
// master.
func TestAddressThatStillReachesOldMasterIsNotALoadBalancer(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		f.master.stubReplies("info replication", f.master.lostReplicasInfo())
		f.connectAndClearEvents()
		successor := newFakeServer("successor")
		f.routeTo(successor, successor, f.master)
		f.run("sleep 1500ms")
		f.requireCurrentServer(successor)
	})
}

// Without a run_id, the node could not distinguish a successor from its current server.
func TestSuccessorSearchRequiresRunID(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		f.master.stubReplies("info server", "no identity")
		f.master.stubReplies("info replication", f.master.lostReplicasInfo())
		f.connectAndClearEvents()
		f.run("sleep 2500ms")
		f.requireEventCount("connect", 0)
	})
}
