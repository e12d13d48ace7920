package acceptance_test

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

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
