package doctorcmd

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/quorum"
)

// This file checks long locks, whose TTL exceeds the MaxTTL (R19). They can outlast a quarantine, so a restarted node
// copies them from other nodes. They are safe only while some node stores them.

// longLockTTLOf returns the longest TTL of a long lock that may exist in a fleet, or 0.
func longLockTTLOf(fleet []*nodeReport) (longest time.Duration) {
	for _, n := range fleet {
		if n.Epoch != nil {
			longest = max(longest, n.Epoch.longLockTTL)
		}
	}
	return longest
}

// hasCaughtUp reports whether the node has a valid epoch and a token floor, so that others may rely on its data.
func (n *nodeReport) hasCaughtUp() bool { return n.Epoch != nil && n.Epoch.Current && n.Epoch.CaughtUp }

// isUnresponsive reports whether the node would fail to respond, or return an error, while a Locker helps another node
// catch up. For a node that has caught up, the cases match check_voter in the Lua scripts.
func (n *nodeReport) isUnresponsive() bool {
	hasClusterError := n.Voter != nil && n.Voter.fault != nil
	if !n.Reachable || n.Role == "slave" || hasClusterError || n.voteErr != nil {
		return true
	}
	abstention := n.vote.Abstention
	if abstention == nil {
		return n.refusesWrites
	}
	lacksReplicas := errors.Is(abstention, nodeerror.ErrReplicaMissing) || errors.Is(abstention, nodeerror.ErrReplicaSyncing)
	return lacksReplicas && n.hasCaughtUp()
}

// longLockWaitOf returns how long a node has no vote from the beginning of a quarantine, if it gets no copy of the long
// locks. The result is 0 if it gets one, or if the quarantine outlasts them. As in the library, a copy needs so many
// other voting nodes that every majority includes one, or else an answer from every node.
func (r *fleetReport) longLockWaitOf(n *nodeReport) time.Duration {
	fleet := r.fleets()[n.layout.Group]
	ttl := longLockTTLOf(fleet)
	if n.guardOff || n.isUnresponsive() || ttl <= r.quarantineWithoutLag() || !slices.ContainsFunc(fleet, (*nodeReport).isUnresponsive) {
		return 0
	}
	sources := 0
	for _, other := range fleet {
		if other != n && !other.isUnresponsive() && other.hasCaughtUp() && other.vote.Abstention == nil {
			sources++
		}
	}
	if sources > len(fleet)-quorum.Majority(len(fleet)) {
		return 0
	}
	return ttl + n.failoverLag()
}

// computeLongLockWaits adds the wait for long locks to the quarantines that have begun, and to that of a restart.
func (r *fleetReport) computeLongLockWaits() {
	for _, n := range r.Nodes {
		wait := r.longLockWaitOf(n)
		if wait == 0 {
			continue
		}
		r.restartAwaitsUnresponsiveNode = true
		r.RestartQuarantine = max(r.RestartQuarantine, display.Millis(wait))
		epoch := n.Epoch
		if epoch == nil || !epoch.Current || epoch.CaughtUp {
			continue
		}
		sinceStart := epoch.quarantineLength + epoch.timeSinceQuarantineEnded
		if left := display.Millis(wait - sinceStart); left > max(epoch.QuarantineLeft, 0) {
			epoch.awaitsUnresponsiveNode = true
			epoch.QuarantineLeft = left
		}
	}
}

// checkLongLocks reports whether one event could make all nodes of a fleet lose a long lock.
func (r *fleetReport) checkLongLocks(fleet []*nodeReport) {
	ttl := longLockTTLOf(fleet)
	first := fleet[0]
	if ttl == 0 || first.guardOff {
		return
	}
	restartRisk := first.whyRestartMayLoseLocks()
	if len(fleet) == 1 && first.Epoch.holdsLongLocks && restartRisk != "" {
		r.restartLosesLongLocks = true
	}
	level := warning
	var risk string
	switch {
	case !slices.ContainsFunc(fleet, func(n *nodeReport) bool { return !n.mayEvict() }):
		risk = "if it is evicted from every node that stores it. Set maxmemory-policy to noeviction"
	case len(fleet) > 1:
		level = note
		risk = "only if every node that stores it loses its copy. Restart nodes one at a time"
	case restartRisk != "":
		risk = "if the single node restarts, because " + restartRisk
	case first.Replicas > 0 || first.behindSentinel:
		risk = "if the single node fails over before the lock is replicated. Use three nodes"
	case first.Persistence.summary() == "aof always":
		level = note
		risk = "only if the single node loses its disk or is flushed"
	default:
		risk = "if the single node crashes before the lock is written to disk. " + persistenceAdvice
	}
	for _, n := range fleet {
		r.addFinding(level, n, "long locks (TTL above the MaxTTL) are in use, with TTLs of up to %s. Two clients "+
			"can hold the same long lock %s",
			display.Duration(ttl), risk)
	}
}

// whyRestartMayLoseLocks returns "" if the node is known to keep its locks in a planned restart, or can fail over first.
func (n *nodeReport) whyRestartMayLoseLocks() string {
	switch {
	case n.replaySkipsWrites || n.mayNotDryRun || n.replayProbeErr != nil:
		return "it may skip writes in its append-only file"
	case n.Replicas > 0 || n.behindSentinel:
		return ""
	case n.Persistence.summary() == "none":
		return "persistence is disabled. " + persistenceAdvice
	case n.Persistence.summary() == "":
		return "persistence may be disabled. " + persistenceAdvice
	}
	return ""
}

// persistenceAdvice explains how a single node can keep its long locks. It advises against a restart, because a server
// that first starts with appendonly yes ignores its snapshot and comes up empty.
const persistenceAdvice = "Use three nodes, or set appendonly yes and appendfsync always without restarting the " +
	"server (see docs/operations.md#persistence)"
