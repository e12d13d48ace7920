package doctorcmd

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
)

// catchUpDelay is how long a running client may need to let a node vote again after its quarantine has ended.
const catchUpDelay = 2 * time.Second

// computeRestartQuarantine derives the fleet's MaxTTL and the length of a quarantine in the same way as
// a catch-up does. The values of the voting nodes count, or those of all nodes if none votes.
func (r *fleetReport) computeRestartQuarantine() {
	isVoting := func(n *nodeReport) bool { return n.Epoch != nil && n.Epoch.Current && n.Epoch.CaughtUp }
	anyVoting := slices.ContainsFunc(r.Nodes, isVoting)
	var failoverLag time.Duration
	for _, n := range r.Nodes {
		if n.Epoch == nil || anyVoting && !isVoting(n) {
			continue
		}
		r.MaxTTL = max(r.MaxTTL, n.Epoch.MaxTTL)
		r.longestTTL = max(r.longestTTL, time.Duration(n.Epoch.MaxTTL), n.Epoch.longestOldTTL)
		failoverLag = max(failoverLag, n.Epoch.failoverLag)
		r.RestartQuarantine = display.Millis(max(r.longestTTL, connect.DefaultMaxTTL) + failoverLag)
	}
	// A node in quarantine may not know yet that the fleet requires a longer quarantine than its own epoch says.
	for _, n := range r.Nodes {
		epoch := n.Epoch
		if epoch != nil && !epoch.CaughtUp && epoch.quarantineLength > 0 {
			sinceStart := display.Millis(epoch.quarantineLength + epoch.sinceQuarantine)
			epoch.QuarantineLeft = max(epoch.QuarantineLeft, r.RestartQuarantine-sinceStart)
		}
	}
}

// noteRestartQuarantine adds a note on how long a node would be in quarantine if it restarted now.
func (r *fleetReport) noteRestartQuarantine() {
	maxTTL := time.Duration(r.MaxTTL)
	quarantine := time.Duration(r.RestartQuarantine)
	const length = "MaxTTL is %v, and a node that restarts now sits out %v"
	switch {
	case r.longestTTL > max(maxTTL, connect.DefaultMaxTTL):
		r.addFleetFinding(note, length+": locks from before MaxTTL was lowered may be that long. "+
			"This ends when they must be over. If you are sure that there are none, run redis-cli del %s on every node",
			maxTTL, quarantine, keyspace.TTLs)
	case maxTTL > connect.DefaultMaxTTL:
		r.addFleetFinding(note, length+". If that is too long, give all clients shorter TTLs and run, for instance, "+
			"redlock init --max-ttl %v", maxTTL, quarantine, connect.DefaultMaxTTL)
	case maxTTL < connect.DefaultMaxTTL:
		r.addFleetFinding(note, length+". Clients with the default TTL are refused until you run redlock init --max-ttl %v",
			maxTTL, quarantine, connect.DefaultMaxTTL)
	default:
		r.addFleetFinding(note, length, maxTTL, quarantine)
	}
}

// checkSafeToRestart decides whether one more node may be restarted or replaced now, and adds a note that says so.
func (r *fleetReport) checkSafeToRestart() {
	maxTTL := time.Duration(r.MaxTTL)
	voters := slices.DeleteFunc(slices.Clone(r.Nodes), func(n *nodeReport) bool { return n.State != stateVoting })
	safe := len(voters) == len(r.Nodes)
	// A holder restores its lock on a returned node with its next renewal. Until then, the lock would be
	// lost if one more node failed.
	restoreTime := r.longestTTL/3 + catchUpDelay
	for _, n := range voters {
		epoch := n.Epoch
		// If all nodes returned together, no lock was granted meanwhile, and none of them has missed a lock.
		returnedAfterOthers := slices.ContainsFunc(voters, func(other *nodeReport) bool {
			return other.Epoch.sinceQuarantine > epoch.sinceQuarantine+catchUpDelay
		})
		switch {
		case epoch.MaxTTL != r.MaxTTL:
			r.addFinding(problem, n, "has a MaxTTL of %v, and others have %v: "+
				"run redlock init --max-ttl with the one that all should have", time.Duration(epoch.MaxTTL), maxTTL)
		case epoch.sinceQuarantine < restoreTime && returnedAfterOthers:
			safe = false
			r.addFinding(warning, n, "votes again, and held locks are still coming back to it: for another %s",
				display.Duration(restoreTime-epoch.sinceQuarantine))
		case r.longestTTL > maxTTL && epoch.longestOldTTL <= maxTTL:
			safe = false
			r.addFinding(warning, n,
				"lacks the locks from before MaxTTL was lowered, and does not get them back: let their holders end first")
		}
	}
	r.SafeToRestart = safe && !r.hasFinding(problem)
	if r.SafeToRestart {
		r.addFleetFinding(note, "the next node may be restarted or replaced now, if all clients list these nodes")
	} else {
		r.addFleetFinding(note, "do not restart or replace another node yet")
	}
}
