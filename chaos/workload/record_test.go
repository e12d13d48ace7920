package workload

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/redlocktest"
)

// retryingLocker reports a fixed number of Resume retries for each lock.
type retryingLocker struct {
	Redlock
	retries int
}

func (l retryingLocker) Lock(ctx context.Context, name string, how How) (Held, error) {
	*how.retries = l.retries
	return l.Redlock.Lock(ctx, name, how)
}

// The cost check adds up the retries of all records, so retries that are recorded twice would raise its limit.
func TestDowngradeRecordsRetriesOnce(t *testing.T) {
	const retries = 5
	log := history.NewLog(nil)
	locker := retryingLocker{Redlock{Locker: redlocktest.NewLocker(t)}, retries}
	c := Client{TTL: time.Minute, Patience: time.Minute, Locker: locker, Log: log}
	lock, r := c.Acquire(t.Context(), "a", How{})
	if lock == nil {
		t.Fatalf("acquire: %s", r.Text)
	}
	downgraded := c.downgrade(lock, lock.(Downgrader), &r)
	if !downgraded {
		t.Fatalf("downgrade: %+v", log.Records())
	}
	c.Free(lock, r)

	recorded := 0
	for _, record := range log.Records() {
		recorded += record.Retries
	}
	if recorded != retries {
		t.Errorf("the history has %d retries, want %d", recorded, retries)
	}
}
