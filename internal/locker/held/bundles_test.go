package held

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// Every restart of a node causes a check of all long locks. Thousands of those must not make a short lock expire.
func TestOnlyAnUrgentCheckGoesBeforeTheRenewalOfAShortLock(t *testing.T) {
	now := time.Now()
	table := &Table{group: &broadcast.Group{Settings: &settings.Locker{MinQuarantine: 10 * time.Second}}}
	short := &Lock{table: table, mu: new(sync.Mutex), validUntil: now.Add(6 * time.Second)}
	for _, isUrgent := range []bool{false, true} {
		renewal := renewalState{needsCheck: true, checkIsUrgent: isUrgent}
		long := &Lock{table: table, mu: new(sync.Mutex), validUntil: now.Add(time.Hour), renewal: renewal}
		if goesFirst := long.renewalDeadline(now).Before(short.renewalDeadline(now)); goesFirst != isUrgent {
			t.Errorf("the check is urgent: %t, and goes first: %t", isUrgent, goesFirst)
		}
	}
}

// A lock that is about to expire asks for a new connection. That aborts the requests of all other locks on the old
// connection, so it is a last resort, and a lock whose TTL is within two node timeouts never does it.
func TestIsAboutToExpire(t *testing.T) {
	const ms, sec = time.Millisecond, time.Second
	synctest.Test(t, func(t *testing.T) {
		for _, row := range []struct {
			nodeTimeout, ttl, lastExtension, left time.Duration
			want                                  bool
		}{
			{100 * ms, 10 * sec, 0, 2 * sec, true},
			{100 * ms, 10 * sec, 0, 2*sec + 1, false},
			{sec, time.Minute, 0, 8 * sec, true},
			{sec, time.Minute, 0, 8*sec + 1, false},
			{sec, sec, 0, sec, false},
			{sec, sec, time.Minute, sec, true},
		} {
			clock := bootclock.New(func(time.Time) time.Duration { return 0 })
			table := &Table{group: &broadcast.Group{Clock: clock, Settings: &settings.Locker{NodeTimeout: row.nodeTimeout}}}
			l := &Lock{table: table, ttl: row.ttl, lastExtensionTTL: row.lastExtension, validUntil: time.Now().Add(row.left)}
			if l.isAboutToExpireLocked() != row.want {
				t.Errorf("%+v: got %t", row, !row.want)
			}
		}
	})
}
