package acceptance_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// mustAcquireEach acquires a lock for each name, and then gives the slower nodes a moment to respond.
func (t *fixture) mustAcquireEach(locker *redlock.Locker, names ...string) (locks []*redlock.Lock) {
	t.Helper()
	for _, name := range names {
		lock, err := locker.TryLock(t.ctx(), name)
		require.NoError(t, err)
		locks = append(locks, lock)
	}
	time.Sleep(time.Millisecond)
	return locks
}

// countValues counts the lock values in the requests of one operation that a node answers.
func countValues(n *server, wanted protocol.Op) *atomic.Int64 {
	count := new(atomic.Int64)
	n.Tap(func(c redlocktest.Command) (action redlocktest.Action) {
		if op, values, ok := wire.ValuesInCommand(c.Args()); ok && op == wanted && c.Reply() != nil {
			count.Add(int64(len(values)))
		}
		return action
	})
	return count
}

// Locks that are renewed in one request (a bundle) are still confirmed, repaired and lost individually.
func TestBundledRenewalsAreSeparateRounds(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		const ttl = 9 * time.Second
		locker := t.newLocker(ttl)
		reader, err := locker.TryRLock(t.ctx(), "shared")
		require.NoError(t, err)
		locks := t.mustAcquireEach(locker, "healthy", "taken", "gaps left", "gaps right", "retyped")
		t.runCommandOnAll(t.Nodes()[:3], "set", "taken", "other", "px", 5000)
		t.runCommandOnAll(t.Nodes()[:2], "del", "gaps left")
		t.runCommandOnAll(t.Nodes()[3:], "del", "gaps right", "retyped")
		t.runCommandOnAll(t.Nodes()[3:], "rpush", "retyped", "x")

		time.Sleep(4 * time.Second)
		if reason := locks[1].Reason(); !errors.Is(reason, redlock.ErrLost) || !strings.Contains(reason.Error(), "held by another client") {
			t.Errorf("the overwritten lock: %v", reason)
		}
		if left := t.mustPTTL(t.Node(0), "taken"); left > time.Second {
			t.Errorf("another holder's key was extended to %v", left)
		}
		time.Sleep(2 * ttl)
		require.NoError(t, reader.Reason())
		require.NoError(t, locks[4].Reason())
		for _, lock := range []*redlock.Lock{locks[0], locks[2], locks[3]} {
			require.NoError(t, lock.Reason())
			for _, n := range t.Nodes() {
				if t.mustGet(n, lock.Name()) != lock.Value() {
					t.Errorf("%s lacks %q", n.Addr(), lock.Name())
				}
			}
		}
	})
}

// Locks that are due together share one request although their TTLs differ, and each key gets its own TTL.
func TestRenewalsWithDifferentTTLsShareARequest(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.newLocker(30 * time.Second)
		// The renewals are rounded down to steps of 100 ms, so these are due at two times at most.
		ttls := make([]time.Duration, 20)
		var locks []*redlock.Lock
		for i := range ttls {
			ttls[i] = 24*time.Second + time.Duration(i)*10*time.Millisecond
			locks = append(locks, t.mustLock(locker.TryLock(t.ctx(), fmt.Sprint(i), redlock.TTL(ttls[i]))))
		}
		var commands atomic.Int64
		t.Node(0).Tap(func(c redlocktest.Command) (action redlocktest.Action) {
			if op, _, ok := wire.ValuesInCommand(c.Args()); ok && op == protocol.OpExtend && c.Reply() == nil && c.Args()[0] == "evalsha" {
				commands.Add(1)
			}
			return action
		})
		time.Sleep(9 * time.Second)
		if count := commands.Load(); count < 1 || count > 2 {
			t.Errorf("%d commands have renewed the locks", count)
		}
		for i, lock := range locks {
			// The key outlives the validity by the allowance for drift, which differs by less than the TTLs do.
			margin := t.mustPTTL(t.Node(0), lock.Name()) - time.Until(lock.Until())
			if drift := ttls[i] / 100; margin < drift || margin > drift+5*time.Millisecond || time.Until(lock.Until()) < 20*time.Second {
				t.Errorf("TTL %v: the lock has %v left, and its key %v more", ttls[i], time.Until(lock.Until()), margin)
			}
		}
	}, redlocktest.Tapped())
}

// Bundled renewals do not need permission for MGET. When the ACL forbids one key of a bundle, only that lock is lost.
func TestBundledRenewalsUnderAnACL(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		const ttl = 4 * time.Second
		n := t.Node(0)
		t.runCommand(n, "acl", "setuser", "locks", "on", ">secret", "~*", "&*", "+@all", "-mget")
		locker := t.mustBootstrap(t.lockerFromClients(t.clientsWith(func(o *redis.Options) {
			o.Username = "locks"
			o.Password = "secret"
		}), ttl))
		locks := t.mustAcquireEach(locker, "allowed1", "forbidden", "allowed2")
		time.Sleep(ttl / 2)
		refusals, err := n.Client().Do(t.ctx(), "acl", "log").Slice()
		require.NoError(t, err)
		if len(refusals) > 0 {
			t.Errorf("the server has logged %v", refusals)
		}

		t.runCommand(n, "acl", "setuser", "locks", "resetkeys", "~allowed*", "~redlock:*")
		select {
		case <-locks[1].Context().Done():
		case <-t.ctx().Done():
			t.Error("the forbidden lock is still held")
		}
		time.Sleep(ttl / 20)
		require.NoError(t, locks[0].Reason())
		require.NoError(t, locks[2].Reason())
	})
}

// A node at its maxmemory rejects the ZADD for a reader if it is the first write of the script. The reader must
// survive, and the deleted lock in the same bundle must be reported as lost.
func TestBundledReaderOnAFullNode(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		const ttl = 3 * time.Second
		locker := t.lockerFromClients(t.Clients(), ttl, redlock.WithoutRestartGuard())
		t.mustUnlock(t.mustTryAcquire(locker, "loads the scripts"))
		writer := t.mustTryAcquire(locker, "deleted")
		reader := t.mustLock(locker.TryRLock(t.ctx(), "shared"))
		t.runCommand(t.Node(0), "del", "deleted")
		t.runCommand(t.Node(0), "config", "set", "maxmemory", "1")
		time.Sleep(ttl)
		require.NoError(t, reader.Reason())
		if reason := writer.Reason(); reason == nil || !strings.Contains(reason.Error(), "deleted") {
			t.Errorf("the deleted lock: %v", reason)
		}
	})
}

// A slow node's grant arrives after Unlock. The release was sent after the acquire, so one release is enough.
func TestGrantAfterUnlockNeedsNoSecondRelease(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.newLocker(minuteTTL)
		slow := t.Node(4)
		slow.Delay(20 * time.Millisecond)
		releases := countValues(slow, protocol.OpRelease)
		require.NoError(t, t.mustAcquireEach(locker, "x")[0].Unlock(t.ctx()))
		time.Sleep(time.Second)
		if releases.Load() != 1 || t.mustGet(slow, "x") != "" {
			t.Errorf("%d releases have left %q", releases.Load(), t.mustGet(slow, "x"))
		}
	}, redlocktest.Tapped())
}
