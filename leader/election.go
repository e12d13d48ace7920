package leader

import (
	"context"
	"strings"

	"github.com/quorumlock/redlock/redlock"
)

// Election is one candidate for an office. It is safe for concurrent use. It has no state
// of its own and needs no Close.
type Election struct {
	locker             *redlock.Locker
	lockName, identity string
}

// New makes an Election for an office, which is the name of a lock. identity tells others
// who leads, such as a host or pod name. It is stored in the lock as its [redlock.Meta].
func New(locker *redlock.Locker, office, identity string) *Election {
	return &Election{locker: locker, lockName: strings.Clone(office), identity: strings.Clone(identity)}
}

// Campaign waits until this candidate leads. Candidates are served in the order in which
// they came. The errors are those of [redlock.Locker.Lock]: when ctx ends, the error
// matches ctx.Err(); there are others if waiting cannot help.
//
// A [Term] that is no longer referenced ends. Keep it with defer term.Resign(ctx), or use [Election.RunGracefully].
func (e *Election) Campaign(ctx context.Context) (*Term, error) {
	// Without Fair, a leader that has just resigned could take the office again before
	// the next candidate learns that the office is free.
	lock, err := e.locker.Lock(ctx, e.lockName, redlock.Meta(e.identity), redlock.Fair())
	if err != nil {
		return nil, err
	}
	return &Term{lock: lock}, nil
}

// Term is the time for which a candidate leads. It has no fixed end: the lock renews
// itself until the leader resigns, or the lock is lost.
//
// A Term that is no longer referenced ends, as a [redlock.Lock] does. Keep it with defer term.Resign(ctx), or
// use [Election.RunGracefully]. A Context that is still in use keeps it too.
type Term struct{ lock *redlock.Lock }

// Token is the fencing token of the term's lock. It is greater than that of every earlier
// term, and below 2⁶³.
func (t *Term) Token() uint64 { return t.lock.Token() }

// Context ends with the term. If the lock is lost, it ends at the lock's Until at the
// latest, which is before anybody else can lead; context.Cause then returns
// [redlock.ErrLost]. It has the values of the ctx that was given to Campaign, but not its
// cancellation or deadline.
func (t *Term) Context() context.Context { return t.lock.Context() }

// Resign ends the term, so that the next candidate can lead at once. It does so even if
// ctx has ended; ctx limits only how long Resign waits for the nodes. The errors are
// those of [redlock.Lock.Unlock]. redlock.ErrLost says that the lock was lost before.
func (t *Term) Resign(ctx context.Context) error { return t.lock.Unlock(ctx) }
