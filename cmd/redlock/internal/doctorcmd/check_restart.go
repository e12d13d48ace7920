package doctorcmd

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// maxDelayToVoteAfterQuarantine is how long a running client may need to notice that a node's quarantine has ended, and
// to let the node vote again.
const maxDelayToVoteAfterQuarantine = 2 * time.Second

// computeRestartQuarantine computes the fleet's MaxTTL, and how long a restarted node would be barred from voting
// (its quarantine). Like the library, it uses the values stored on the voting nodes, or on all nodes if none
// votes.
func (r *fleetReport) computeRestartQuarantine() {
	anyVoting := slices.ContainsFunc(r.Nodes, (*nodeReport).hasCaughtUp)
	for _, n := range r.Nodes {
		if n.Epoch == nil || anyVoting && !n.hasCaughtUp() {
			continue
		}
		r.MaxTTL = max(r.MaxTTL, n.Epoch.MaxTTL)
		r.longestTTL = max(r.longestTTL, time.Duration(n.Epoch.MaxTTL), n.Epoch.longestTTLFromBeforeLowering)
		r.RestartQuarantine = display.Millis(r.quarantineWithoutLag() + longestLagOf(r.Nodes))
	}
	// A node's own record may state a shorter quarantine than the other nodes require. The longer one applies.
	for _, n := range r.Nodes {
		epoch := n.Epoch
		if epoch == nil || epoch.CaughtUp || epoch.quarantineLength == 0 {
			continue
		}
		// The node's record has the lag already, unless a roll call has ended that. A new MaxTTL replaces the length.
		needed := r.quarantineWithoutLag()
		if epoch.MaxTTL != r.MaxTTL {
			needed += n.failoverLag()
		}
		sinceStart := epoch.quarantineLength + epoch.timeSinceQuarantineEnded
		epoch.QuarantineLeft = max(epoch.QuarantineLeft, display.Millis(needed-sinceStart))
	}
}

// quarantineWithoutLag returns how long a master without replicas would be in quarantine if it restarted now.
func (r *fleetReport) quarantineWithoutLag() time.Duration {
	return max(r.longestTTL, connect.DefaultMaxTTL)
}

// longestLagOf returns the longest failover lag of any of the nodes.
func longestLagOf(nodes []*nodeReport) (longest time.Duration) {
	for _, n := range nodes {
		longest = max(longest, n.failoverLag())
	}
	return longest
}

// addNoteOnRestartQuarantine adds a note on how long a node would be in quarantine if it restarted now.
func (r *fleetReport) addNoteOnRestartQuarantine() {
	maxTTL := time.Duration(r.MaxTTL)
	quarantine := time.Duration(r.RestartQuarantine)
	if r.restartAwaitsSilentNode {
		r.addFleetFinding(warning, "MaxTTL is %v, but a restart or failover now stops all new locks for up to %s: "+
			"while a node is down or unusable, too few others vote to copy the long locks, so those must expire first. "+
			"Bring that node back, or see docs/operations.md#non-voting-nodes", maxTTL, display.Duration(quarantine))
		return
	}
	length := "MaxTTL is %v, and a node that restarts now sits out %v"
	if r.hasVoters() {
		length = "MaxTTL is %v, and a voter that fails over, moves or restarts now sits out up to %v"
		r.addFleetFinding(note, "a voter's quarantine lasts only about %v if a roll call ends its lag. "+
			"That takes Redis 7, a running client, and an answer from every server of the cluster, replicas included",
			r.quarantineWithoutLag())
	}
	switch {
	case r.longestTTL > max(maxTTL, connect.DefaultMaxTTL):
		r.addFleetFinding(note, length+": locks from before MaxTTL was lowered may be that long. "+
			"This ends when they must be over. If you are sure that there are none, see docs/operations.md#maxttl",
			maxTTL, quarantine)
	case maxTTL > connect.DefaultMaxTTL:
		r.addFleetFinding(note, length+". If that is too long, run, for instance, %s %v. "+
			"Longer locks are still granted, but at risk if every node that has one loses it", maxTTL, quarantine, r.maxTTLCommand(), connect.DefaultMaxTTL)
	case maxTTL < connect.DefaultMaxTTL:
		r.addFleetFinding(note, length+". Locks with the default TTL count as long locks, which cost the nodes more: "+
			"to change that, run %s %v",
			maxTTL, quarantine, r.maxTTLCommand(), connect.DefaultMaxTTL)
	default:
		r.addFleetFinding(note, length, maxTTL, quarantine)
	}
}

