package redlock

import (
	"context"
	"errors"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Detach gives the lock up without releasing it: the keys stay on the nodes, and are not
// renewed. Another process can take the lock over by calling Resume with the returned
// value, until the Until of the lock. In this process the lock counts as released.
// ErrLost and ErrReleased: the lock was over before, and there is no value to resume.
// ErrConfig: the lock has nested handles, is a permit, or is being downgraded; it stays as
// it was.
func (k *Lock) Detach() (value string, err error) {
	if err := k.Err(); err != nil {
		return "", err
	}
	k.h.mu.Lock()
	depth := k.h.depth
	k.h.mu.Unlock()
	if k.h.permit() {
		return "", detail(ErrConfig, errors.New("Detach: this is a permit, which cannot be resumed"))
	}
	if depth > 1 {
		return "", detail(ErrConfig, errors.New("Detach: the lock is nested: unlock its other handles first"))
	}
	if !k.h.end(detached) {
		if err := k.Err(); err != nil {
			return "", err
		}
		return "", detail(ErrConfig, errors.New("Detach: a Downgrade is under way"))
	}
	k.h.l.forget(k.h.won()) // this process must not release the keys any more
	k.h.tell(k.h.ctx, Event{Kind: LockDetached})
	return k.Value(), nil
}

// Resume takes over a lock that another process has detached, or whose holder died. It
// needs the name and the value of the lock. A majority of the nodes replaces the value by
// a new one, so the old holder can no longer extend or release the lock. The lock gets a
// new token and a full TTL. It renews itself unless a Lease is given.
//
// Do not resume the lock of a holder that still works: as after ForceUnlock, it learns of
// that only at its next renewal. Even a Resume that fails may end the lock early: a node
// that cannot be told to put the old value back keeps the key for the new TTL only.
//
// ErrLost: too few nodes still have the value. ErrNoQuorum: too few nodes answered, or
// another Resume is under way. The old value is put back, unless its holder has released it
// meanwhile, and Resume can be tried again.
func (l *Locker) Resume(ctx context.Context, name, value string, opts ...LockOption) (*Lock, error) {
	lc, err := l.cfg.lockConfig(name, opts)
	if err != nil {
		return nil, err
	}
	if value == "" || value == node.ReadersHold {
		return nil, detail(ErrConfig, errors.New("Resume: this is not the value of a lock"))
	}
	lc.shared = node.Reader(value)
	lc.trace = l.trace(ctx, name)
	k, err := l.resume(ctx, name, lc, value)
	lc.trace.ended(k, err)
	return k, err
}

func (l *Locker) resume(ctx context.Context, name string, lc lockConfig, value string) (*Lock, error) {
	k, a, err := l.round(ctx, name, lc, value)
	switch {
	case a != nil:
		t := a.tally()
		if t.outcome != quorum.Held {
			return nil, l.lost(t)
		}
		return nil, detail(ErrLost, append([]error{errors.New("it does not have this value any more")}, t.nodeErrors(l.nodes)...)...)
	case k == nil && ctx.Err() != nil:
		return nil, gaveUp(ctx, nil)
	case k != nil:
		k.h.won().releaseOld()
	}
	return k, err
}
