package doctorcmd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeerror"
)

// This file asks a node whether it votes, and explains the answer. The rule itself is in check-vote.lua alone.

// askVote records the node's answer for a Locker with these flags.
func (n *nodeReport) askVote(ctx context.Context, client *redis.Client) {
	rules := n.rules
	rules.Witness = n.needsWitness()
	n.vote, n.voteErr = connect.AskVote(ctx, client, rules, n.evictionState())
	if explained, _ := nodeerror.Explain(n.voteErr); errors.Is(explained, nodeerror.ErrConfig) {
		n.voteErr = explained // The explanation names the server setting to change.
	}
	n.ExpectedReplicas = n.vote.Replicas.Expected
	if n.Epoch == nil {
		return
	}
	vote, err := n.vote, n.voteErr
	if errors.Is(vote.Abstention, nodeerror.ErrLayout) {
		// Only a client with the recorded layout is told whether the epoch is valid.
		rules.N = n.Epoch.layout.N
		rules.Groups = n.Epoch.layout.Groups
		rules.Group = n.Epoch.layout.Group
		vote, err = connect.AskVote(ctx, client, rules, n.evictionState())
	}
	if err == nil && !errors.Is(vote.Abstention, nodeerror.ErrReplica) {
		n.Epoch.Current = !errors.Is(vote.Abstention, nodeerror.ErrNoValidEpoch)
	}
}

// checkVote adds a finding if the node has said that it does not vote. It returns the node's state, assuming nothing
// else is wrong.
func (r *fleetReport) checkVote(n *nodeReport) nodeState {
	abstention := n.vote.Abstention
	switch {
	case n.voteErr != nil:
		return r.addProblemUnlessUnusable(n, n.voteErr)
	case errors.Is(abstention, nodeerror.ErrReplica), errors.Is(abstention, nodeerror.ErrEvictsUnguarded):
		return r.addProblemUnlessUnusable(n, abstention)
	case errors.Is(abstention, nodeerror.ErrLayout) && n.Epoch != nil:
		r.addLayoutProblem(n)
		return stateUnusable
	}
	if state := r.checkReplicas(n); state != stateVoting {
		return state
	}
	switch {
	case n.Epoch == nil:
		if slices.ContainsFunc(r.Nodes, func(other *nodeReport) bool { return other.Epoch != nil }) {
			r.addFinding(warning, n, "the node is uninitialized while other nodes are in use, so it is either new or "+
				"has lost its data. Its quarantine starts with the next lock request")
		}
		return stateNew
	case errors.Is(abstention, nodeerror.ErrNoValidEpoch):
		r.addWarningOfNextQuarantine(n, n.causesOfInvalidEpoch())
		return stateRestarted
	case errors.Is(abstention, nodeerror.ErrEvicted):
		r.addWarningOfNextQuarantine(n, "has evicted keys or had eviction enabled")
		return stateRestarted
	case abstention != nil:
		return r.checkQuarantine(n)
	}
	return stateVoting
}

// addProblemUnlessUnusable reports an error that keeps the node from voting. If another check has found the node
// unusable, the error would only repeat that finding.
func (r *fleetReport) addProblemUnlessUnusable(n *nodeReport, err error) nodeState {
	if n.State != stateUnusable {
		r.addFinding(problem, n, "%v", nodeerror.ForHashSlot(err))
	}
	return stateUnusable
}

// addLayoutProblem reports a node whose other clients have another number of nodes or groups.
func (r *fleetReport) addLayoutProblem(n *nodeReport) {
	n.makesNewLockerFail = true
	recorded := n.Epoch.layout
	if n.Voter != nil || n.layout.Groups > 1 || recorded.Groups > 1 {
		r.addFinding(problem, n, "%s", connect.DescribeMismatch(recorded, n.layout, n.space))
		return
	}
	r.addFinding(problem, n, "other clients of this node are configured with %d nodes, but this command was given %d. "+
		"All clients must use the same node list",
		n.Epoch.FleetSize, n.layout.N)
}

