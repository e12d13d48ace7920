package stuck

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// permitsMarker stands for the holders of a semaphore, which the replies to its waiters do not show.
	permitsMarker = "permits"

	// maxInspectedSlots limits the requests for a large semaphore, whose first slots serve as a sample.
	maxInspectedSlots = 16
)

// ObserveSemaphore records that node i has replied to a call that waits for a permit.
func (d *Detector) ObserveSemaphore(family string, permits, i int) {
	if w := d.record(family, i, permitsMarker); w != nil && d.logsInfo() {
		go d.checkPermits(family, permits, w)
	}
}

// checkPermits inspects a semaphore, and logs one holder if no permit has changed hands since the previous check. A
// single long hold is not logged, because it blocks nobody while the other permits circulate.
func (d *Detector) checkPermits(family string, permits int, w *watch) {
	holderBySlot := make([]string, min(permits, maxInspectedSlots))
	for slot := range holderBySlot {
		tally, err := d.group.Gather(context.Background(), protocol.Inspect{Key: keyspace.Slot(family, slot)}.Request())
		if err != nil {
			return // The Locker is closed.
		}
		holderBySlot[slot] = holderOnMajority(tally.Replies)
	}
	previous := d.replaceInspectedHolders(w, holderBySlot)
	if !slices.Equal(previous, hashesOf(holderBySlot)) {
		return
	}
	// A permit of this Locker is preferred, because its holder may be the caller that waits.
	slot := slices.IndexFunc(holderBySlot, d.log.isOwn)
	if slot < 0 {
		slot = slices.IndexFunc(holderBySlot, claim.HasValueFormat)
	}
	if slot >= 0 {
		d.log.logHolder(keyspace.Slot(family, slot), holderBySlot[slot])
	}
}

// holderOnMajority returns the value that a majority of the replies shows, or "".
func holderOnMajority(replies []protocol.Reply) string {
	for _, candidate := range replies {
		hasSameHolder := func(reply *protocol.Reply) bool { return reply.Holder == candidate.Holder }
		if broadcast.IsMajority(replies, hasSameHolder) {
			return candidate.Holder
		}
	}
	return ""
}
