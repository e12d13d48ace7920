package benchcmd

import (
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/redis/address"
)

// summarize states the result of a complete comparison in one sentence.
func (r *report) summarize() string {
	setupCount := len(r.Comparison) / len(callerCounts)
	oneCaller := r.Comparison[setupCount-1]
	manyCallers := r.Comparison[len(r.Comparison)-1]

	nodes := display.Plural(len(r.Nodes), "node")
	if r.Source != givenNodes {
		nodes = display.Plural(len(r.Nodes), string(r.Source)+" node")
	}
	failure := "node failure"
	if unavailable := len(r.Nodes) - len(usableNodes(r.Nodes)); unavailable > 0 {
		nodes += fmt.Sprintf(" (%d unavailable)", unavailable)
		failure = "further node failure"
	}
	tolerated := "no " + failure
	if oneCaller.ToleratedFailures > 0 {
		tolerated = display.Plural(oneCaller.ToleratedFailures, failure)
		if slices.ContainsFunc(r.Nodes, nodeStatus.hasUnknownCoverage) {
			tolerated += " (if " + fullCoverageSetting + " is no)"
		}
	}
	return fmt.Sprintf("On %s, redlock tolerates %s and has %s the throughput of a plain SET NX lock with 1 caller, and %s with %d callers.",
		nodes, tolerated, formatRatio(oneCaller.Ratio), formatRatio(manyCallers.Ratio), manyCallers.Callers)
}

// notes returns what a reader needs to know to interpret the tables.
func (r *report) notes() []string {
	notes := []string{"LOCKS/S counts lock/unlock cycles. VS PLAIN is the throughput relative to the plain lock. " +
		"P50 and P99 are the time to acquire a lock."}
	notes = append(notes, r.deploymentNotes()...)
	for _, status := range r.Nodes {
		if !status.isUsable() {
			notes = append(notes, fmt.Sprintf("Node %s is unavailable: %s", status.Name, status.Error))
		}
	}
	if r.PlainConnections < maxCallers {
		notes = append(notes, fmt.Sprintf("The server's maxclients limits the plain lock to %s, which can slow it down.",
			display.Plural(r.PlainConnections, "connection")))
	}
	if r.UnconfirmedReleases > 0 {
		notes = append(notes, fmt.Sprintf("A quorum did not confirm %s in time: the nodes or this machine are overloaded.",
			display.Plural(r.UnconfirmedReleases, "release")))
	}
	return notes
}

// deploymentNotes returns the caveats that depend on the kind of nodes.
func (r *report) deploymentNotes() []string {
	var notes []string
	switch r.Source {
	case embeddedNodes:
		notes = append(notes, "These are not real Redis numbers: embedded nodes emulate Redis in this process and run scripts "+
			"far more slowly. Use --local to start redis-server processes, or --nodes to measure your own servers.")
	case localNodes:
		notes = append(notes, "The servers share this machine's CPUs with the callers, and have no network latency or persistence.")
	}
	usable := usableNodes(r.Nodes)
	if slices.ContainsFunc(usable, func(n connect.Node) bool { return n.Topology == address.Sentinel }) {
		notes = append(notes, "A master behind Sentinel is one node. TOLERATES does not count recovery by failover.")
	}
	if slices.ContainsFunc(usable, connect.Node.IsVoter) {
		notes = append(notes, "On a cluster each node is a hash slot, and nodes on the same master fail together. "+
			"redlock doctor shows their placement.")
	}
	if slices.ContainsFunc(r.Nodes, nodeStatus.requiresFullCoverage) {
		notes = append(notes, fullCoverageSetting+" is yes, so one failed master stops the whole cluster until a replica "+
			"takes over. TOLERATES counts that as an outage. Set "+fullCoverageSetting+" to no on every server.")
	}
	if groups := len(splitIntoGroups(r.Nodes)); groups > 1 {
		notes = append(notes, fmt.Sprintf("The nodes form %d groups, and each lock uses one group. "+
			"TOLERATES applies to the group that tolerates the fewest failures.", groups))
	}
	if r.isBestEffort {
		notes = append(notes, "Best-effort mode has no restart guard and no fencing tokens. "+
			"A cluster or proxy counts as one node.")
	}
	return notes
}
