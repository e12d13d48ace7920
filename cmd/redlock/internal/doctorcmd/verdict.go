package doctorcmd

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/quorum"
)

// outcome says whether locks can be acquired on the nodes of one group.
type outcome struct {
	Verdict verdict `json:"verdict"`
	// Summary is the sentence that explains the verdict.
	Summary string `json:"text"`
	// Usable is true if a majority of the nodes can vote now.
	Usable bool `json:"usable"`
	// Voting is the number of nodes that can vote now.
	Voting   int `json:"voting"`
	Majority int `json:"majority"`
}

// verdict is the overall result for a fleet.
type verdict string

const (
	// verdictOK means that a majority votes, and there is neither a problem nor a warning.
	verdictOK verdict = "ok"
	// verdictWarnings means that a majority votes, and there are warnings but no problems.
	verdictWarnings verdict = "ok, with warnings"
	// verdictNew means that all nodes are usable but uninitialized.
	verdictNew verdict = "new"
	// verdictDegraded means that a majority votes, or will after its first quarantine, but some node has a problem.
	verdictDegraded verdict = "degraded"
	// verdictWaiting means that a majority will vote once quarantines are over.
	verdictWaiting verdict = "waiting"
	// verdictFailing means that an operator must act: applications cannot start, or no majority will ever vote.
	verdictFailing verdict = "failing"
)

// verdictsWorstFirst orders the verdicts of several groups.
var verdictsWorstFirst = []verdict{verdictFailing, verdictWaiting, verdictDegraded, verdictNew, verdictWarnings, verdictOK}

// isHealthy reports whether the verdict leads to exit status 0.
func (v verdict) isHealthy() bool { return v == verdictOK || v == verdictWarnings || v == verdictNew }

// decideVerdict sets the outcome of each group, and makes the worst one that of the report.
func (r *fleetReport) decideVerdict() {
	var outcomes []outcome
	for _, fleet := range r.fleets() {
		o := outcome{Majority: quorum.Majority(len(fleet)), Voting: countNodes(fleet, stateVoting, stateCatchingUp)}
		o.Usable = o.Voting >= o.Majority
		o.Verdict, o.Summary = r.verdictOf(fleet, o)
		outcomes = append(outcomes, o)
	}
	r.outcome = slices.MinFunc(outcomes, compareWorstFirst)
	if len(outcomes) == 1 {
		return
	}
	r.Groups = outcomes
	if slices.ContainsFunc(outcomes, func(o outcome) bool { return o != r.outcome }) {
		r.Summary = fmt.Sprintf("group %d (least healthy of %d): %s",
			slices.Index(outcomes, r.outcome), len(outcomes), r.Summary)
	} else {
		r.Summary = fmt.Sprintf("all %d groups: %s", len(outcomes), r.Summary)
	}
}

func compareWorstFirst(a, b outcome) int {
	byVerdict := slices.Index(verdictsWorstFirst, a.Verdict) - slices.Index(verdictsWorstFirst, b.Verdict)
	return cmp.Or(byVerdict, a.Voting-b.Voting)
}

// describeVotes returns a phrase such as "2 of 3 nodes voting, 2 required".
func (o outcome) describeVotes(fleetSize int) string {
	return fmt.Sprintf("%d of %d nodes voting, %d required", o.Voting, fleetSize, o.Majority)
}

// verdictOf returns the verdict for one fleet whose votes have been counted, and the sentence that explains it.
func (r *fleetReport) verdictOf(fleet []*nodeReport, counted outcome) (verdict, string) {
	votes := counted.describeVotes(len(fleet))
	votingEventually := counted.Voting + countNodes(fleet, stateQuarantined, stateNew, stateRestarted, stateMoving, stateSyncing)
	switch {
	case slices.ContainsFunc(fleet, func(n *nodeReport) bool { return n.makesNewLockerFail }):
		return verdictFailing, fmt.Sprintf("NEW CLIENTS CANNOT START with this configuration (for clients that are "+
			"already running: %s)", votes)
	case counted.Usable:
		return r.verdictWithQuorum(fleet, counted)
	case votingEventually < counted.Majority && votingEventually+countWaitingForCluster(fleet) >= counted.Majority:
		// A cluster whose creation was abandoned looks the same, so the verdict must not tell a script to wait.
		return verdictFailing, fmt.Sprintf("NO QUORUM (%s). Locks cannot be acquired because the cluster is down or "+
			"incomplete. If it is being created or is failing over, run doctor again in a few seconds", votes)
	case votingEventually < counted.Majority:
		return verdictFailing, fmt.Sprintf("NO QUORUM (%s). "+
			"Locks cannot be acquired until the reported problems are fixed", votes)
	case countNodes(fleet, stateNew) == len(fleet):
		return r.verdictOfNewFleet(fleet)
	}
	return verdictWaiting, r.describeWaitForQuorum(fleet, counted)
}

