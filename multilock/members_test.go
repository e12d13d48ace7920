package multilock

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// willing is a node that grants everything at once.
type willing struct{}

func (willing) Addr() string { return "willing" }

func (willing) Send(_ node.Request, done func(node.Reply)) {
	done(node.Reply{Vote: quorum.Granted, Sent: true})
}

// An Unlock may come at the moment at which a set is lost. Each lock of the set then ends
// with one event, as always.
func TestUnlockMeetsTheLossOfASet(t *testing.T) {
	for what, halfway := range map[string]func(f *lifetime){
		"Unlock has ended the set": func(f *lifetime) { f.end(nil, redlock.ErrReleased) },
		"the loss has ended the set, but not the other locks": func(f *lifetime) {
			f.endOnce.Do(func() {
				f.endedByLock = f.locks[1]
				f.cancel(redlock.ErrLost)
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lost, released atomic.Int64
			l, err := redlock.NewNodes([]node.Node{willing{}}, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
				switch e.Kind {
				case redlock.LockLost:
					lost.Add(1)
				case redlock.ReleaseEnded:
					released.Add(1)
				}
			}))
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			k, err := New(l, "x", "y", "z").TryLock(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			halfway(k.lifetime)
			k.lifetime.locks[1].Lose(nil)
			err = k.Unlock(t.Context())
			synctest.Wait()
			if !errors.Is(err, redlock.ErrLost) || lost.Load()+released.Load() != 3 || (k.Err() == redlock.ErrLost) != (lost.Load() == 3) {
				t.Errorf("%s: error %v, %d lost, %d released", what, err, lost.Load(), released.Load())
			}
		})
	}
}

// A lock tells its set of its end only after it has ended, and Err may come in between.
func TestSetFindsTheEndOfALockThatHasNotToldItYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := redlock.NewNodes([]node.Node{willing{}})
		if err != nil {
			t.Fatal(err)
		}
		k, err := New(l, "y", "x").TryLock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if name := k.Name(); name != "y,x" {
			t.Errorf("the name is %q", name)
		}
		for _, lock := range k.lifetime.locks {
			lock.OnEnd(nil)
		}
		_ = l.Close()
		err = k.Err()
		if cause := context.Cause(k.Context()); !errors.Is(err, redlock.ErrReleased) || cause != redlock.ErrClosed {
			t.Errorf("Err is %v, and the cause %v", err, cause)
		}
	})
}
