package stuck

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// minSeparateCalls is how many calls must have waited for a holder, unless they have waited without a break. With
	// fewer, every long job would be logged whose message a queue redelivers twice.
	minSeparateCalls = 3

	// idleWatchesPerGeneration limits the memory for locks that no call is waiting for.
	idleWatchesPerGeneration = 1000
)

// watch is what calls have seen of one lock or semaphore. It stores hashes, because keys and values can be large.
type watch struct {
	// waitingCalls counts the calls that are waiting, and startedCalls counts all calls so far.
	waitingCalls int
	startedCalls int

	// waitingSince is when waitingCalls last rose from zero.
	waitingSince time.Time

	sightingsByNode []sighting

	// checkedAt is when a holder was last passed to the log, or the holders were last inspected.
	checkedAt time.Time

	// inspectedHolders is the result of the last inspection of a shared lock or a semaphore.
	inspectedHolders []hash
}

// sighting is the value of a lock's key that a node has shown in every reply since some time.
type sighting struct {
	value    hash
	since    time.Time
	latestAt time.Time

	// earlierCalls counts the calls that had stopped waiting when the value first appeared.
	earlierCalls int
}

func (w *watch) addCall(now time.Time) {
	if w.waitingCalls == 0 {
		w.waitingSince = now
	}
	w.waitingCalls++
	w.startedCalls++
}

// recordSighting records that node i has shown a value.
func (w *watch) recordSighting(i int, value hash, now time.Time) {
	s := &w.sightingsByNode[i]
	if s.value != value {
		*s = sighting{value: value, since: now, earlierCalls: w.startedCalls - w.waitingCalls}
	}
	s.latestAt = now
}

// hasBlockedCalls reports whether the value on node i has kept calls waiting for the threshold.
func (w *watch) hasBlockedCalls(i int, value string, now time.Time) bool {
	s := &w.sightingsByNode[i]
	if value == "" || now.Sub(s.since) < threshold {
		return false
	}
	if now.Sub(w.waitingSince) >= threshold {
		return true
	}
	return w.startedCalls-s.earlierCalls >= minSeparateCalls && canIdentifyHolder(value)
}

// canIdentifyHolder reports whether a holder can be recognized after a break between calls. Another library may use the
// same value for every holder. The holders behind a marker are told apart by inspections.
func canIdentifyHolder(value string) bool {
	return value == permitsMarker || protocol.IsReadersMarker(value) || claim.HasValueFormat(value)
}

// idleWatches stores the watches that have no waiting call. It drops the older generation when the newer one is full.
type idleWatches struct {
	newer, older map[hash]*watch
}

func (s *idleWatches) put(key string, w *watch) {
	if s.newer == nil || len(s.newer) == idleWatchesPerGeneration {
		s.older = s.newer
		s.newer = make(map[hash]*watch)
	}
	s.newer[hashOf(key)] = w
}

// take removes and returns the watch for a key. It returns nil if there is none.
func (s *idleWatches) take(key string) *watch {
	keyHash := hashOf(key)
	w := cmp.Or(s.newer[keyHash], s.older[keyHash])
	delete(s.newer, keyHash)
	delete(s.older, keyHash)
	return w
}
