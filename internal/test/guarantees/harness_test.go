// Package guarantees_test checks statements of the manual literally, with the default options that those statements
// assume. Most other tests shorten the TTL and the quarantine. See docs/internals/evidence.md for the statements.
package guarantees_test

import (
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// These values come from the manual rather than the library, so that a changed default fails the tests.
const (
	defaultTTL      = 10 * time.Second
	quarantine      = 10 * time.Second
	renewalInterval = defaultTTL / 3
)

const (
	// downtime is how long a server is down during a restart.
	downtime = 3 * time.Second
	// hangTimeout exists only to detect hangs.
	hangTimeout = time.Minute
)

var longTestsEnabled = os.Getenv("REDLOCK_TEST_LONG") != ""

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // The tests on real servers mostly wait.
	logging.Disable()                  // go-redis logs each failed dial.
	m.Run()
}

// simulate runs test on n embedded nodes in simulated time.
func simulate(t *testing.T, n int, persistence redlocktest.Persistence, test func(*testing.T, *redlocktest.Fleet)) {
	if slowtest.IsRaceBuild && !longTestsEnabled {
		t.Skip("the race detector sees the same code in the tests of other packages: set REDLOCK_TEST_LONG=1")
	}
	synctest.Test(t, func(t *testing.T) {
		test(t, redlocktest.New(t, n, redlocktest.Piped(), redlocktest.Persist(persistence)))
	})
}

// mustLock waits for a lock, and stops the test if it cannot be acquired.
func mustLock(t *testing.T, locker *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	lock, err := locker.Lock(t.Context(), name, append(opts, redlock.Wait(hangTimeout))...)
	require.NoError(t, err)
	return lock
}

// assertSucceeds checks both guarantees for a lock that has just been acquired, given its unreleased predecessor.
func assertSucceeds(t *testing.T, second, first *redlock.Lock) {
	t.Helper()
	if first.Err() == nil {
		t.Errorf("two holders: the first lock is valid for another %v", time.Until(first.Until()))
	}
	if second.Token() <= first.Token() {
		t.Errorf("token %d follows token %d", second.Token(), first.Token())
	}
}

// holdLocks acquires locks at even intervals, so that a later fault meets every phase of renewal.
func holdLocks(t *testing.T, locker *redlock.Locker) (locks []*redlock.Lock) {
	t.Helper()
	const count = 10
	for i := range count {
		locks = append(locks, mustLock(t, locker, fmt.Sprint("held/", i)))
		time.Sleep(renewalInterval / count)
	}
	return locks
}

func assertStillHeld(t *testing.T, locks []*redlock.Lock) {
	t.Helper()
	for _, lock := range locks {
		if lock.Err() != nil {
			t.Errorf("%s: %v", lock.Name(), lock.Reason())
		}
	}
}

// attemptInterval is the delay between the TryLock calls of longestPause.
const attemptInterval = 100 * time.Millisecond

// longestPause keeps trying to acquire free locks while event runs, and returns the longest time without a grant.
func longestPause(t *testing.T, locker *redlock.Locker, event func()) time.Duration {
	var longest time.Duration
	var attempts sync.WaitGroup
	done := make(chan struct{})
	attempts.Go(func() {
		lastGrant := time.Now()
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			case <-time.After(attemptInterval):
			}
			lock, err := locker.TryLock(t.Context(), fmt.Sprint("free/", i))
			longest = max(longest, time.Since(lastGrant))
			if err == nil {
				lastGrant = time.Now()
				_ = lock.Unlock(t.Context())
			}
		}
	})
	stop := sync.OnceFunc(func() {
		close(done)
		attempts.Wait()
	})
	defer stop() // The event may stop the test.
	event()
	stop()
	return longest
}
