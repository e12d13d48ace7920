package doctorcmd

import (
	"net"
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/quorum"
)

// These are the clock offsets from which the doctor reports a warning or a problem. A wrong clock is harmless
// while it runs steadily. But if it is corrected in one step, locks expire early or late by that step.
const (
	clockWarningOffset = time.Second
	clockProblemOffset = 30 * time.Second
)

// checkClocks reports nodes whose clock is wrong. It normally compares them with this machine's clock. If most
// nodes differ from this machine in the same direction, it compares them with their own median instead.
func (r *fleetReport) checkClocks() {
	var offsets []time.Duration
	for _, n := range r.Nodes {
		if n.clockMeasured {
			offsets = append(offsets, time.Duration(n.ClockOffset))
		}
	}
	slices.Sort(offsets)
	var reference time.Duration
	// Fewer than three clocks cannot outvote this machine's clock.
	if len(offsets) >= 3 && offsets[len(offsets)/2].Abs() >= clockWarningOffset {
		reference = offsets[len(offsets)/2]
		r.addFleetFinding(warning, "the local clock differs from the clocks of most of the nodes, which are %s",
			aheadOrBehind(reference))
	}
	for _, n := range r.Nodes {
		offset := time.Duration(n.ClockOffset) - reference
		if !n.clockMeasured || offset.Abs()-time.Duration(n.ClockError) < clockWarningOffset {
			continue
		}
		level := warning
		if offset.Abs() >= clockProblemOffset {
			level = problem
		}
		r.addFinding(level, n, "the clock is %s. Stepping the clock while locks are held makes them expire too early "+
			"or too late. To correct it safely, see docs/operations.md#correcting-a-clock",
			aheadOrBehind(offset))
	}
}

// aheadOrBehind formats a clock offset as a phrase such as "1.5s ahead".
func aheadOrBehind(offset time.Duration) string {
	size := offset.Abs().Round(100 * time.Millisecond).String()
	if offset > 0 {
		return size + " ahead"
	}
	return size + " behind"
}

// checkFleetSize warns about fewer than three nodes, which tolerate no failure. It also warns about an even number
// of nodes, which tolerates no more failures than one node fewer.
func (r *fleetReport) checkFleetSize() {
	first := r.Nodes[0]
	size := first.layout.N
	switch {
	case size == 1 && first.isClusterMemberListedAlone():
		// More URLs would not help. The node's own finding says what does.
	case size == 1 && first.Voter != nil:
		r.addFleetFinding(warning, "with ?voters=1, the voter is a single point of failure. Every restart, failover "+
			"or slot migration blocks its locks for the length of a quarantine, and held locks may be lost. Use three "+
			"voters on three different masters")
	case size < 3:
		r.addFleetFinding(warning, "a quorum requires %d of %d nodes, so no node failure can be tolerated. "+
			"Use three or five nodes", quorum.Majority(size), size)
	case size%2 == 0:
		r.addFleetFinding(warning, "%d nodes tolerate only %s, the same as %d nodes. Use %d or %d nodes",
			size, display.Plural(size-quorum.Majority(size), "failure"), size-1, size-1, size+1)
	}
}

// checkSharedHosts reports nodes of a fleet whose servers run on the same remote host, and would therefore fail
// together. Voters on one server are left to checkSharedMasters.
func (r *fleetReport) checkSharedHosts(fleet []*nodeReport) {
	for _, n := range fleet {
		host := remoteHostOf(n)
		sharesHost := func(other *nodeReport) bool {
			sharesMaster := n.Voter != nil && other.serverAddr() == n.serverAddr()
			return other != n && remoteHostOf(other) == host && !sharesMaster
		}
		if host != "" && slices.ContainsFunc(fleet, sharesHost) {
			r.addFinding(warning, n,
				"multiple nodes run on host %s, so a host failure affects all of them. "+
					"Run each node on a separate machine", host)
		}
	}
}

// remoteHostOf returns the host of a node's server, or "" if that is this machine or unknown.
func remoteHostOf(n *nodeReport) string {
	if isLocal(n.serverAddr()) {
		return ""
	}
	host, _, _ := net.SplitHostPort(n.serverAddr())
	return host
}

// isLocal reports whether an address is on this machine: a loopback address, or the path of a Unix socket.
func isLocal(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err != nil || host == "localhost" || net.ParseIP(host).IsLoopback()
}
