// Package stuck logs a holder that keeps calls waiting for a long time. A forgotten Unlock or a deadlock causes no
// error, because the lock is still renewed.
//
// The [Detector] reads the replies that waiting calls receive anyway (detector.go), and has no influence on those
// calls. It sends a request of its own only to identify a reader that it is about to log (log.go).
package stuck

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// threshold is how long calls must wait behind one holder before it is logged.
const threshold = 30 * time.Second

// Detector tracks the holders of the locks that the calls of one Locker wait for. It is safe for concurrent use.
type Detector struct {
	group *broadcast.Group
	log   holderLog

	mu         sync.Mutex
	watchByKey map[string]*watch
}

// watch is the state of one lock while calls wait for it.
type watch struct {
	callCount       int
	sightingsByNode []sighting

	// reported is the blocker that was last passed to the log.
	reported blocker
}

// sighting is the blocker that a node has shown in every reply since some time.
type sighting struct {
	blocker
	since time.Time
}

// blocker identifies the holder of a lock. It is zero if the lock is free or the holder is unknown.
type blocker struct {
	// value is the content of the lock's key.
	value string

	// firstWriter is set only for a shared lock, whose key does not identify the readers. No reader can join while the
	// same writer is first in the queue, so the remaining readers have held the lock all that time.
	firstWriter string
}

// NewDetector creates the Detector for the Locker with the given ID.
func NewDetector(group *broadcast.Group, lockerID string) *Detector {
	return &Detector{
		group:      group,
		log:        holderLog{group: group, lockerID: lockerID},
		watchByKey: make(map[string]*watch),
	}
}

// Enabled reports whether the logger accepts the Detector's records. If it does not, there is no need to call Watch.
func (d *Detector) Enabled() bool {
	return d.group.Settings.Events.Logger.Enabled(context.Background(), slog.LevelInfo)
}

// Watch records that a call waits for the lock with the given key, until Unwatch.
func (d *Detector) Watch(key string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.watchByKey[key] == nil {
		d.watchByKey[key] = &watch{sightingsByNode: make([]sighting, d.group.Size())}
	}
	d.watchByKey[key].callCount++
}

// Unwatch records that a call has stopped waiting.
func (d *Detector) Unwatch(key string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watchByKey[key]
	w.callCount--
	if w.callCount == 0 {
		delete(d.watchByKey, key)
	}
}

// Observe takes the successful reply of node i to a poll or to a request to acquire the lock with the given key.
// ownEntries are the queue entries that the request has stored.
func (d *Detector) Observe(key string, i int, reply *node.Reply, ownEntries []node.QueueEntry) {
	isStuck := d.record(key, i, blockerIn(reply, ownEntries))
	switch {
	case !isStuck:
	case reply.Holder == protocol.ReadersMarkerIn(d.group.Settings.Keys.Namespace):
		go d.log.logReader(key)
	default:
		d.log.logHolder(key, reply.Holder)
	}
}

// record stores what node i has shown. It returns true once for a blocker that has lasted for the threshold.
func (d *Detector) record(key string, i int, current blocker) (isStuck bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watchByKey[key]
	if w == nil {
		return false
	}
	now := d.group.Clock.Now()
	if w.sightingsByNode[i].blocker != current {
		w.sightingsByNode[i] = sighting{blocker: current, since: now}
	}
	if current == (blocker{}) || current == w.reported || now.Sub(w.sightingsByNode[i].since) < threshold {
		return false
	}
	// A key that was left behind on a few nodes does not block the lock.
	lacksBlocker := func(s *sighting) bool { return s.blocker != current }
	if broadcast.IsMajority(w.sightingsByNode, lacksBlocker) {
		return false
	}
	w.reported = current
	return true
}

// blockerIn returns the blocker that a reply shows.
func blockerIn(reply *node.Reply, ownEntries []node.QueueEntry) blocker {
	if claim.ShowsDataKey(reply) {
		return blocker{} // A data key has its own warning.
	}
	if !protocol.IsReadersMarker(reply.Holder) {
		return blocker{value: reply.Holder}
	}
	first := firstWaiter(slices.Concat(ownEntries, reply.QueueEntries))
	// A multi-lock is no proof either, because it gives way to later readers.
	if first == "" || protocol.IsReader(first) || protocol.SetSize(first) > 0 {
		return blocker{}
	}
	return blocker{value: reply.Holder, firstWriter: first}
}

// firstWaiter returns the value of the entry that is first in the queue, or "" if there is none.
func firstWaiter(entries []node.QueueEntry) string {
	var first node.QueueEntry
	for _, entry := range entries {
		isRemoval := entry.Ticket == 0
		if !isRemoval && (first.Waiter == "" || entry.Before(first)) {
			first = entry
		}
	}
	return first.Value()
}
