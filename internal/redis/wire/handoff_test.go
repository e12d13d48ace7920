package wire_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// The fast paths for polls and handoffs share their guard. A new master whose replica is in sync passes the replica
// check, but must still be in quarantine.
func TestFastGuardKeepsTheQuarantineOfAMasterWhoseReplicasFollow(t *testing.T) {
	t.Parallel()
	successor := failOverDuringPartition(newVotingMaster(t, newScriptServer(t), unpatched, "a", "b"))
	successor.advance(3 * time.Second)
	successor.mustSet("held", holderValue, time.Hour)
	reply := successor.send(protocol.Poll{Key: successor.rules.Namespace + "held", LockerID: lockerID("B")}.Request())
	if !errors.Is(reply.Err, nodeerror.ErrQuarantine) {
		t.Errorf("the vote is %v with the error %v, want a quarantine", reply.Vote, reply.Err)
	}
}

// The token floor may equal a token that was issued before the node lost its data, so a new token must exceed it (R10).
func TestAPermitIsHandedOffWithATokenAboveTheFloor(t *testing.T) {
	t.Parallel()
	f := newQueueFixture(t)
	req := f.permitHandoff(lastPermit, permitCount, holderValue, permitWaiter)
	setup := append(slices.Clone(usualPermitQueue), serverStates["floor at proposal"])
	f.runAndDescribe(setup, req, f.encodeWithScript(req, usualRules, wire.NoEviction, withoutFastPath))
	counter := f.client.ZScore(t.Context(), keyspace.Counters, keyspace.CounterMember(lastPermit)).Val()
	require.Equal(t, "counter", uint64(counter), f.proposedToken()+1)
}
