package democmd

import (
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// availabilityInterval is the resolution at which availability is measured. The run is divided into intervals of
// this length, and an interval without any acquisition counts as unavailable.
const availabilityInterval = 100 * time.Millisecond

// stats holds the totals of a demo. Its methods read no clock.
type stats struct {
	// waiting is the number of workers that are waiting for a lock now.
	waiting int
	// gaveUpNoQuorum counts the attempts that failed because too few nodes answered.
	gaveUpNoQuorum int
	// gaveUpHeldByOther counts the attempts that failed because another worker held the lock.
	gaveUpHeldByOther int
	// gaveUpOther counts the attempts that failed with any other error.
	gaveUpOther int
	// lostLocks counts the locks that were lost while a worker held them.
	lostLocks int
	// lostToForceUnlock counts those lost locks that the simulated operator had deleted.
	lostToForceUnlock int
	// unconfirmedReleases counts the releases that no majority had confirmed when Unlock returned.
	unconfirmedReleases int
	// renewedHolds counts the locks that were held for longer than the TTL.
	renewedHolds int

	// overlaps counts the cases in which a lock had more holders than it allows.
	overlaps int
	// overlapsByRole counts the overlaps per role. An overlap is found when a worker releases its lock, and is
	// counted for the role of that worker.
	overlapsByRole [roleCount]int
	// tokensCompared counts the tokens that were compared with the previous token of their name.
	tokensCompared int
	// tokenViolations counts the tokens that were not above the previous token of their name.
	tokenViolations int
	// acquisitionsByRole counts the successful acquisitions of each role.
	acquisitionsByRole [roleCount]int

	// faultsByKind counts the injected faults, in the order of faultDescriptions.
	faultsByKind [len(faultDescriptions)]int
	// restartsWithoutData counts the restarts of nodes without their data.
	restartsWithoutData int
	// quarantinesEnded counts how often a node voted again after a restart without its data.
	quarantinesEnded int

	// waitTimes is the distribution of the times that ordinary workers (rolePlain) waited for a lock.
	waitTimes check.Spread
	// acquisitionsPerInterval counts the acquisitions of ordinary workers (rolePlain) in each 100 ms interval of the
	// run. It grows by 3 MB a day.
	acquisitionsPerInterval []int32
	// lastAcquisitionAt is when an ordinary worker (rolePlain) last acquired a lock.
	lastAcquisitionAt time.Duration
	// longestAcquisitionGap is the longest time between two acquisitions by ordinary workers (rolePlain).
	longestAcquisitionGap time.Duration
}

// addAcquisition records the time of an acquisition, and how long the worker waited for it. It is called only for
// ordinary workers (rolePlain), which lock one name briefly.
func (s *stats) addAcquisition(at, wait time.Duration) {
	s.waitTimes.Take(wait)
	s.acquisitionsPerEndedInterval(at + availabilityInterval)[at/availabilityInterval]++
	s.longestAcquisitionGap = max(s.longestAcquisitionGap, at-s.lastAcquisitionAt)
	s.lastAcquisitionAt = max(s.lastAcquisitionAt, at)
}

// acquisitionsPerEndedInterval returns the number of acquisitions in each 100 ms interval that has ended by the given
// time. It extends s.acquisitionsPerInterval with zeros as needed.
func (s *stats) acquisitionsPerEndedInterval(at time.Duration) []int32 {
	count := int(at / availabilityInterval)
	s.acquisitionsPerInterval = append(
		s.acquisitionsPerInterval, make([]int32, max(0, count-len(s.acquisitionsPerInterval)))...,
	)
	return s.acquisitionsPerInterval[:count]
}

// availability looks at the 100 ms intervals that have ended by the given time. It returns how many had an
// acquisition, how many there are, and the percentage. The percentage is rounded down, so 100 means all.
func (s *stats) availability(at time.Duration) (available, total int, percent float64) {
	for _, acquisitions := range s.acquisitionsPerEndedInterval(at) {
		if acquisitions > 0 {
			available++
		}
		total++
	}
	return available, total, float64(available*1000/max(1, total)) / 10
}

// failedAttempts returns the number of attempts that ended without the lock.
func (s *stats) failedAttempts() int { return s.gaveUpNoQuorum + s.gaveUpHeldByOther + s.gaveUpOther }

// sharedAcquisitions returns the number of acquisitions that allow other holders at the same time.
func (s *stats) sharedAcquisitions() int {
	return s.acquisitionsByRole[roleReader] + s.acquisitionsByRole[rolePermit]
}

// tokenVerdict returns "increasing", or the number of tokens that did not increase.
func (s *stats) tokenVerdict() display.Span {
	if s.tokenViolations == 0 {
		return display.Green.Sprintf("increasing")
	}
	return display.Red.Sprintf("%s", display.Plural(s.tokenViolations, "violation"))
}

// waitQuantile formats a quantile of the wait times.
func (s *stats) waitQuantile(q float64) string { return display.Duration(s.waitTimes.Quantile(q)) }
