package acceptance_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// addLatency gives a node a round-trip time of 150 ms, which limits renewals to 512 locks per round trip.
func addLatency(n *server) { n.Delay(75 * time.Millisecond) }

// tryMultiLocksOf100 concurrently tries to acquire count multi-locks of 100 names each. It returns those that did not
// fail with ErrOverloaded.
func (t *fixture) tryMultiLocksOf100(locker *redlock.Locker, count int) []*multilock.Lock {
	sets := make([]*multilock.Lock, count)
	var calls sync.WaitGroup
	for set := range sets {
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprint(set, "/", i))
		}
		calls.Go(func() {
			held, err := multilock.New(locker, names...).TryLock(t.ctx())
			if err == nil {
				sets[set] = held
			} else if !errors.Is(err, redlock.ErrOverloaded) {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	return slices.DeleteFunc(sets, func(held *multilock.Lock) bool { return held == nil })
}

func (t *fixture) requireNoneLost(sets []*multilock.Lock) {
	t.Helper()
	for _, held := range sets {
		require.NoError(t, held.Reason())
	}
}

// A Locker admits only as many locks as it can renew, so none of the granted locks expires. The test requests 200
// multi-locks of 100 names each over a 150 ms round trip, and ignores those that fail with ErrOverloaded.
func TestMultiLocksAreLimitedToRenewalCapacity(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		const ttl = 4 * time.Second
		locker := t.mustBootstrap(t.lockerFromClients(t.Clients()[:1], ttl))
		addLatency(t.Node(0))
		sets := t.tryMultiLocksOf100(locker, 200)
		time.Sleep(ttl + time.Second)
		t.requireNoneLost(sets)
		if len(sets) < 40 {
			t.Errorf("only %d multi-locks were granted", len(sets))
		}
	})
}

// The keys expire on node 2 during a partition. They must all be restored there before node 0 fails.
func TestManyLocksAreRepairedBeforeTheNextFailure(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		const ttl = 3 * time.Second
		locker := t.mustBootstrap(t.lockerFromClients(t.Clients()[:3], ttl))
		sets := t.tryMultiLocksOf100(locker, 25)
		forEach(t.Nodes(), addLatency)
		t.Node(2).Cut()
		time.Sleep(ttl + time.Second)
		t.Node(2).Mend()
		time.Sleep(2 * ttl)
		t.Node(0).Kill()
		time.Sleep(ttl + time.Second)
		t.requireNoneLost(sets)
	})
}

// Renewing 5,000 locks over a 150 ms round trip takes more than a second. A lock with a 1 s TTL must not wait behind
// them.
func TestShortLockSurvivesAmongManyLongerLocks(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.mustBootstrap(t.lockerFromClients(t.Clients()[:1], 10*time.Second, redlock.WithNodeTimeout(250*time.Millisecond)))
		sets := t.tryMultiLocksOf100(locker, 50)
		short := t.mustLock(locker.TryLock(t.ctx(), "short", redlock.TTL(time.Second)))
		addLatency(t.Node(0))
		time.Sleep(8 * time.Second)
		t.requireNoneLost(sets)
		require.NoError(t, short.Reason())
	})
}
