package doctorcmd

import (
	"slices"
)

// diagnose checks each node and then the fleet as a whole, sorts the findings by severity, and sets the verdict.
func (r *fleetReport) diagnose() {
	r.Findings = []finding{} // An empty list must appear in JSON as [], not as null.
	if r.Nodes[0].trial != nil {
		r.diagnoseWithBestEffort()
	} else {
		r.runAllChecks()
	}
	worstFirst := []severity{problem, warning, note}
	slices.SortStableFunc(r.Findings, func(a, b finding) int {
		return slices.Index(worstFirst, a.Severity) - slices.Index(worstFirst, b.Severity)
	})
	r.decideVerdict()
}

// runAllChecks adds the findings about nodes that are used without best effort, and sets their states.
func (r *fleetReport) runAllChecks() {
	r.computeRestartQuarantine()
	r.computeLongLockWaits()
	for i := range r.Nodes {
		r.checkNode(i)
	}
	r.checkClocks()
	r.checkFleetSize()
	for _, fleet := range r.fleets() {
		r.checkSharedHosts(fleet)
		r.checkSharedMasters(fleet)
		r.checkLongLocks(fleet)
	}
	r.checkOtherNamespaces()
	switch {
	case r.Nodes[0].guardOff:
		r.addFleetFinding(note, "with ?guard=off, a node that restarts or is flushed votes immediately, so two "+
			"clients can hold the same lock. This setting is intended for testing and development")
	case r.MaxTTL != 0: // A fleet without a MaxTTL is new, and has no locks that a restart could endanger.
		r.addNoteOnRestartQuarantine()
		r.checkSafeToRestart()
	}
	r.offerBestEffort()
}

// fleets returns the nodes of each group.
func (r *fleetReport) fleets() [][]*nodeReport {
	return slices.Collect(slices.Chunk(r.Nodes, r.Nodes[0].layout.N))
}

// hasVoters reports whether any node is a hash slot of a Redis Cluster.
func (r *fleetReport) hasVoters() bool {
	return slices.ContainsFunc(r.Nodes, func(n *nodeReport) bool { return n.Voter != nil })
}

// countNodes returns how many of the nodes are in one of the given states.
func countNodes(nodes []*nodeReport, states ...nodeState) int {
	count := 0
	for _, n := range nodes {
		if slices.Contains(states, n.State) {
			count++
		}
	}
	return count
}
