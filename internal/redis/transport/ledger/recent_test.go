package ledger

import (
	"strconv"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

func TestFailoverRetriesTheReleasesOfTheOldMasterOnce(t *testing.T) {
	l := New[call]()
	l.Remember(releaseOf("a"), "old master", start)
	l.Remember(releaseOf("b"), "new master", start)
	now := start.Add(time.Hour)

	anyIsDue, _ := l.Review("new master", now, now)
	assertEqual(t, "a release is due", anyIsDue, true)
	assertEqual(t, "has live keys", l.HasLiveKeys(now), true)
	due, _ := l.StartDue(2, now)
	assertEqual(t, "due releases", valuesOf(due), "a")
	assertEqual(t, "TTL is marked as unknown", protocol.HasUnknownTTL(&due[0]), true)

	l.Answered(releaseOf("a"), deleted, false, now)
	anyIsDue, _ = l.Review("new master", now, now)
	assertEqual(t, "a release is due again", anyIsDue, false)
}

func TestFailoverRestoresThePlaceholderForItsRemainingTime(t *testing.T) {
	l := New[call]()
	l.Remember(expireOf("a", time.Hour), "old master", start)
	now := start.Add(time.Minute)
	l.Review("new master", never, now)

	retry := startOnlyRetry(t, l, now)
	assertEqual(t, "placeholder TTL", protocol.ExpireOf(retry).PlaceholderTTL, 59*time.Minute)
}

func TestReviewForgetsOnlyReplicatedReleases(t *testing.T) {
	l := New[call]()
	now := start.Add(time.Second)
	l.Remember(releaseOf("replicated"), "old master", start)
	l.Remember(releaseOf("recent"), "old master", now)
	l.Review("old master", never, now)
	l.Review("old master", now, now)

	l.Review("new master", never, now)
	assertEqual(t, "retried releases", valuesOf(l.StartAll(now)), "recent")
}

func TestRememberDropsTheOldestReleaseAtTheLimit(t *testing.T) {
	l := New[call]()
	for i := range MaxPending + 1 {
		l.Remember(releaseOf(strconv.Itoa(i)), "old master", start)
	}
	l.Review("new master", never, start)
	assertEqual(t, "pending releases", l.ReleaseCount(), MaxPending)
	assertEqual(t, "oldest release is pending", l.HasPendingRelease("0"), false)
}

func TestReviewReturnsReleasesThatDoNotFit(t *testing.T) {
	l := newFullLedger()
	l.Remember(releaseOf("a"), "old master", start)
	anyIsDue, abandoned := l.Review("new master", never, start)
	assertEqual(t, "a release is due", anyIsDue, false)
	assertEqual(t, "abandoned releases", valuesOf(abandoned), "a")
}
