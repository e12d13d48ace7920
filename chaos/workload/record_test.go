package workload

import (
	"context"
	"testing"
	"testing/synctest"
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

// slowCloser is a Locker whose calls fail after a second, and whose Close takes a minute.
type slowCloser struct{ Redlock }

func (slowCloser) Lock(context.Context, string, How) (Held, error) {
	time.Sleep(time.Second)
	return nil, context.Canceled
}

func (slowCloser) Close() error {
	time.Sleep(time.Minute)
	return nil
}

// The progress check would otherwise treat a client that is closing its Locker as a waiter.
func TestBriefRecordsFailureBeforeClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker := Brief{Open: func() (Closer, error) { return slowCloser{}, nil }}
		c := Client{Patience: time.Hour, Locker: locker, Log: history.NewLog(nil)}
		_, r := c.Acquire(t.Context(), "a", How{})
		if r.Failed != time.Second || r.Return != time.Second+time.Minute {
			t.Errorf("the call failed at %v and returned at %v, want 1s and 1m1s", r.Failed, r.Return)
		}
	})
}