// verdictWithQuorum returns the verdict and its explanation for a fleet that can grant locks now.
func (r *fleetReport) verdictWithQuorum(fleet []*nodeReport, counted outcome) (verdict, string) {
	details := fmt.Sprintf("(%s, failure tolerance %d)", counted.describeVotes(len(fleet)), counted.Voting-counted.Majority)
	if r.hasFinding(problem) {
		return verdictDegraded, "quorum available, but problems were found " + details
	}
	summary := "quorum available " + details
	if r.hasFinding(warning) {
		return verdictWarnings, summary
	}
	return verdictOK, summary
}

// verdictOfNewFleet returns the verdict and its explanation for a fleet whose nodes are all uninitialized.
func (r *fleetReport) verdictOfNewFleet(fleet []*nodeReport) (verdict, string) {
	allNodesAre, haveLostData := fmt.Sprintf("all %d nodes are", len(fleet)), "have lost their data"
	if len(fleet) == 1 {
		allNodesAre, haveLostData = "the node is", "has lost its data"
	}
	if r.hasFinding(problem) {
		// The library cannot detect an unsafe ?cluster_node_timeout= or a restricted default user, so doctor must fail
		// even before the first lock.
		return verdictDegraded, fmt.Sprintf("%s uninitialized, and problems were found. Fix the "+
			"problems before acquiring the first lock", allNodesAre)
	}
	summary := fmt.Sprintf("%s new or %s. The first lock will be delayed by a quarantine of at least %v",
		allNodesAre, haveLostData, shortestFirstQuarantine(fleet))
	if slices.ContainsFunc(fleet, func(n *nodeReport) bool { return n.needsForcedInit }) {
		return verdictNew, summary
	}
	// Without the prefix, init would mistake all other keys for locks.
	initCommand := r.initCommand() + keyspace.PrefixFlag(r.keyPrefix)
	return verdictNew, fmt.Sprintf("%s. If no client holds a lock, run %s to skip the quarantine", summary, initCommand)
}

// describeWaitForQuorum explains verdictWaiting: what must happen before the fleet has a quorum.
func (r *fleetReport) describeWaitForQuorum(fleet []*nodeReport, counted outcome) string {
	votes := counted.describeVotes(len(fleet))
	if wait, known := timeUntilVotesReturn(fleet, counted.Majority-counted.Voting); known {
		length := display.Duration(wait)
		if r.hasVoters() {
			length += " at most" // A roll call may end the failover lag early (docs/internals/rules.md#roll-call).
		}
		return fmt.Sprintf("locks cannot be acquired for another %s because nodes are quarantined "+
			"(%s)", length, votes)
	}
	if slices.ContainsFunc(fleet, func(n *nodeReport) bool { return n.State != stateVoting && r.longLockWaitOf(n) > 0 }) {
		return fmt.Sprintf("locks cannot be acquired until all nodes respond or "+
			"all long locks are certain to have expired (%s)", votes)
	}
	if countNodes(fleet, stateSyncing) > 0 {
		return fmt.Sprintf("locks cannot be acquired until the replicas have synchronized and "+
			"any quarantines have ended (%s)", votes)
	}
	return fmt.Sprintf("locks cannot be acquired until the nodes complete a quarantine, "+
		"which starts with the next lock request (%s)", votes)
}

// shortestFirstQuarantine returns how long the first lock waits on new nodes. It leaves out the lag of voters, which a
// roll call may end.
func shortestFirstQuarantine(fleet []*nodeReport) time.Duration {
	masters := slices.DeleteFunc(slices.Clone(fleet), func(n *nodeReport) bool { return n.Voter != nil })
	return connect.DefaultMaxTTL + longestLagOf(masters)
}

// timeUntilVotesReturn returns how long it takes until missingVotes nodes have left quarantine. It returns false if
// the time is unknown, because that takes nodes whose quarantine has not begun.
func timeUntilVotesReturn(fleet []*nodeReport, missingVotes int) (wait time.Duration, known bool) {
	var quarantinesLeft []time.Duration
	for _, n := range fleet {
		if n.State == stateQuarantined {
			quarantinesLeft = append(quarantinesLeft, time.Duration(n.Epoch.QuarantineLeft))
		}
	}
	if missingVotes > len(quarantinesLeft) {
		return 0, false
	}
	slices.Sort(quarantinesLeft)
	return quarantinesLeft[missingVotes-1], true
}
