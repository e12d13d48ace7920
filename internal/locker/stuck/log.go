package stuck

import (
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	message = "redlock: calls have been waiting for the same holder for 30s"
	helpURL = "https://github.com/quorumlock/redlock/blob/main/docs/operations.md#stuck-locks"

	// maxRememberedHolders limits the memory. A holder that is dropped from the list may be logged again.
	maxRememberedHolders = 1000

	// maxRecordsPerMinute keeps long work on many locks from filling the log. A holder that is left out is logged later
	// if it still blocks calls.
	maxRecordsPerMinute = 10
)

// holderLog logs each holder once.
type holderLog struct {
	group    *broadcast.Group
	lockerID string

	mu sync.Mutex
	// logged lists the holders, the oldest first.
	logged []hash
	// recordsInMinute counts the records since minuteBeganAt.
	recordsInMinute int
	minuteBeganAt   time.Time
}

// logHolder logs the holder with the given value. The value itself is left out, because it can release the lock.
func (l *holderLog) logHolder(key, value string) {
	if !l.admit(hashOf([2]string{key, value})) {
		return
	}
	l.group.Settings.Events.Logger.Info(message,
		"name", l.group.Settings.Keys.Name(key),
		"holder", claim.MetaOf(value),
		"held_by_this_locker", l.isOwn(value),
		"help", helpURL)
}

// isOwn reports whether a value belongs to this Locker.
func (l *holderLog) isOwn(value string) bool { return protocol.LockerIDOf(value) == l.lockerID }

// admit reports whether a holder is to be logged now, and if so remembers it.
func (l *holderLog) admit(holder hash) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.group.Clock.Now(); now.Sub(l.minuteBeganAt) >= time.Minute {
		l.minuteBeganAt = now
		l.recordsInMinute = 0
	}
	if l.recordsInMinute == maxRecordsPerMinute || slices.Contains(l.logged, holder) {
		return false
	}
	l.recordsInMinute++
	if len(l.logged) == maxRememberedHolders {
		l.logged = l.logged[1:]
	}
	l.logged = append(l.logged, holder)
	return true
}
