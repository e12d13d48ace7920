package acceptance_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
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
	})
}
