// Package stuck logs a holder that keeps calls waiting for a long time. A forgotten Unlock or a deadlock causes no
// error, because the lock is still renewed.
//
// The [Detector] reads the replies that waiting calls receive anyway (detector.go), and has no influence on those
// calls. It remembers holders between calls (watches.go). It sends requests of its own only to identify the holders of a
// shared lock (readers.go) or a semaphore (permits.go). Each holder is logged once (log.go).
package stuck

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

// threshold is how long calls must wait behind one holder before it is logged.
const threshold = 30 * time.Second

// Detector tracks the holders of the locks that the calls of one Locker wait for. It is safe for concurrent use.
type Detector struct {
	group *broadcast.Group
	log   holderLog

	mu sync.Mutex
	// watchByKey has the keys that calls are waiting for, and idle has those that calls have given up on.
	watchByKey map[string]*watch
	idle       idleWatches
}

// NewDetector creates the Detector for the Locker with the given ID.
func NewDetector(group *broadcast.Group, lockerID string) *Detector {
	return &Detector{
		group:      group,
		log:        holderLog{group: group, lockerID: lockerID},
		watchByKey: make(map[string]*watch),
	}
}

// HasLogger reports whether the Locker has a logger. If it does not, there is no need to call Watch. The logger's level
// is not considered, because an operator may change it to investigate calls that are already waiting.
func (d *Detector) HasLogger() bool {
	return d.group.Settings.Events.Logger.Handler() != slog.DiscardHandler
}

func (d *Detector) logsInfo() bool {
	return d.group.Settings.Events.Logger.Enabled(context.Background(), slog.LevelInfo)
}

// Watch records that a call waits for the lock or semaphore with the given key, until Unwatch.
func (d *Detector) Watch(key string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watchByKey[key]
	if w == nil {
		w = d.idle.take(key)
	}
	if w == nil {
		w = &watch{sightingsByNode: make([]sighting, d.group.Size())}
	}
	d.watchByKey[key] = w
	w.addCall(d.group.Clock.Now())
}

// Unwatch records that a call has stopped waiting. holderHasLeft is true if the call's success shows that the key is not
// stuck. Such a key is forgotten, so that healthy contention does not evict a stuck key from the idle watches.
func (d *Detector) Unwatch(key string, holderHasLeft bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watchByKey[key]
	if holderHasLeft {
		clear(w.sightingsByNode)
		w.inspectedHolders = nil
	}
	w.waitingCalls--
	if w.waitingCalls > 0 {
		return
	}
	delete(d.watchByKey, key)
	if !holderHasLeft {
		d.idle.put(key, w)
	}
}

// Observe takes the reply of node i to a poll or to a refused request for the lock with the given key.
func (d *Detector) Observe(key string, i int, reply *protocol.Reply) {
	value := reply.Holder
	if claim.ShowsDataKey(reply) {
		value = "" // A data key has its own warning.
	}
	w := d.record(key, i, value)
	if w == nil || !d.logsInfo() {
		return
	}
	if protocol.IsReadersMarker(value) {
		go d.checkReaders(key, w)
		return
	}
	d.log.logHolder(key, value)
}

// record stores the value that node i has shown. If that value has blocked the lock for the threshold, record returns
// the lock's watch, but at most once per threshold. Otherwise it returns nil.
func (d *Detector) record(key string, i int, value string) *watch {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watchByKey[key]
	if w == nil {
		return nil
	}
	now := d.group.Clock.Now()
	valueHash := hashOf(value)
	w.recordSighting(i, valueHash, now)
	if now.Sub(w.checkedAt) < threshold || !w.hasBlockedCalls(i, value, now) {
		return nil
	}
	// A key that was left behind on a few nodes blocks nobody, because the other nodes can grant the lock. A reply to
	// an earlier call does not count, because the node may have released the key since.
	lacksValue := func(s *sighting) bool { return s.value != valueHash || s.latestAt.Before(w.waitingSince) }
	if broadcast.IsMajority(w.sightingsByNode, lacksValue) {
		return nil
	}
	w.checkedAt = now
	return w
}

// replaceInspectedHolders stores the result of an inspection, and returns that of the previous one.
func (d *Detector) replaceInspectedHolders(w *watch, holders []string) (previous []hash) {
	d.mu.Lock()
	defer d.mu.Unlock()
	previous = w.inspectedHolders
	w.inspectedHolders = hashesOf(holders)
	return previous
}
