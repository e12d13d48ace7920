package doctorcmd

import (
	"errors"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/quorum"
)

// This file reports on the replicas of a master behind Sentinel, without which it has no vote (R9).

// checkReplicas reports replicas that are missing or still synchronizing. It returns stateVoting unless they keep the
// node from voting.
func (r *fleetReport) checkReplicas(n *nodeReport) nodeState {
	abstention, replicas := n.vote.Abstention, n.vote.Replicas
	// A master without a valid epoch reports only that error, but without replicas it cannot vote after a quarantine
	// either.
	isAlone := n.needsReplicas() && replicas.Attached == 0
	switch {
	case isAlone, errors.Is(abstention, nodeerror.ErrNoReplica):
		r.addFinding(problem, n, "the master cannot vote because no replica is connected, so it cannot rule out "+
			"a failover. Start a replica or, if the server has no replicas, connect to it directly")
		return stateUnusable
	case errors.Is(abstention, nodeerror.ErrReplicaMissing):
		r.addFinding(problem, n, "the master cannot vote because it is connected to only %d of its %d replicas, so "+
			"it cannot rule out a failover to one of the others. Start the missing replicas or, if they were removed "+
			"permanently, run %s --recount-replicas",
			replicas.Attached, replicas.Expected, r.initCommand())
		return stateUnusable
	case errors.Is(abstention, nodeerror.ErrReplicaSyncing):
		r.addFinding(warning, n, "the master cannot vote until a replica finishes synchronizing")
		return stateSyncing
	case n.needsReplicas():
		r.checkSpareReplica(n)
	}
	return stateVoting
}

// checkSpareReplica reports a master that has enough replicas, but should not lose another server of its deployment.
func (r *fleetReport) checkSpareReplica(n *nodeReport) {
	replicas := n.vote.Replicas
	const onlyOne = "the master has only one replica, so it cannot grant or renew locks while either server is down"
	switch {
	case replicas.Attached < replicas.Expected:
		r.lacksSpareReplica = true
		r.addFinding(warning, n, "the master is connected to %d of its %s and will stop voting if another "+
			"disconnects. Start the missing replica or, if it was removed permanently, run %s --recount-replicas",
			replicas.Attached, display.Plural(int(replicas.Expected), "replica"), r.initCommand())
	case replicas.Online < replicas.Attached:
		r.lacksSpareReplica = true
		r.addFinding(warning, n, "a replica is still synchronizing and cannot take over from another server yet")
	case replicas.Online > 1:
	case quorum.Majority(n.layout.N) == n.layout.N:
		// A promoted master does not know how many servers there were, so the previous master may still be down.
		r.lacksSpareReplica = true
		r.addFinding(warning, n, onlyOne+". Restore or add a third server")
	default:
		r.addFinding(note, n, onlyOne)
	}
}
