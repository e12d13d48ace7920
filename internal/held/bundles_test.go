package held

import (
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/settings"
)

// Every restart of a node causes a check of all long locks. Thousands of those must not make a short lock expire.
func TestOnlyAnUrgentCheckGoesBeforeTheRenewalOfAShortLock(t *testing.T) {
	now := time.Now()
	table := &Table{group: &broadcast.Group{Settings: &settings.Locker{MinQuarantine: 10 * time.Second}}}
	short := &Lock{table: table, mu: new(sync.Mutex), validUntil: now.Add(6 * time.Second)}
	for _, isUrgent := range []bool{false, true} {
		long := &Lock{table: table, mu: new(sync.Mutex), validUntil: now.Add(time.Hour), needsCheck: true, checkIsUrgent: isUrgent}
		if goesFirst := long.renewalDeadline(now).Before(short.renewalDeadline(now)); goesFirst != isUrgent {
			t.Errorf("the check is urgent: %t, and goes first: %t", isUrgent, goesFirst)
		}
	}
}
