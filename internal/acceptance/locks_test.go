package acceptance_test

// One pass of each kind of lock through the scripts.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// A lock from its grant to its release, on nodes that forget their scripts. Its keys outlive what its holder
// believes. A stranger who has taken the key on a minority keeps it as it is.
func TestLifeOfALock(t *testing.T) {
	onBoth(t, func(t *bed) {
		l := t.locker(long)
		k := t.held(l, "lock:a")
		t.doAll(t.Nodes(), "SCRIPT", "FLUSH")
		t.fails(errOf(t.locker(long).TryLock(t.ctx(), "lock:a")), redlock.ErrHeld)
		t.doAll(t.Nodes(), "PEXPIRE", "lock:a", guard.Milliseconds())
		t.doAll(t.Nodes()[:2], "SET", "lock:a", "stranger", "EX", 30)
		before := k.Until()
		time.Sleep(time.Millisecond)
		t.ok(k.Extend(t.ctx()))
		t.check(k.Until().After(before) && time.Until(k.Until()) <= long, "Until moved by %v", k.Until().Sub(before))
		for _, n := range t.Nodes()[2:] {
			t.eventually("the key lives up to Until", func() bool { return t.left(n, "lock:a") >= time.Until(k.Until()) })
		}
		t.unlock(k)
		t.all(t.Nodes()[2:], "lock:a", "")
		for _, n := range t.Nodes()[:2] {
			t.check(t.get(n, "lock:a") == "stranger" && t.left(n, "lock:a") <= 30*time.Second, "the stranger's key has changed")
		}
	})
}

// A set of as many names as one may have is taken all or none.
func TestLargestSet(t *testing.T) {
	onServers(t, 3, func(t *bed) {
		l, names := t.locker(long), make([]string, 100)
		for i := range names {
			names[i] = fmt.Sprint("lock:", i)
		}
		last := t.held(l, names[99])
		t.fails(errOf(multilock.New(l, names...).TryLock(t.ctx())), redlock.ErrHeld, names[99])
		t.check(len(t.Keys("lock:*")) == 1, "a set that was refused has keys")
		t.unlock(last)
		k, err := multilock.New(l, names...).Lock(t.ctx())
		t.check(k.Token() > last.Token() && len(t.Keys("lock:*")) == 100, "token %d after %d: %v", k.Token(), last.Token(), err)
		t.ok(cmp.Or(k.Extend(t.ctx()), k.Unlock(t.ctx())))
		t.nothingLeft()
	})
}

// A key of another type is nobody's lock: it is named, and left alone.
func TestWrongType(t *testing.T) {
	onEach(t, func(t *bed) {
		l := t.locker(long)
		t.doAll(t.Nodes()[:2], "RPUSH", "lock:a", "x")
		k := t.try(l, "lock:a")
		t.ok(k.Extend(t.ctx()))
		t.unlock(k)
		t.all(t.Nodes()[2:], "lock:a", "")
		t.do(t.Node(2), "RPUSH", "lock:a", "x")
		for _, err := range []error{errOf(l.TryLock(t.ctx(), "lock:a")), errOf(l.Lock(t.ctx(), "lock:a")), l.ForceUnlock(t.ctx(), "lock:a")} {
			t.fails(err, redlock.ErrNoQuorum, "WRONGTYPE", "another type", t.Node(0).Addr()) // Lock too: it cannot be waited out
		}
		for _, n := range t.Nodes()[:3] {
			t.check(n.Client().LLen(t.ctx(), "lock:a").Val() == 1 && t.left(n, "lock:a") == -1, "the list has changed")
		}
		t.all(t.Nodes()[3:], "lock:a", "")
		for _, name := range []string{node.EpochKey, node.CountersKey, node.QueueKey("x")} { // nor are ours
			t.fails(errOf(l.TryLock(t.ctx(), name)), redlock.ErrConfig, "keeps for itself")
		}
		t.fails(errOf(l.Inspect(t.ctx(), "")), redlock.ErrConfig)
		t.fails(l.ForceUnlock(t.ctx(), ""), redlock.ErrConfig)
	})
}

// An operator deletes the keys of a minority, and renewals set them again. Of a majority: the lock
// is lost with the next one, which creates no key.
func TestDeleted(t *testing.T) {
	const ttl = 4 * time.Second
	onEach(t, func(t *bed) {
		l := t.locker(ttl)
		k := t.held(l, "lock:a")
		t.doAll(t.Nodes()[:2], "DEL", "lock:a")
		t.all(t.Nodes(), "lock:a", k.Value())
		for range 2 { // the repaired nodes have voted since
			until := k.Until()
			t.eventually("renewed", func() bool { return k.Until().After(until) })
		}
		t.ok(errOf(l.Inspect(t.ctx(), "lock:a"))) // after the last renewal: who loses its key during one is repaired by the next
		t.doAll(t.Nodes()[1:4], "DEL", "lock:a")
		t.prompt(ttl/3, func() { <-k.Context().Done() })
		t.fails(context.Cause(k.Context()), redlock.ErrLost)
		t.check(!slices.Contains(t.on("lock:a"), 2), "a renewal that failed has set the key")
		t.fails(k.Unlock(t.ctx()), redlock.ErrLost)
		t.nothingLeft()
	})
}

