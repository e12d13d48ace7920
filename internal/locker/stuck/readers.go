package stuck

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
)

// checkReaders inspects a shared lock, and logs one reader that also held it at the previous check. Two checks are
// needed because the lock's key stays the same while readers come and go.
func (d *Detector) checkReaders(key string, w *watch) {
	tally, err := d.group.Gather(context.Background(), protocol.Inspect{Key: key}.Request())
	if err != nil {
		return // The Locker is closed.
	}
	current := tally.ReadersOnMajority()
	d.mu.Lock()
	previous := w.readers
	w.readers = current
	d.mu.Unlock()

	hasLeft := func(reader string) bool { return !slices.Contains(current, reader) }
	remaining := slices.DeleteFunc(slices.Clone(previous), hasLeft)
	if len(remaining) == 0 {
		return
	}
	// A reader of this Locker is preferred, because it may be the caller that waits.
	isOwn := func(reader string) bool { return protocol.LockerIDOf(reader) == d.log.lockerID }
	index := max(slices.IndexFunc(remaining, isOwn), 0)
	d.log.logHolder(key, remaining[index])
}
