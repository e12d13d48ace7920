package redlock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The name of a slot is twice as long as that of its semaphore.
func TestSlotsOfTheLongestNameCanBeListedInspectedAndDeleted(t *testing.T) {
	t.Parallel()
	locker := redlocktest.NewLocker(t)
	semaphore := locker.Semaphore(strings.Repeat("n", 64<<10), 1)
	if _, err := semaphore.Acquire(t.Context(), redlock.Lease(10*time.Second)); err != nil {
		t.Fatalf("Acquire: %.200v", err)
	}
	if held, err := locker.List(t.Context(), ""); len(held) != 1 {
		t.Errorf("List: %d permits, error %.200v", len(held), err)
	}
	if _, err := semaphore.Inspect(t.Context()); err != nil {
		t.Errorf("Inspect: %.200v", err)
	}
	if err := semaphore.ForceUnlock(t.Context()); err != nil {
		t.Errorf("ForceUnlock: %.200v", err)
	}
}
