package upstream

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/protocol"
)

// These texts are INFO replication of master "a", which once took over from "predecessor".
const (
	infoWithoutReplica = "role:master\nmaster_replid:a\nmaster_replid2:predecessor\nrepl_backlog_active:1\n"
	infoWithReplica    = infoWithoutReplica + "slave0:ip=127.0.0.1,port=1,state=online,offset=1,lag=0\n"
)

func newReplicatedMaster() *fakeRedis {
	return newMaster("a").with("info replication", infoWithReplica)
}

func TestEndpointFollowsOnlyASuccessor(t *testing.T) {
	tests := []struct {
		name         string
		nowAtAddress *fakeRedis
		wantMove     bool
	}{
		{"promoted replica", newMaster("b"), true},
		{"same master", newMaster("a"), false},
		{"replica", newReplica("b"), false},
		{"previous master", newMaster("predecessor"), false},
		{"unreachable server", newMaster("b").with("info server", io.EOF), false},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			f := newFixture(t, config{options: Options{Rules: guarded}}, newReplicatedMaster())
			f.mustConnect()
			f.client.routeTo(tt.nowAtAddress)
			f.learn(protocol.OpReadReplication, infoWithReplica)
			f.assertReconnects()

			f.learn(protocol.OpReadReplication, infoWithoutReplica)

			if tt.wantMove {
				f.assertReconnects(NewSocket)
				f.assertSubmitted(protocol.OpReadReplication)
			} else {
				f.assertReconnects()
			}
		})
	}
}

func TestSearchForSuccessorIsRateLimitedAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{options: Options{Rules: guarded}}, newReplicatedMaster())
		f.mustConnect()
		dialsOfOneCheck := func() int32 {
			before := f.client.dials.Load()
			f.learn(protocol.OpReadReplication, infoWithoutReplica)
			return f.client.dials.Load() - before
		}

		assertEqual(t, "dials when the replica disappears", dialsOfOneCheck(), 1)
		assertEqual(t, "dials immediately afterwards", dialsOfOneCheck(), 0)
		advanceClock(minPauseBetweenLooks)
		assertEqual(t, "dials after a pause", dialsOfOneCheck(), 1)
		advanceClock(successorSearchTime)
		assertEqual(t, "dials after the search has ended", dialsOfOneCheck(), 0)
	})
}

func TestFirstReplicaIsMonitoredAndReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		warnings := 0
		options := Options{Rules: guarded, OnReplicas: func(string, error) { warnings++ }}
		f := newFixture(t, config{options: options}, newMaster("a"))
		f.mustConnect()

		f.learn(protocol.OpReadEvictionPolicy, "mem_replication_backlog:1024")
		f.withLock(f.server.CheckLocked)
		f.assertSubmitted(protocol.OpReadEvictionPolicy, protocol.OpWatch, protocol.OpReadReplication)

		f.learn(protocol.OpReadReplication, infoWithReplica)
		f.learn(protocol.OpReadReplication, infoWithReplica)
		assertEqual(t, "warnings", warnings, 1)
	})
}
