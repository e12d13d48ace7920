package redlock_test

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/redlocktest"
)

// The name of a slot is twice as long as that of its semaphore.
func TestSlotsOfTheLongestNameCanBeInspectedAndDeleted(t *testing.T) {
	t.Parallel()
	semaphore := redlocktest.NewLocker(t).Semaphore(strings.Repeat("n", 64<<10), 1)
	if _, err := semaphore.Inspect(t.Context()); err != nil {
		t.Errorf("Inspect: %.200v", err)
	}
	if err := semaphore.ForceUnlock(t.Context()); err != nil {
		t.Errorf("ForceUnlock: %.200v", err)
	}
}
