// Package stuck logs a holder that keeps calls waiting for a long time. A forgotten Unlock or a deadlock causes no
// error, because the lock is still renewed.
//
// The [Detector] reads the replies that waiting calls receive anyway (detector.go), and has no influence on those
// calls. It sends requests of its own only to identify the readers of a shared lock (readers.go). Each holder is logged
// once (log.go).
package stuck

import (
	"context"
	"log/slog"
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

	// checkedAt is when a holder was last passed to the log, or the readers were last inspected.
	checkedAt time.Time

	// readers is the result of the last inspection of a shared lock.
	readers []string
}

// sighting is the value of a lock's key that a node has shown in every reply since some time.
type sighting struct {
	value string
	since time.Time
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

// Observe takes the reply of node i to a poll or to a refused request for the lock with the given key.
func (d *Detector) Observe(key string, i int, reply *node.Reply) {
	value := reply.Holder
	if claim.ShowsDataKey(reply) {
		value = "" // A data key has its own warning.
	}
	w := d.record(key, i, value)
	if w == nil || !d.group.Settings.Events.Logger.Enabled(context.Background(), slog.LevelInfo) {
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
	if w.sightingsByNode[i].value != value {
		w.sightingsByNode[i] = sighting{value: value, since: now}
	}
	if value == "" || now.Sub(w.sightingsByNode[i].since) < threshold || now.Sub(w.checkedAt) < threshold {
		return nil
	}
	// A key that was left behind on a few nodes blocks nobody, because the other nodes can grant the lock.
	lacksValue := func(s *sighting) bool { return s.value != value }
	if broadcast.IsMajority(w.sightingsByNode, lacksValue) {
		return nil
	}
	w.checkedAt = now
	return w
}
