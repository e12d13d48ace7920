package peers

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// EpochView collects what the nodes of one client have reported about their MaxTTL and their epochs (the record
// on each node by which data loss is detected). No vote depends on it: each node enforces its own MaxTTL.
type EpochView struct {
	// maxTTL is the fleet's MaxTTL as a time.Duration, or 0 if no node has reported one.
	maxTTL atomic.Int64

	// mu guards the fields below, and writes to maxTTL.
	mu sync.Mutex
	// maxTTLFromVoter says that maxTTL was reported by a node that votes.
	maxTTLFromVoter bool
	// everFoundWithoutEpoch is the set of nodes that were ever found empty, that is, without an epoch key.
	everFoundWithoutEpoch map[*Member]bool
	// latestReports has the latest report of each node that had an epoch.
	latestReports map[*Member]epochReport
	firstRun      firstRun
}

// epochReport is the status that a node last reported about its epoch. It is kept even after the node loses its
// data. If all nodes lose theirs, only clients still know that locks with an earlier, longer MaxTTL may be held.
type epochReport struct {
	protocol.EpochStatus
	receivedAt time.Time
}

// NewEpochView returns a view to which no node has reported yet.
func NewEpochView() *EpochView {
	return &EpochView{
		everFoundWithoutEpoch: make(map[*Member]bool),
		latestReports:         make(map[*Member]epochReport),
		firstRun:              firstRun{hasVoted: make(map[*Member]bool)},
	}
}

// MaxTTL returns the MaxTTL that the nodes have last reported, or 0 if none has.
func (v *EpochView) MaxTTL() time.Duration { return time.Duration(v.maxTTL.Load()) }

// RecordStatus records what a node has reported about its epoch.
func (v *EpochView) RecordStatus(member *Member, status protocol.EpochStatus) {
	v.recordMaxTTL(member, status.MaxTTL, status.Votes)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.firstRun.record(member, status.Votes)
	if status.MaxTTL == 0 {
		return
	}
	// Drop old reports, so that a node that is gone does not prolong quarantines forever. That is safe only when
	// a new report arrives: its node would know of any lock above the MaxTTL that is still being renewed.
	maps.DeleteFunc(v.latestReports, func(_ *Member, old epochReport) bool {
		return time.Since(old.receivedAt) > old.LongestTTL
	})
	v.latestReports[member] = epochReport{EpochStatus: status, receivedAt: time.Now()}
}

// recordMaxTTL records a node's MaxTTL, which is 0 for an empty node. The value of a voting node always wins.
// That of a non-voting node may be outdated, so until a voting node has reported, the longest value is used.
func (v *EpochView) recordMaxTTL(member *Member, maxTTL time.Duration, votes bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case maxTTL == 0:
		v.everFoundWithoutEpoch[member] = true
	case votes || (!v.maxTTLFromVoter && int64(maxTTL) > v.maxTTL.Load()):
		v.maxTTL.Store(int64(maxTTL))
		v.maxTTLFromVoter = votes
	}
}

// LongestTTL returns the longest TTL that any node has reported for its unlisted locks, or 0.
func (v *EpochView) LongestTTL() (longest time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, report := range v.latestReports {
		longest = max(longest, report.LongestTTL)
	}
	return longest
}

// HasLongLocks reports whether any node has said that it may have long locks (R19).
func (v *EpochView) HasLongLocks() bool {
	return v.countReports(func(report epochReport) bool { return report.LongLockTTL > 0 }) > 0
}

// HasPlaceholders reports whether any node has said that it lists the placeholders of long MinHolds (R11).
func (v *EpochView) HasPlaceholders() bool {
	return v.countReports(func(report epochReport) bool { return report.HasPlaceholders }) > 0
}

// MajorityIsMissing reports whether the nodes that have recently said that they vote are too few for a majority.
func (v *EpochView) MajorityIsMissing(fleetSize int) bool {
	// Nodes are asked once a second, so an older report is that of a node that has fallen silent or behind.
	const maxAge = 2 * time.Second
	votesNow := func(report epochReport) bool { return report.Votes && time.Since(report.receivedAt) < maxAge }
	return v.countReports(votesNow) < quorum.Majority(fleetSize)
}

func (v *EpochView) countReports(matches func(epochReport) bool) (count int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, report := range v.latestReports {
		if matches(report) {
			count++
		}
	}
	return count
}

// CanChooseMaxTTL reports whether the client knows which MaxTTL to store on an empty node. That is the value that
// a node has reported or, if most nodes are empty, the client's own. With fewer replies the client must not
// guess, because a wrong value could shut other clients out. It could not lock anyway.
func (v *EpochView) CanChooseMaxTTL(fleetSize int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.maxTTL.Load() != 0 || 2*len(v.everFoundWithoutEpoch) > fleetSize
}

// NeedsRejoin reports whether a node has replied but does not vote. For an empty node it is true only if a
// majority of the nodes votes. Otherwise the fleet may be new, and a quarantine would make Bootstrap refuse it.
func (v *EpochView) NeedsRejoin(member *Member, fleetSize int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if report, hasEpoch := v.latestReports[member]; hasEpoch {
		return !report.Votes
	}
	voters := 0
	for _, report := range v.latestReports {
		if report.Votes {
			voters++
		}
	}
	return v.everFoundWithoutEpoch[member] && 2*voters > fleetSize
}
