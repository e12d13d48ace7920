package doctorcmd

import (
	"strings"
	"time"
)

// longLocksSuffix ends the members of the TTL record that are about long locks.
const longLocksSuffix = ".0"

// recordedTTL is a member of a node's TTL record: the sorted set of the TTLs above the MaxTTL that locks may still
// have. The scripts read the record with ttl-record.lua.
type recordedTTL struct {
	TTL time.Duration
	// IsOfLongLocks is true if the locks with this TTL are listed and copied (R19). Otherwise they began before the
	// MaxTTL was lowered, and every quarantine must outlast them.
	IsOfLongLocks bool
	// Until is when the last lock with this TTL expires, on the node's clock.
	Until time.Time
}

// parseRecordedTTL reads a member of the TTL record and its score. The TTL is 0 if the member cannot be read.
func parseRecordedTTL(member string, score float64) recordedTTL {
	millis, isOfLongLocks := strings.CutSuffix(member, longLocksSuffix)
	ttl, _ := time.ParseDuration(millis + "ms")
	return recordedTTL{TTL: ttl, IsOfLongLocks: isOfLongLocks, Until: expiryOfScore(score)}
}

// HasEnded reports whether all locks with this TTL have expired at the time now, on the node's clock. As in the
// scripts, a member still counts during its last millisecond.
func (r recordedTTL) HasEnded(now time.Time) bool { return r.Until.UnixMilli() < now.UnixMilli() }

// expiryOfScore reads a score of the TTL record or of the list of long locks, which is a time on the node's clock.
func expiryOfScore(score float64) time.Time { return time.UnixMilli(int64(score)) }
