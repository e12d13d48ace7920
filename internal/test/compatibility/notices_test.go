package compatibility_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// A call that misses its deadline sends a notice that demotes other waiters. Each version must obey the notices of both.
func testNoticesOfMissedDeadlines(t *testing.T, f fixture) {
	mustCall[Nothing](f.old.start(t, Settings{URLs: f.urls}), "Bootstrap", Nothing{})
	for _, sender := range []version{f.old, thisTree} {
		for _, receiver := range []version{f.old, thisTree} {
			title := sender.name + " notifies " + receiver.name
			t.Run(title, func(t *testing.T) {
				require.Equal(t, "the waiter is demoted", f.missDemotesWaiter(t, title, sender, receiver), true)
			})
		}
	}
}

// missDemotesWaiter lets a call of sender miss its deadline while a call of receiver has used over half of its time. It
// reports whether a later call then acquires the lock first.
func (f fixture) missDemotesWaiter(t *testing.T, name string, sender, receiver version) bool {
	const timeout = 4 * time.Second
	settings := Settings{URLs: f.urls}
	withDeadline := lockKind{method: "LockWithDeadline", duration: timeout}
	holder := thisTree.start(t, settings)
	missing := sender.start(t, settings)
	earlier := receiver.start(t, settings)
	later := thisTree.start(t, settings)

	holder.mustLock(exclusive, name)
	missingCall := missing.startLock(withDeadline, name)
	time.Sleep(timeout * 2 / 5)
	earlierCall := earlier.startLock(withDeadline, name)
	time.Sleep(timeout / 5)
	laterCall := later.startLock(exclusive, name)
	require.Equal(t, "the first call has timed out", missingCall.waitForResult().Refused, true)
	time.Sleep(timeout / 8)
	holder.mustUnlock(name)

	wasDemoted := earlierCall.waitForResult().Refused
	if !wasDemoted {
		earlier.mustUnlock(name)
	}
	laterCall.waitForResult()
	return wasDemoted
}
