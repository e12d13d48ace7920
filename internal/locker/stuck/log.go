package stuck

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	message = "redlock: calls have been waiting for the same holder for 30s"
	helpURL = "https://github.com/quorumlock/redlock/blob/main/docs/operations.md#stuck-locks"

	// maxRememberedHolders limits the memory. A holder that is forgotten is logged again if later calls wait for it.
	maxRememberedHolders = 1000
)

var hashSeed = maphash.MakeSeed()

// holderLog logs each holder once.
type holderLog struct {
	group    *broadcast.Group
	lockerID string

	mu sync.Mutex
	// logged has a hash for each holder, the oldest first. A key itself may have 64 KiB.
	logged []uint64
}

// logHolder logs the holder with the given value. The value itself is left out, because it can release the lock.
func (l *holderLog) logHolder(key, value string) {
	if isNew := l.remember(key, value); !isNew {
		return
	}
	l.group.Settings.Events.Logger.Info(message,
		"name", l.group.Settings.Keys.Name(key),
		"holder", claim.MetaOf(value),
		"held_by_this_locker", protocol.LockerIDOf(value) == l.lockerID,
		"help", helpURL)
}

// logReader asks the nodes for the readers of a shared lock, and logs one of them.
func (l *holderLog) logReader(key string) {
	t, err := l.group.Gather(context.Background(), protocol.Inspect{Key: key}.Request())
	if err != nil {
		return // The Locker is closed.
	}
	readers := t.ReadersOnMajority()
	if len(readers) == 0 {
		return
	}
	// A reader of this Locker is preferred, because it may be the caller that waits.
	isOwn := func(reader string) bool { return protocol.LockerIDOf(reader) == l.lockerID }
	index := max(slices.IndexFunc(readers, isOwn), 0)
	l.logHolder(key, readers[index])
}

// remember records a holder, and reports false if it was recorded before.
func (l *holderLog) remember(key, value string) (isNew bool) {
	hash := maphash.Comparable(hashSeed, [2]string{key, value})
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(l.logged, hash) {
		return false
	}
	if len(l.logged) == maxRememberedHolders {
		l.logged = l.logged[1:]
	}
	l.logged = append(l.logged, hash)
	return true
}
