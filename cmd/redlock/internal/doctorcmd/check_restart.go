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
	if r.restartAwaitsUnresponsiveNode {
		r.addFleetFinding(warning, "MaxTTL is %v, but a restart or failover now would block all new locks for up to "+
			"%s. A node is down or unusable, which leaves too few voting nodes to copy long locks from, so those "+
			"locks would have to expire first. Restore that node, or see docs/operations.md#non-voting-nodes",
			maxTTL, display.Duration(quarantine))
		return
	}
	length := "MaxTTL is %v. A node that restarts now will be quarantined for %v"
	if r.hasVoters() {
		length = "MaxTTL is %v. A voter that fails over, migrates or restarts now will be quarantined for up to %v"
		r.addFleetFinding(note, "a voter's quarantine is shortened to about %v if a running client receives a "+
			"response from every server in the cluster, including replicas. "+
			"This requires Redis 7 or later",
			r.quarantineWithoutLag())
	}
	switch {
	case r.longestTTL > max(maxTTL, connect.DefaultMaxTTL):
		r.addFleetFinding(note, length+", because locks acquired before MaxTTL was lowered may last that long. The "+
			"quarantine returns to normal once those locks are certain to have expired. If you are sure that none are "+
			"held, see docs/operations.md#maxttl",
			maxTTL, quarantine)
	case maxTTL > connect.DefaultMaxTTL && slices.ContainsFunc(r.Nodes, (*nodeReport).mayFailOverBehindItsAddress):
		// Advice to lower MaxTTL would undo the stricter setup, which the nodes alone do not reveal.
		r.addFleetFinding(note, length+". Do not lower MaxTTL if you rely on "+
			"docs/servers.md#stricter-setup-for-two-replicas",
			maxTTL, quarantine)
	case maxTTL > connect.DefaultMaxTTL:
		r.addFleetFinding(note, length+". To shorten the quarantine, lower MaxTTL, for example with %s %v. A lock "+
			"with a longer TTL can still be acquired, but is at risk if every node that stores it loses its copy",
			maxTTL, quarantine, r.maxTTLCommand(), connect.DefaultMaxTTL)
	case maxTTL < connect.DefaultMaxTTL:
		r.addFleetFinding(note, length+". Locks with the default TTL are treated as long locks, which put more load "+
			"on the nodes. To avoid this, run %s %v",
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
			r.addFinding(problem, n, "MaxTTL is %v on this node but %v on other nodes. Run %s with the intended value",
				time.Duration(epoch.MaxTTL), maxTTL, r.maxTTLCommand())
		case epoch.timeSinceQuarantineEnded < restoreTime && returnedAfterOthers:
			safe = false
			r.addFinding(warning, n, "the node is voting again, "+
				"but held locks are still being restored to it (%s remaining)",
				display.Duration(restoreTime-epoch.timeSinceQuarantineEnded))
		case r.longestTTL > maxTTL && epoch.longestTTLFromBeforeLowering <= maxTTL:
			safe = false
			r.addFinding(warning, n,
				"locks acquired before MaxTTL was lowered are missing from this node and will not be restored. Wait "+
					"for their holders to finish before restarting another node")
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
		r.addFleetFinding(note, "it is safe to restart, replace or fail over one server now, provided that all "+
			"clients use this node list. Run doctor again before moving on to the next server")
	case r.SafeToRestart && r.Nodes[0].layout.N == 1 && longLockTTLOf(r.Nodes) > 0:
		r.addFleetFinding(note, "it is safe to restart one node now if it keeps its data, which includes long locks")
	case r.SafeToRestart:
		r.addFleetFinding(note, "it is safe to restart or replace one node now, "+
			"provided that all clients use this node list")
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
		r.addFleetFinding(note, "it is safe to restart or fail over one master now. All voters on that master will "+
			"temporarily stop voting. Run doctor again before moving on to the next master")
	case onlyQuarantinesRemain && longestLeft > 0:
		r.addFleetFinding(note, notYet+". Run doctor again in %s, when all voters will have left quarantine and held "+
			"locks will have been restored",
			display.Duration(time.Duration(longestLeft)+restoreTime))
	default:
		r.addFleetFinding(note, notYet)
	}
}