// A lock is unlocked by whoever resumed it, from its name and value alone. That value is good for nothing after it.
func TestResumedValue(t *testing.T) {
	onEach(t, func(t *bed) {
		a, b := t.locker(long), t.locker(long)
		first := t.held(a, "lock:a")
		value, err := first.Detach()
		t.ok(err)
		t.fails(errOf(b.TryLock(t.ctx(), "lock:a")), redlock.ErrHeld)
		t.fails(errOf(b.Resume(t.ctx(), "lock:a", value+"x")), redlock.ErrLost)
		next := t.got(b.Resume(t.ctx(), "lock:a", value))
		t.check(next.Token() > first.Token() && next.Value() != value, "token %d after %d, value %q", next.Token(), first.Token(), value)
		t.all(t.Nodes(), "lock:a", next.Value()) // where the old value still is, a Resume that loses puts it back
		t.fails(errOf(a.Resume(t.ctx(), "lock:a", value)), redlock.ErrLost)
		t.unlock(next)
		t.nothingLeft()
	})
}

// shared wants a writer refused, and the key set for whoever knows nothing of readers.
func (t *bed) shared(l *redlock.Locker) {
	t.Helper()
	t.fails(errOf(l.TryLock(t.ctx(), "lock:a")), redlock.ErrHeld)
	t.all(t.Nodes(), "lock:a", node.ReadersHold) // a node that missed the readers may have the writer until he is rolled back
}

// Readers share a name, and whoever wants it alone stays out till the last has left. Tokens rise from
// writers to readers to writers.
func TestReaders(t *testing.T) {
	onEach(t, func(t *bed) {
		a, b := t.locker(long), t.locker(long)
		w := t.try(a, "lock:a")
		t.fails(errOf(b.TryRLock(t.ctx(), "lock:a")), redlock.ErrHeld)
		t.unlock(w)
		r1, r2 := t.got(a.TryRLock(t.ctx(), "lock:a")), t.got(b.TryRLock(t.ctx(), "lock:a"))
		t.shared(a)
		t.ok(r1.Extend(t.ctx()))
		t.unlock(r1)
		t.shared(a)
		s, err := a.Inspect(t.ctx(), "lock:a")
		t.check(err == nil && s.Held && slices.Equal(s.Readers, []string{r2.Value()}), "Inspect: %+v, %v", s, err)
		t.unlock(r2)
		after := t.try(b, "lock:a")
		t.check(w.Token() < r1.Token() && r1.Token() <= r2.Token() && r2.Token() < after.Token(),
			"tokens of a writer, two readers, a writer: %d %d %d %d", w.Token(), r1.Token(), r2.Token(), after.Token())
	})
}

// A reader with a short TTL ends no other, and one who died is in a writer's way for its TTL.
func TestReadersEnd(t *testing.T) {
	onEach(t, func(t *bed) {
		l := t.locker(waitTTL, brisk)
		dies, short := t.got(l.TryRLock(t.ctx(), "lock:a")), t.got(l.TryRLock(t.ctx(), "lock:a", redlock.Lease(2*time.Second)))
		time.Sleep(time.Until(short.Until()) + 500*time.Millisecond)
		t.fails(short.Err(), redlock.ErrLost)
		t.shared(l)
		t.ok(errOf(dies.Detach())) // nobody renews or releases it
		t.lock(l, "lock:a")
		t.check(!time.Now().Before(dies.Until()), "the writer came before the reader's Until")
	})
}

// Permits of a holder that is gone come back by themselves, with greater tokens. A release that
// comes too late errs, and harms nobody.
func TestExpiredPermits(t *testing.T) {
	onEach(t, func(t *bed) {
		a, b := t.locker(waitTTL, brisk).Semaphore("lock:s", 2), t.locker(waitTTL).Semaphore("lock:s", 2)
		lease := redlock.Lease(waitTTL * 3 / 4)
		late := []*redlock.Lock{t.got(a.TryAcquire(t.ctx(), lease)), t.got(a.TryAcquire(t.ctx(), lease))}
		t.fails(errOf(b.TryAcquire(t.ctx())), redlock.ErrHeld)
		for i, k := range []*redlock.Lock{t.got(b.Acquire(t.ctx())), t.got(b.Acquire(t.ctx()))} {
			t.check(k.Token() > late[1].Token(), "token %d after %d", k.Token(), late[1].Token())
			t.fails(late[i].Unlock(t.ctx()), redlock.ErrLost)
			t.ok(k.Extend(t.ctx()))
			t.unlock(k)
		}
		t.nothingLeft()
	})
}
