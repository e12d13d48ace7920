package upstream

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestServerBelongsToOneNodeAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config{options: nodeapi.Options{Peers: peers.NewGroup()}}
		redis := newMaster("a")
		first := newFixture(t, cfg, redis)
		second := newFixture(t, cfg, redis)
		conn := first.mustConnect()

		require.ErrorIs(t, second.connect(), nodeerror.ErrDuplicate)
		first.requireReconnects( /* none */ )

		conn.Close(false /* reusable */)
		advanceClock(2 * nodeTimeout)
		conn = second.mustConnect()
		require.Equal(t, "time since the takeover", time.Since(conn.ServerIdentifiedAt()), 0)
	})
}

func TestNodeLeavesContestedServerIfItsAddressHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config{options: nodeapi.Options{Peers: peers.NewGroup()}}
		redis := newMaster("a")
		first := newFixture(t, cfg, redis)
		second := newFixture(t, cfg, redis)
		first.mustConnect()
		first.client.routeTo(newMaster("b"))

		require.ErrorIs(t, second.connect(), nodeerror.ErrDuplicate)
		first.requireReconnects(NewSocket)
	})
}

func TestHashSlotsMayShareAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := nodeapi.Options{Peers: peers.NewGroup()}
		redis := newMaster("a").withReply("cluster nodes", "id 127.0.0.1:1@2 myself,master - 0 0 1 connected 0-16383")
		redis.answers["time"] = []any{time.Now().Unix(), 0}
		for number := range 2 {
			f := newFixture(t, config{options: options, slot: &driver.HashSlot{Number: number}}, redis)
			conn := f.mustConnect()
			require.Equal(t, "run ID", conn.RunID(), "a"+keyspace.SlotTag(number))
			require.Equal(t, "Rules.HashTag", f.facts.Rules().HashTag, keyspace.SlotTag(number))
		}
	})
}

func TestLoadBalancerIsRejectedUntilAddressIsStable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a"), newMaster("b"))
		require.ErrorIs(t, f.connect(), errSeveralMasters)

		for range sameServerChecksToTrustAddress - 1 {
			require.ErrorIs(t, f.connect(), errSeveralMasters)
		}
		f.mustConnect()
	})
}

func TestDemotedMasterIsNotMistakenForLoadBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a"))
		f.mustConnect()

		f.client.routeTo(newMaster("b"), newReplica("a"))
		require.NoError(t, f.connect())
	})
}

func TestChangeOfServerRetiresOldConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a"))
		f.mustConnect()
		f.mustConnect()
		f.requireReconnects( /* none */ )

		f.client.routeTo(newMaster("b"))
		f.mustConnect()
		f.requireReconnects(LeaveOldServer)
		require.Equal(t, "run ID", f.runID(), "b")
	})
}

// A hedge that has lost the race must not replace the server that the winner has found.
func TestCancelledHandshakeDoesNotChangeServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("new"))
		f.mustConnect()
		f.client.routeTo(newMaster("old"))
		ctx, cancelOnReply := context.WithCancel(t.Context())

		_, err := f.server.Connect(ctx, cancelOnReply)

		require.ErrorIs(t, err, nodeerror.ErrTimeout)
		require.Equal(t, "run ID", f.runID(), "new")
	})
}
