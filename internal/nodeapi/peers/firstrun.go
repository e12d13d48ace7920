package peers

import "time"

// firstRun tells the first run of a fleet from a loss of data that this client has seen. No vote depends on it: it
// only decides what the user is told.
type firstRun struct {
	// hasVoted has an entry for each node that has reported. It is true once the node has voted.
	hasVoted map[*Member]bool
	// latestFirstReportAt is when the last entry was added to hasVoted.
	latestFirstReportAt time.Time
	// ruledOut is true if a node voted at its first report, or has lost its vote.
	ruledOut bool
}

func (f *firstRun) record(member *Member, votes bool) {
	hasVoted, hasReported := f.hasVoted[member]
	if !hasReported {
		f.latestFirstReportAt = time.Now()
	}
	if votes && !hasReported || !votes && hasVoted {
		f.ruledOut = true
	}
	f.hasVoted[member] = votes || hasVoted
}

// RecordCatchUp records that this client has let a node vote. The node may lose its data before it reports again.
func (v *EpochView) RecordCatchUp(member *Member) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.firstRun.record(member, true)
}

// NewFor reports whether all nodes have reported, and none has shown that the fleet was in use before. age is the
// time since all have reported.
func (v *EpochView) NewFor(fleetSize int) (age time.Duration, isNew bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.firstRun.ruledOut || len(v.firstRun.hasVoted) < fleetSize {
		return 0, false
	}
	return time.Since(v.firstRun.latestFirstReportAt), true
}
