package acceptance_test

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// A multi-lock of the maximum size acquires either all of its locks or none.
func TestLargestMultiLock(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		locker, names := t.newLocker(minuteTTL), make([]string, 100)
		for i := range names {
			names[i] = fmt.Sprint("lock:", i)
		}
		last := t.mustAcquireOnAllNodes(locker, names[99])
		t.requireErrorMatches(errOf(multilock.New(locker, names...).TryLock(t.ctx())), redlock.ErrHeld, names[99])
		t.assertTrue(len(t.Keys("lock:*")) == 1, "the failed multi-lock left keys behind")
		t.mustUnlock(last)
		lock, err := multilock.New(locker, names...).Lock(t.ctx())
		t.assertTrue(lock.Token() > last.Token() && len(t.Keys("lock:*")) == 100,
			"token %d after %d: %v", lock.Token(), last.Token(), err)
		require.NoError(t, cmp.Or(lock.Extend(t.ctx()), lock.Unlock(t.ctx())))
		t.waitForNoLockKeys()
	})
}
