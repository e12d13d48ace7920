package main

import (
	"time"

	"github.com/quorumlock/redlock/chaos/check"
)

// slot is the grain of availability: a slot in which no lock at all was
// acquired counts as unavailable.
const slot = 100 * time.Millisecond

// stats are the totals of a demo. Pure: it reads no clock.
type stats struct {
	waiting     int
	noQuorum    int // attempts given up because too few nodes answered
	held        int // attempts given up because somebody else had the lock
	failed      int // attempts that ended with any other error
	lost        int // locks that were lost while they were held
	unconfirmed int // releases that no majority confirmed at once
	overlaps    int
	compared    int       // tokens, with those before
	falls       int       // that were not above those before
	renewed     int       // locks that were held for longer than a TTL
	forced      int       // of those lost, the ones that an operator had deleted
	took        [ways]int // acquisitions by way
	crowded     [ways]int // overlaps by the way of who was reported last
	faults      [len(tales)]int
	emptied     int // restarts without data
	settled     int // quarantines after these that are over

	waits   check.Spread
	slots   []int32       // acquisitions in each: 3 MB a day
	last    time.Duration // of the acquisitions
	longest time.Duration // without an acquisition
}

// acquire counts a lock that was acquired at a moment after a wait.
func (s *stats) acquire(at, wait time.Duration) {
	s.waits.Take(wait)
	s.upTo(at + slot)[at/slot]++
	s.longest, s.last = max(s.longest, at-s.last), max(s.last, at)
}

// upTo are the slots that are over at a moment.
func (s *stats) upTo(at time.Duration) []int32 {
	n := int(at / slot)
	s.slots = append(s.slots, make([]int32, max(0, n-len(s.slots)))...)
	return s.slots[:n]
}

// available counts those in which a lock was acquired, and all of them. The share in
// per cent is rounded down, so that 100 means all.
func (s *stats) available(at time.Duration) (good, all int, share float64) {
	for _, n := range s.upTo(at) {
		good += min(1, int(n))
		all++
	}
	return good, all, float64(good*1000/max(1, all)) / 10
}

// givenUp is the number of attempts that ended without the lock.
func (s *stats) givenUp() int { return s.noQuorum + s.held + s.failed }

// shared is the number of acquisitions that others may have beside them.
func (s *stats) shared() int { return s.took[asReader] + s.took[asPermit] }

// order says whether tokens rise.
func (s *stats) order() span {
	return when(s.falls == 0, green.of("rising"), red.of("%s", some(s.falls, "violation")))
}
