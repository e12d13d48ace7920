package peers

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// EpochView is what the nodes of one client have reported about their epochs and the MaxTTL. No vote
// rests on it, because each node enforces its own MaxTTL.
type EpochView struct {
	// maxTTL is the fleet's MaxTTL as a time.Duration, or 0 if no node has reported one.
	maxTTL atomic.Int64

	// mu guards the fields below, and writes to maxTTL.
	mu sync.Mutex
	// maxTTLFromVoter says that maxTTL was reported by a node that votes.
	maxTTLFromVoter bool
	// foundEmpty has the nodes that were ever found without an epoch.
	foundEmpty map[*Member]bool
	// reports has the latest report of each node that had an epoch.
	reports map[*Member]epochReport
}

// epochReport is what a node with an epoch has said about itself. A report outlives the node's data:
// if all nodes lose theirs, only clients know that locks from before a lowering of MaxTTL may be held.
type epochReport struct {
	protocol.EpochStatus
	receivedAt time.Time
}

// NewEpochView returns a view to which no node has reported yet.
func NewEpochView() *EpochView {
	return &EpochView{foundEmpty: make(map[*Member]bool), reports: make(map[*Member]epochReport)}
}

// MaxTTL returns the MaxTTL that the nodes have last reported, or 0 if none has.
func (v *EpochView) MaxTTL() time.Duration { return time.Duration(v.maxTTL.Load()) }

// RecordStatus records what a node has reported about its epoch.
func (v *EpochView) RecordStatus(member *Member, status protocol.EpochStatus) {
	v.RecordMaxTTL(member, status.MaxTTL, status.Votes)
	if status.MaxTTL == 0 {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	// The report of a node that is gone must not prolong quarantines for ever. It is dropped only when
	// another node reports, because that node would know of a long lock that is still being renewed.
	maps.DeleteFunc(v.reports, func(_ *Member, old epochReport) bool { return time.Since(old.receivedAt) > old.LongestTTL })
	v.reports[member] = epochReport{EpochStatus: status, receivedAt: time.Now()}
}

// RecordMaxTTL records a node's MaxTTL, which is 0 if the node has no epoch. The MaxTTL of a node
// that does not vote may be outdated. So until a voter has reported, the longest one counts.
func (v *EpochView) RecordMaxTTL(member *Member, maxTTL time.Duration, votes bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case maxTTL == 0:
		v.foundEmpty[member] = true
	case votes || (!v.maxTTLFromVoter && int64(maxTTL) > v.maxTTL.Load()):
		v.maxTTL.Store(int64(maxTTL))
		v.maxTTLFromVoter = votes
	}
}

// LongestTTL returns the longest TTL that any node has reported for its locks, or 0.
func (v *EpochView) LongestTTL() (longest time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, report := range v.reports {
		longest = max(longest, report.LongestTTL)
	}
	return longest
}

// CanChooseMaxTTL reports whether the client knows which MaxTTL to give an empty node: the fleet's,
// or its own if most nodes are empty. A client that has reached too few nodes could shut others out
// with its guess, and could not lock anyway.
func (v *EpochView) CanChooseMaxTTL(fleetSize int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.maxTTL.Load() != 0 || 2*len(v.foundEmpty) > fleetSize
}

// NeedsRejoin reports whether a node has replied and does not vote. An empty node counts only if a
// majority votes. Otherwise the fleet may be new, and must stay fit for Bootstrap.
func (v *EpochView) NeedsRejoin(member *Member, fleetSize int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if report, hasEpoch := v.reports[member]; hasEpoch {
		return !report.Votes
	}
	voters := 0
	for _, report := range v.reports {
		if report.Votes {
			voters++
		}
	}
	return v.foundEmpty[member] && 2*voters > fleetSize
}
