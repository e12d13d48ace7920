package upstream

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/transport/peers"
)

func TestServerBelongsToOneNodeAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config{options: Options{Peers: peers.NewGroup()}}
		redis := newMaster("a")
		first := newFixture(t, cfg, redis)
		second := newFixture(t, cfg, redis)
		conn := first.mustConnect()

		assertErrorIs(t, "Connect of the second node", second.connect(), nodeerror.ErrDuplicate)
		first.assertReconnects()

		conn.Close(false)
		advanceClock(2 * nodeTimeout)
		conn = second.mustConnect()
		assertEqual(t, "time since the takeover", time.Since(conn.ServerIdentifiedAt()), 0)
	})
}

func TestNodeLeavesContestedServerIfItsAddressHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config{options: Options{Peers: peers.NewGroup()}}
		redis := newMaster("a")
		first := newFixture(t, cfg, redis)
		second := newFixture(t, cfg, redis)
		first.mustConnect()
		first.client.routeTo(newMaster("b"))

		assertErrorIs(t, "Connect of the second node", second.connect(), nodeerror.ErrDuplicate)
		first.assertReconnects(NewSocket)
	})
}

func TestHashSlotsMayShareAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := Options{Peers: peers.NewGroup()}
		redis := newMaster("a").with("cluster nodes", "id 127.0.0.1:1@2 myself,master - 0 0 1 connected 0-16383")
		redis.answers["time"] = []any{time.Now().Unix(), 0}
		for number := range 2 {
			f := newFixture(t, config{options: options, slot: &driver.HashSlot{Number: number}}, redis)
			conn := f.mustConnect()
			assertEqual(t, "run ID", conn.RunID(), "a"+keyspace.SlotTag(number))
			assertEqual(t, "Rules.HashTag", f.facts.Rules().HashTag, keyspace.SlotTag(number))
		}
	})
}

func TestLoadBalancerIsRejectedUntilAddressIsStable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a"), newMaster("b"))
		assertErrorIs(t, "Connect that reaches two masters", f.connect(), errSeveralMasters)

		for range sameServerChecksToTrustAddress - 1 {
			assertErrorIs(t, "Connect while the address is suspect", f.connect(), errSeveralMasters)
		}
		f.mustConnect()
	})
}

func TestDemotedMasterIsNotMistakenForLoadBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a"))
		f.mustConnect()

		f.client.routeTo(newMaster("b"), newReplica("a"))
		assertErrorIs(t, "Connect during the failover", f.connect(), nil)
	})
}

func TestChangeOfServerRetiresOldConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a"))
		f.mustConnect()
		f.mustConnect()
		f.assertReconnects()

		f.client.routeTo(newMaster("b"))
		f.mustConnect()
		f.assertReconnects(LeaveOldServer)
		assertEqual(t, "run ID", f.runID(), "b")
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

		assertErrorIs(t, "Connect", err, nodeerror.ErrTimeout)
		assertEqual(t, "run ID", f.runID(), "new")
	})
}