// causesOfInvalidEpoch says what may have happened to a node whose epoch is not valid any more.
func (n *nodeReport) causesOfInvalidEpoch() string {
	switch {
	case n.Voter != nil:
		return "has failed over, migrated or restarted"
	case n.needsReplicas():
		return "has failed over, restarted or lost contact with its replicas"
	}
	return "has restarted, failed over or lost its data"
}

// noCopyOfLongLocks says why a node waits beyond its quarantine, and what ends that.
const noCopyOfLongLocks = "cannot copy the long locks while too few nodes are voting and another node is not " +
	"responding. Restore the unresponsive node with its data, or see docs/operations.md#non-voting-nodes"

// addWarningOfNextQuarantine reports a node whose quarantine is due, and has not begun yet.
func (r *fleetReport) addWarningOfNextQuarantine(n *nodeReport, cause string) {
	if wait := r.longLockWaitOf(n); wait > 0 {
		r.addFinding(warning, n, "the node %s since it was last used. It will not vote for up to %s after the next "+
			"lock request, because it "+noCopyOfLongLocks, cause, display.Duration(wait))
		return
	}
	length := (r.quarantineWithoutLag() + n.failoverLag()).String()
	if n.Voter != nil {
		length = "up to " + length // A roll call may end the failover lag early (docs/internals/rules.md#roll-call).
	}
	r.addFinding(warning, n, "the node %s since it was last used. A quarantine of %s starts with the next lock request",
		cause, length)
}

// checkQuarantine adds a finding about a node that has a valid epoch but has not caught up, and returns its state.
func (r *fleetReport) checkQuarantine(n *nodeReport) nodeState {
	epoch := n.Epoch
	left := display.Duration(time.Duration(epoch.QuarantineLeft))
	switch {
	case epoch.awaitsUnresponsiveNode && epoch.timeSinceQuarantineEnded < 0:
		r.addFinding(warning, n, "the node is quarantined and will not vote for up to %s, because it "+noCopyOfLongLocks, left)
	case epoch.awaitsUnresponsiveNode:
		r.addFinding(warning, n, "the quarantine has ended, but the node "+noCopyOfLongLocks+". Otherwise, this "+
			"node resumes voting in %s, when the long locks are certain to have expired", left)
	case errors.Is(n.vote.Abstention, nodeerror.QuarantineAfterEviction(n.vote.QuarantineLeft)):
		r.addFinding(warning, n, "quarantined for another %s, or longer if more keys are evicted. The node may have "+
			"lost locks because it has evicted keys or had eviction enabled", left)
	case n.Voter != nil && epoch.quarantineLength >= r.quarantineWithoutLag()+n.failoverLag() && epoch.QuarantineLeft > 0:
		r.addFinding(warning, n, "quarantined for another %s, or less if a running client can reach every server "+
			"in the cluster. The node is new or %s, so it may be missing locks", left, n.causesOfInvalidEpoch())
	case epoch.QuarantineLeft > 0:
		r.addFinding(warning, n, "quarantined for another %s. The node is new or %s, so it may be missing locks",
			left, n.causesOfInvalidEpoch())
	case longLockTTLOf(r.fleets()[n.layout.Group]) > 0:
		r.addFinding(warning, n, "catching up after quarantine: long locks have not been copied from the other nodes "+
			"yet. Do not restart another node until this is complete. A running client copies them within seconds if "+
			"its ACL user can read and write all lock keys. If no such client is running, "+
			"acquire any lock as a user with those permissions to trigger the copy")
		return stateCatchingUp
	default:
		r.addFinding(warning, n, "catching up after quarantine: fencing tokens have not been synchronized with the "+
			"other nodes yet. Do not restart another node until this is complete. A running client synchronizes them "+
			"within seconds. If no client is running, acquire any lock to trigger the synchronization")
		return stateCatchingUp
	}
	return stateQuarantined
}
