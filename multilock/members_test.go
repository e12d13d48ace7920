package multilock

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// grantingNode grants every request immediately.
type grantingNode struct{}

func (grantingNode) Addr() string { return "granting" }

func (grantingNode) Send(_ protocol.Request, done func(protocol.Reply)) {
	done(protocol.Reply{Vote: quorum.Granted, Sent: true})
}

// Unlock can race with the loss of a member. Each case starts from a state in the middle of that race. Every member
// must still emit exactly one final event, either LockLost or ReleaseEnded.
func TestUnlockRacesWithMemberLoss(t *testing.T) {
	for name, startRace := range map[string]func(f *lifetime){
		"Unlock has marked the multi-lock as released": func(f *lifetime) { f.end(nil, redlock.ErrReleased) },
		"the multi-lock is marked as lost, but its members are not": func(f *lifetime) {
			f.ending.Store(&ending{cause: redlock.ErrLost, member: f.locks[1]})
			f.cancel(redlock.ErrLost)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lost, released atomic.Int64
			locker, err := redlock.NewClients(fakenode.Clients(grantingNode{}), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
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
			defer locker.Close()
			lock, err := New(locker, "x", "y", "z").TryLock(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			startRace(lock.lifetime)
			lock.lifetime.locks[1].Lose(nil)
			err = lock.Unlock(t.Context())
			synctest.Wait()
			if !errors.Is(err, redlock.ErrLost) || lost.Load()+released.Load() != 3 || (lock.Err() == redlock.ErrLost) != (lost.Load() == 3) {
				t.Errorf("%s: error %v, %d lost, %d released", name, err, lost.Load(), released.Load())
			}
		})
	}
}

// A member notifies the multi-lock only after its own state has changed, so Err must not rely on the notification.
// The test reproduces that window by removing the OnCancel callbacks.
func TestErrDetectsReleasedMemberBeforeNotification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker, err := redlock.NewClients(fakenode.Clients(grantingNode{}))
		if err != nil {
			t.Fatal(err)
		}
		lock, err := New(locker, "y", "x").TryLock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if name := lock.Name(); name != "y,x" {
			t.Errorf("the name is %q", name)
		}
		for _, member := range lock.lifetime.locks {
			member.OnCancel(nil)
		}
		_ = locker.Close()
		err = lock.Err()
		if cause := context.Cause(lock.Context()); !errors.Is(err, redlock.ErrClosed) || !errors.Is(cause, redlock.ErrClosed) {
			t.Errorf("Err is %v, and the cause %v", err, cause)
		}
	})
}
