package transport

import (
	"io"
	"testing"
)

// These tests cover, in simulated time, the connections with which an idle node looks where its address leads.

// The master has had two replicas, but the node has only ever seen one. No reading of INFO changes in the failover.
func TestIdleNodeFollowsItsEndpointWithoutSeeingAReplicaLeave(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"guard", "guard witness", "guard maxttl=800ms", "", "besteffort", "besteffort sentinel"} {
		runWithFakes(t, settings+" watching", func(f *fakeFixture) {
			f.master.stubReplies("info replication", f.master.masterInfo(1))
			f.connectAndClearEvents()
			f.run("sleep 15500ms")
			f.requireEventTimes("connect", "5s 10s 15s")

			successor := newFakeServer("successor")
			f.routeTo(successor)
			f.run("sleep 5s")
			f.requireCurrentServer(successor)
		})
	}
}

func TestNodeFollowsItsEndpointLongAfterTheReplicaHasLeft(t *testing.T) {
	t.Parallel()
	s := newFakeServer("first")
	for name, readings := range map[string][]any{
		"it left before the handshake": {s.lostReplicasInfo()},
		"the backlog has expired":      {s.masterInfo(1), s.lostReplicasInfo(), s.masterInfo(0)},
	} {
		runWithFakes(t, "guard watching", func(f *fakeFixture) {
			f.t.Log(name)
			f.master.stubReplies("info replication", readings...)
			f.connectAndClearEvents()
			f.run("sleep 150500ms")
			f.clearEvents()
			f.run("sleep 20s")
			f.requireEventCount("connect", 4)

			successor := newFakeServer("successor")
			f.routeTo(successor)
			f.run("sleep 5s")
			f.requireCurrentServer(successor)
		})
	}
}

func TestServerWithoutReplicasGetsNoExtraConnections(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"guard", "", "besteffort"} {
		runWithFakes(t, settings+" watching", func(f *fakeFixture) {
			f.connectAndClearEvents()
			f.run("sleep 20s")
			f.requireEventCount("connect", 0)
			if settings == "besteffort" {
				f.requireEventCount("pipeline", 0)
			}
		})
	}
}

// The address of a cluster leads to any of its masters, and the node would move every few seconds.
func TestMemberOfAClusterIsNotLeftForAnother(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"", "besteffort"} {
		runWithFakes(t, settings+" watching", func(f *fakeFixture) {
			f.master.stubReplies("info server", "run_id:first\r\nredis_mode:cluster\r\n")
			f.master.stubReplies("info replication", f.master.masterInfo(1))
			f.master.stubReplies("info memory", "mem_replication_backlog:100")
			f.connectAndClearEvents()
			f.run("sleep 20s")
			f.requireEventCount("connect", 0)
		})
	}
}

// Only the first failure is retried early, so that a server at its limits does not get more connections.
func TestFailedLooksLeaveTheConnectionAlone(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		f.master.stubReplies("info replication", f.master.masterInfo(1))
		f.connectAndClearEvents()
		unreachable := newFakeServer("unreachable")
		unreachable.stubReplies("info server", io.EOF)
		f.routeTo(unreachable)
		f.run("sleep 16500ms")
		f.run("acquire k mine -> granted")
		f.requireEventTimes("connect", "5s 6s 11s 16s")
		f.requireEventCount("admit", 0)
		f.requireCurrentServer(f.master)
	})
}
