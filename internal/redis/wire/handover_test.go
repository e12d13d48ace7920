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
)

// The fast paths of a poll and of a hand-over share their guard. Replicas that follow settle only the doubt about replicas.
func TestFastGuardKeepsTheQuarantineOfAMasterWhoseReplicasFollow(t *testing.T) {
	t.Parallel()
	successor := failOverInSilence(newGroup(t, newScriptServer(t), edit{}, "a", "b"))
	successor.pass(3 * time.Second)
	successor.set("held", holder, time.Hour)
	reply := successor.send(protocol.Poll{Key: successor.rules.Namespace + "held", LockerID: lockerID("B")}.Request())
	if !errors.Is(reply.Err, nodeerror.ErrQuarantine) {
		t.Errorf("the vote is %v with the error %v, want a quarantine", reply.Vote, reply.Err)
	}
}

// The floor may be a token that was given out before the node lost its data (R10).
func TestAPermitIsHandedOverWithATokenAboveTheFloor(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	req := b.passPermit(lastPermit, 10, holder, permitWaiter)
	setup := append(slices.Clone(usualPermitQueue), serverStates["floor at proposal"])
	b.effects(setup, req, b.command(req, usualRules, wire.NoEviction, withoutFastPath))
	counter := b.client.ZScore(t.Context(), keyspace.Counters, keyspace.CounterMember(lastPermit)).Val()
	want(t, "counter", uint64(counter), b.token()+1)
}
