package protocol

import (
	"strings"
	"time"
)

// longLocksSuffix ends the members of the TTL record that are about long locks.
const longLocksSuffix = ".0"

// RecordedTTL is a member of a node's TTL record: the sorted set of the TTLs above the MaxTTL that locks may still
// have. Like [EpochRecord], it serves only for reports to operators. The scripts read the record with ttl-record.lua.
type RecordedTTL struct {
	TTL time.Duration
	// IsOfLongLocks is true if the locks with this TTL are listed and copied (R19). Otherwise they began before the
	// MaxTTL was lowered, and every quarantine must outlast them.
	IsOfLongLocks bool
	// Until is when the last lock with this TTL expires, on the node's clock.
	Until time.Time
}

// ParseRecordedTTL reads a member of the TTL record and its score. The TTL is 0 if the member cannot be read.
func ParseRecordedTTL(member string, score float64) RecordedTTL {
	millis, isOfLongLocks := strings.CutSuffix(member, longLocksSuffix)
	ttl, _ := time.ParseDuration(millis + "ms")
	return RecordedTTL{TTL: ttl, IsOfLongLocks: isOfLongLocks, Until: ExpiryOfScore(score)}
}

// HasEnded reports whether all locks with this TTL have expired at the time now, on the node's clock. As in the
// scripts, a member still counts during its last millisecond.
func (r RecordedTTL) HasEnded(now time.Time) bool { return r.Until.UnixMilli() < now.UnixMilli() }

// ExpiryOfScore reads a score of the TTL record or of the list of long locks, which is a time on the node's clock.
func ExpiryOfScore(score float64) time.Time { return time.UnixMilli(int64(score)) }
