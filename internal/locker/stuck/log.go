package stuck

import (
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

	// maxRememberedHolders limits the memory. A holder that is dropped from the list may be logged again.
	maxRememberedHolders = 1000
)

var hashSeed = maphash.MakeSeed()

// holderLog logs each holder once.
type holderLog struct {
	group    *broadcast.Group
	lockerID string

	mu sync.Mutex
	// logged lists the holders, the oldest first. It stores hashes because a key can be 64 KiB long.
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
