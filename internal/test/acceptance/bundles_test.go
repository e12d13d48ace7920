package acceptance_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// holdEach takes the names, and gives the slower nodes a moment.
func (t *bed) holdEach(l *redlock.Locker, names ...string) (locks []*redlock.Lock) {
	t.Helper()
	for _, name := range names {
		lock, err := l.TryLock(t.ctx(), name)
		t.ok(err)
		locks = append(locks, lock)
	}
	time.Sleep(time.Millisecond)
	return locks
}

// countValues counts the values in the commands of an operation that reach a node.
func countValues(n *server, wanted node.Op) *atomic.Int64 {
	count := new(atomic.Int64)
	n.Tap(func(c redlocktest.Command) (action redlocktest.Action) {
		if op, values, ok := node.Recognise(c.Args()); ok && op == wanted && c.Reply() != nil {
			count.Add(int64(len(values)))
		}
		return action
	})
	return count
}

// Locks that are renewed in one request are still confirmed, repaired and lost one by one.
func TestBundledRenewalsAreSeparateRounds(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		const ttl = 9 * time.Second
		l := t.locker(ttl)
		reader, err := l.TryRLock(t.ctx(), "shared")
		t.ok(err)
		locks := t.holdEach(l, "healthy", "taken", "gaps left", "gaps right", "retyped")
		t.doAll(t.Nodes()[:3], "set", "taken", "other", "px", 5000)
		t.doAll(t.Nodes()[:2], "del", "gaps left")
		t.doAll(t.Nodes()[3:], "del", "gaps right", "retyped")
		t.doAll(t.Nodes()[3:], "rpush", "retyped", "x")

		time.Sleep(4 * time.Second)
		if reason := locks[1].Reason(); !errors.Is(reason, redlock.ErrLost) || !strings.Contains(reason.Error(), "held by another client") {
			t.Errorf("the lock that was taken: %v", reason)
		}
		if left := t.left(t.Node(0), "taken"); left > time.Second {
			t.Errorf("another holder's key was extended to %v", left)
		}
		time.Sleep(2 * ttl)
		t.ok(reader.Reason())
		t.ok(locks[4].Reason())
		for _, lock := range []*redlock.Lock{locks[0], locks[2], locks[3]} {
			t.ok(lock.Reason())
			for _, n := range t.Nodes() {
				if t.get(n, lock.Name()) != lock.Value() {
					t.Errorf("%s lacks %q", n.Addr(), lock.Name())
				}
			}
		}
	})
}

// Locks that are due together share one request although their TTLs differ, and each key gets its own TTL.
func TestRenewalsWithDifferentTTLsShareARequest(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.locker(30 * time.Second)
		// The renewals are rounded down to steps of 100 ms, so these are due at two times at most.
		ttls := make([]time.Duration, 20)
		var locks []*redlock.Lock
		for i := range ttls {
			ttls[i] = 24*time.Second + time.Duration(i)*10*time.Millisecond
			locks = append(locks, t.got(l.TryLock(t.ctx(), fmt.Sprint(i), redlock.TTL(ttls[i]))))
		}
		var commands atomic.Int64
		t.Node(0).Tap(func(c redlocktest.Command) (action redlocktest.Action) {
			if op, _, ok := node.Recognise(c.Args()); ok && op == node.Extend && c.Reply() == nil && c.Args()[0] == "evalsha" {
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
			margin := t.left(t.Node(0), lock.Name()) - time.Until(lock.Until())
			if drift := ttls[i] / 100; margin < drift || margin > drift+5*time.Millisecond || time.Until(lock.Until()) < 20*time.Second {
				t.Errorf("TTL %v: the lock has %v left, and its key %v more", ttls[i], time.Until(lock.Until()), margin)
			}
		}
	}, redlocktest.Tapped())
}

// The right to MGET is not needed, and a name that the ACL has come to forbid does not take the others with it.
func TestBundledRenewalsUnderAnACL(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		const ttl = 4 * time.Second
		n := t.Node(0)
		t.do(n, "acl", "setuser", "locks", "on", ">secret", "~*", "&*", "+@all", "-mget")
		l := t.bootstrap(t.lockerOf(t.clientsWith(func(o *redis.Options) {
			o.Username = "locks"
			o.Password = "secret"
		}), ttl))
		locks := t.holdEach(l, "allowed1", "forbidden", "allowed2")
		time.Sleep(ttl / 2)
		refusals, err := n.Client().Do(t.ctx(), "acl", "log").Slice()
		t.ok(err)
		if len(refusals) > 0 {
			t.Errorf("the server has logged %v", refusals)
		}

		t.do(n, "acl", "setuser", "locks", "resetkeys", "~allowed*", "~redlock:*")
		select {
		case <-locks[1].Context().Done():
		case <-t.ctx().Done():
			t.Error("the forbidden lock is still held")
		}
		time.Sleep(ttl / 20)
		t.ok(locks[0].Reason())
		t.ok(locks[2].Reason())
	})
}

// A full node refuses the ZADD for a reader if it is the first write of the script.
func TestBundledReaderOnAFullNode(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		const ttl = 3 * time.Second
		l := t.lockerOf(t.Clients(), ttl, redlock.WithoutRestartGuard())
		t.unlock(t.try(l, "loads the scripts"))
		writer := t.try(l, "deleted")
		reader := t.got(l.TryRLock(t.ctx(), "shared"))
		t.do(t.Node(0), "del", "deleted")
		t.do(t.Node(0), "config", "set", "maxmemory", "1")
		time.Sleep(ttl)
		t.ok(reader.Reason())
		if reason := writer.Reason(); reason == nil || !strings.Contains(reason.Error(), "deleted") {
			t.Errorf("the deleted lock: %v", reason)
		}
	})
}

func TestGrantAfterUnlockNeedsNoSecondRelease(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.locker(long)
		slow := t.Node(4)
		slow.Delay(20 * time.Millisecond)
		releases := countValues(slow, node.Release)
		t.ok(t.holdEach(l, "x")[0].Unlock(t.ctx()))
		time.Sleep(time.Second)
		if releases.Load() != 1 || t.get(slow, "x") != "" {
			t.Errorf("%d releases have left %q", releases.Load(), t.get(slow, "x"))
		}
	}, redlocktest.Tapped())
}
