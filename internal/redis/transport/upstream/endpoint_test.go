package upstream

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These texts are INFO replication of master "a", which once took over from "predecessor".
const (
	infoWithoutReplica = "role:master\nmaster_replid:a\nmaster_replid2:predecessor\nrepl_backlog_active:1\n"
	infoWithReplica    = infoWithoutReplica + "slave0:ip=127.0.0.1,port=1,state=online,offset=1,lag=0\n"
)

func newReplicatedMaster() *fakeRedis {
	return newMaster("a").withReply("info replication", infoWithReplica)
}

// Master "a", which once took over from "predecessor", loses its replica. The node dials its address again, and moves
// only if it finds a master other than these two.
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
		{"unreachable server", newMaster("b").withReply("info server", io.EOF), false},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, newReplicatedMaster())
			f.mustConnect()
			advanceClock(minPauseBetweenLooks)
			f.client.routeTo(tt.nowAtAddress)
			f.deliverReply(protocol.OpReadReplication, infoWithReplica)
			f.requireReconnects( /* none */ )

			f.deliverReply(protocol.OpReadReplication, infoWithoutReplica)

			if tt.wantMove {
				f.requireReconnects(NewSocket)
				f.requireSubmitted(protocol.OpReadReplication)
			} else {
				f.requireReconnects( /* none */ )
			}
		})
	}
}

// A slow OnConnect function delays each new connection.
func TestLookMayTakeAsLongAsAProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{options: nodeapi.Options{StallTimeout: 3 * time.Second}}, newReplicatedMaster())
		f.mustConnect()
		successor := newMaster("b")
		successor.latency = 3 * time.Second
		f.client.routeTo(successor)
		f.runChecks(routineLookInterval + successor.latency)
		f.requireReconnects(NewSocket)
	})
}

// A replica that disappears may have been promoted, so periodic checks dial the address again to find the new master.
func TestSearchForSuccessorIsRateLimitedAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, newReplicatedMaster())
		f.mustConnect()
		advanceClock(minPauseBetweenLooks)
		dialsOfOneCheck := func() int32 {
			before := f.client.dials.Load()
			f.deliverReply(protocol.OpReadReplication, infoWithoutReplica)
			return f.client.dials.Load() - before
		}

		require.Equal(t, "dials when the replica disappears", dialsOfOneCheck(), 1)
		require.Equal(t, "dials immediately afterwards", dialsOfOneCheck(), 0)
		advanceClock(minPauseBetweenLooks)
		require.Equal(t, "dials after a pause", dialsOfOneCheck(), 1)
		advanceClock(successorSearchTime)
		require.Equal(t, "dials after the search has ended", dialsOfOneCheck(), 0)
	})
}

func TestFirstReplicaIsMonitoredAndReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		warnings := 0
		options := nodeapi.Options{Rules: guarded, OnReplicas: func(string, error) { warnings++ }}
		f := newFixture(t, config{options: options}, newMaster("a"))
		f.mustConnect()

		f.deliverReply(protocol.OpReadEvictionPolicy, "mem_replication_backlog:1024")
		f.withLock(f.server.CheckLocked)
		f.requireSubmitted(protocol.OpReadEvictionPolicy, protocol.OpWatch, protocol.OpReadReplication)

		f.deliverReply(protocol.OpReadReplication, infoWithReplica)
		f.deliverReply(protocol.OpReadReplication, infoWithReplica)
		require.Equal(t, "warnings", warnings, 1)
	})
}
