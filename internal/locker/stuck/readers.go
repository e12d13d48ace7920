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
	previous := d.replaceInspectedHolders(w, current)

	isNew := func(reader string) bool { return !slices.Contains(previous, hashOf(reader)) }
	remaining := slices.DeleteFunc(current, isNew)
	if len(remaining) == 0 {
		return
	}
	// A reader of this Locker is preferred, because it may be the caller that waits.
	index := max(slices.IndexFunc(remaining, d.log.isOwn), 0)
	d.log.logHolder(key, remaining[index])
}
