package doctorcmd

import (
	"errors"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/quorum"
)

// This file reports on the replicas of a master behind Sentinel, without which it has no vote (R9).

// checkReplicas reports replicas that are missing or still get their copy. It returns stateVoting unless they keep
// the node from voting.
func (r *fleetReport) checkReplicas(n *nodeReport) nodeState {
	abstention, replicas := n.vote.Abstention, n.vote.Replicas
	// A master without a valid epoch names only that fault, but no quarantine would give it a vote.
	isAlone := n.needsReplicas() && replicas.Attached == 0
	switch {
	case isAlone, errors.Is(abstention, nodeerror.ErrNoReplica):
		r.addFinding(problem, n, "has no vote, because no replica follows it, and Sentinel may have made one a master: "+
			"start a replica, or list the server by its own address if it has none")
		return stateUnusable
	case errors.Is(abstention, nodeerror.ErrReplicaMissing):
		r.addFinding(problem, n, "has no vote, because only %d of its %d replicas follow it, and Sentinel may have made "+
			"one of the others a master: start them, or if they are gone for good, run %s --recount-replicas",
			replicas.Attached, replicas.Expected, r.initCommand())
		return stateUnusable
	case errors.Is(abstention, nodeerror.ErrReplicaSyncing):
		r.addFinding(warning, n, "has no vote until a replica that is still getting its copy has it")
		return stateSyncing
	case n.needsReplicas():
		r.checkSpareReplica(n)
	}
	return stateVoting
}

// checkSpareReplica reports a master that has enough replicas, but should not lose another server of its deployment.
func (r *fleetReport) checkSpareReplica(n *nodeReport) {
	replicas := n.vote.Replicas
	const onlyOne = "has only one replica, and neither grants nor renews locks while either server is away"
	switch {
	case replicas.Attached < replicas.Expected:
		r.lacksSpareReplica = true
		r.addFinding(warning, n, "has %d of its %s, and no vote if it loses another: start the missing one, "+
			"or if it is gone for good, run %s --recount-replicas",
			replicas.Attached, display.Plural(int(replicas.Expected), "replica"), r.initCommand())
	case replicas.Online < replicas.Attached:
		r.lacksSpareReplica = true
		r.addFinding(warning, n, "a replica is still getting its copy, and cannot stand in for another server yet")
	case replicas.Online > 1:
	case quorum.Majority(n.layout.N) == n.layout.N:
		// A promoted master does not know how many servers its deployment had, so its old master may be the one that is away.
		r.lacksSpareReplica = true
		r.addFinding(warning, n, onlyOne+": bring back the third server, or add one")
	default:
		r.addFinding(note, n, onlyOne)
	}
}