// checkSafeToRestart decides whether one more node may be restarted or replaced now, and adds a note that says so.
func (r *fleetReport) checkSafeToRestart() {
	maxTTL := time.Duration(r.MaxTTL)
	voting := slices.DeleteFunc(slices.Clone(r.Nodes), func(n *nodeReport) bool { return n.State != stateVoting })
	safe := len(voting) == len(r.Nodes)
	// A node that has restarted lacks the locks that are currently held. Each holder writes its lock there again
	// with its next renewal. Until then, the lock would be lost if one more node failed.
	restoreTime := r.longestTTL/3 + maxDelayToVoteAfterQuarantine
	for _, n := range voting {
		epoch := n.Epoch
		// A node can have missed locks only if other nodes were voting before it. If all nodes came back together,
		// no lock was granted in the meantime.
		returnedAfterOthers := slices.ContainsFunc(voting, func(other *nodeReport) bool {
			return other.layout.Group == n.layout.Group &&
				other.Epoch.timeSinceQuarantineEnded > epoch.timeSinceQuarantineEnded+maxDelayToVoteAfterQuarantine
		})
		switch {
		case epoch.MaxTTL != r.MaxTTL:
			r.addFinding(problem, n, "has a MaxTTL of %v, and others have %v: "+
				"run %s with the one that all should have", time.Duration(epoch.MaxTTL), maxTTL, r.maxTTLCommand())
		case epoch.timeSinceQuarantineEnded < restoreTime && returnedAfterOthers:
			safe = false
			r.addFinding(warning, n, "votes again, and held locks are still coming back to it: for another %s",
				display.Duration(restoreTime-epoch.timeSinceQuarantineEnded))
		case r.longestTTL > maxTTL && epoch.longestTTLFromBeforeLowering <= maxTTL:
			safe = false
			r.addFinding(warning, n,
				"lacks the locks from before MaxTTL was lowered, and does not get them back: let their holders end first")
		}
	}
	r.SafeToRestart = safe && !r.hasFinding(problem) && !r.masterIsIndispensable && !r.restartLosesLongLocks &&
		!r.lacksSpareReplica
	switch {
	case r.hasVoters():
		r.addNoteOnNextMaster(restoreTime)
	case r.lacksSpareReplica:
		r.addFleetFinding(note, "do not restart, replace or fail over another server yet")
	case r.SafeToRestart && slices.ContainsFunc(r.Nodes, (*nodeReport).needsReplicas):
		r.addFleetFinding(note, "the next server may be restarted, replaced or failed over now, "+
			"if all clients list these nodes. Ask again before each further one")
	case r.SafeToRestart:
		r.addFleetFinding(note, "the next node may be restarted or replaced now, if all clients list these nodes")
	default:
		r.addFleetFinding(note, "do not restart or replace another node yet")
	}
}

// addNoteOnNextMaster says when the next master of a cluster may be restarted. restoreTime is how long held locks
// need to come back to a node after its quarantine.
func (r *fleetReport) addNoteOnNextMaster(restoreTime time.Duration) {
	const notYet = "do not restart or fail over another master yet"
	var longestLeft display.Millis
	for _, n := range r.Nodes {
		if n.State == stateQuarantined {
			longestLeft = max(longestLeft, n.Epoch.QuarantineLeft)
		}
	}
	onlyQuarantinesRemain := countNodes(r.Nodes, stateVoting, stateQuarantined) == len(r.Nodes) &&
		!r.hasFinding(problem) && !r.masterIsIndispensable && !r.lacksSpareReplica
	switch {
	case r.SafeToRestart:
		r.addFleetFinding(note, "the next master may be restarted or failed over now, which takes the votes of all "+
			"its voters. Ask again before each further one")
	case onlyQuarantinesRemain && longestLeft > 0:
		r.addFleetFinding(note, notYet+": ask again in %s, when all voters vote and have the held locks again",
			display.Duration(time.Duration(longestLeft)+restoreTime))
	default:
		r.addFleetFinding(note, notYet)
	}
}
