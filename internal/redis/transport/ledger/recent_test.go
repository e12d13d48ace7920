package ledger

import (
	"strconv"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Remember records which server confirmed a release, and Review is given the current server. A release that another
// server confirmed may have been lost, so it becomes due again.
func TestFailoverRetriesTheReleasesOfTheOldMasterOnce(t *testing.T) {
	l := New[call]()
	l.Remember(releaseOf("a"), "old master", start)
	l.Remember(releaseOf("b"), "new master", start)
	now := start.Add(time.Hour)

	anyIsDue, _ := l.Review("new master", now, now)
	require.Equal(t, "a release is due", anyIsDue, true)
	require.Equal(t, "has live keys", l.HasLiveKeys(now), true)
	due, _ := l.StartDue(2, now)
	require.Equal(t, "due releases", valuesOf(due), "a")
	require.Equal(t, "TTL is marked as unknown", due[0].HasUnknownTTL, true)

	l.Answered(releaseOf("a"), deleted, false /* isPermanent */, now)
	anyIsDue, _ = l.Review("new master", now, now)
	require.Equal(t, "a release is due again", anyIsDue, false)
}

// An Expire releases a lock but leaves a placeholder that blocks the key until MinHold ends. Review finds a new master
// one minute into a MinHold of an hour.
func TestFailoverRestoresThePlaceholderForItsRemainingTime(t *testing.T) {
	l := New[call]()
	l.Remember(expireOf("a", time.Hour), "old master", start)
	now := start.Add(time.Minute)
	l.Review("new master", never, now)

	retry := mustStartOnlyRetry(t, l, now)
	require.Equal(t, "placeholder TTL", protocol.ExpireOf(retry).PlaceholderTTL, 59*time.Minute)
}

// Remember records which server confirmed a release, and Review is given the current server. Its second argument is the
// time before which that server's releases count as replicated.
func TestReviewForgetsOnlyReplicatedReleases(t *testing.T) {
	l := New[call]()
	now := start.Add(time.Second)
	l.Remember(releaseOf("replicated"), "old master", start)
	l.Remember(releaseOf("recent"), "old master", now)
	l.Review("old master", never, now)
	l.Review("old master", now, now)

	l.Review("new master", never, now)
	require.Equal(t, "retried releases", valuesOf(l.StartAll(now)), "recent")
}

func TestRememberDropsTheOldestReleaseAtTheLimit(t *testing.T) {
	l := New[call]()
	for i := range MaxPending + 1 {
		l.Remember(releaseOf(strconv.Itoa(i)), "old master", start)
	}
	l.Review("new master", never, start)
	require.Equal(t, "pending releases", l.ReleaseCount(), MaxPending)
	require.Equal(t, "oldest release is pending", l.HasPendingRelease("0"), false)
}

// After a failover, the old master's release needs a retry. The ledger has no room for it, so it is abandoned.
func TestReviewReturnsReleasesThatDoNotFit(t *testing.T) {
	l := newFullLedger()
	l.Remember(releaseOf("a"), "old master", start)
	anyIsDue, abandoned := l.Review("new master", never, start)
	require.Equal(t, "a release is due", anyIsDue, false)
	require.Equal(t, "abandoned releases", valuesOf(abandoned), "a")
}
