package acquire

import (
	"context"
	"fmt"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// This file handles calls whose ctx descends from a lock that they would have to wait for.

// nestedAdvice tells the way out to a call that runs within the holder's own work, and so cannot wait for its end.
type nestedAdvice string

const (
	useReentrant      nestedAdvice = "remove the call or use Reentrant (which provides no mutual exclusion between goroutines)"
	leaveNameOut      nestedAdvice = "remove that lock name from the multi-lock"
	unlockFirst       nestedAdvice = "unlock first and use a context that is not derived from the outer lock"
	unlockOrDowngrade nestedAdvice = unlockFirst + ", or acquire the lock with Lock and call Downgrade later"
)

// selfWaitError returns the ErrHeld for a call whose ctx comes from the locks that origin describes. A context does not
// show whether the holder waits for the call, so the error advises both cases. Waiting comes first, because Reentrant
// would silently let another goroutine run concurrently with the holder.
func selfWaitError(origin string, advice nestedAdvice) error {
	return errs.Detail(errs.ErrHeld, fmt.Errorf("this call would deadlock because ctx is derived from %s: "+
		"to wait in another goroutine, use context.Background, or context.WithoutCancel of a context created before "+
		"the lock was acquired; for nested calls only, %s", origin, advice))
}

// reenterIfAlreadyHeld handles a call whose ctx descends from a held lock on the same name. With the option
// Reentrant, it returns another handle of that lock. It returns ErrHeld if the call would wait for the caller's own
// lock, with advice if that lock is exclusive. If both results are nil, the call must acquire the lock as usual.
func (a *Acquirer) reenterIfAlreadyHeld(ctx context.Context, name string, options settings.Lock, advice nestedAdvice) (*held.Handle, error) {
	outerHandles := a.Held.HandlesIn(ctx, name, false)
	if len(outerHandles) == 0 {
		return nil, nil
	}
	outer := outerHandles[0]
	if options.Reentrant {
		if options.LeaseGiven || options.TTLGiven || options.MaxHold > 0 || options.MinHold > 0 {
			return nil, errs.Because(errs.ErrConfig,
				"TTL, Lease, MinHold and MaxHold do not apply to a nested lock, "+
					"which has the same lifetime as the outer lock")
		}
		if nested := outer.Nest(ctx, options.Shared); nested != nil {
			return nested, nil
		}
		// Reentrant has not helped, as during a Downgrade, so the error must not advise it.
		advice = unlockFirst
	}
	switch {
	case !outer.Lock().Claim().Shared():
		return nil, selfWaitError("this lock", advice)
	case !options.Shared:
		return nil, selfWaitError("a shared lock with this name", unlockOrDowngrade)
	}
	// The caller holds a shared lock and asks for a second one. That is allowed: see attemptNestedRLock.
	return nil, nil
}

// attemptNestedRLock makes one attempt for an RLock whose caller already holds a shared lock on the name. If
// another client is in the way, the call fails at once. That client can only be a writer that waits for the
// caller's first lock, so waiting would deadlock. The call does still wait for failed nodes.
func (c *call) attemptNestedRLock() error {
	err := c.attemptName()
	if refusal := claim.AsRefusal(err); refusal != nil && refusal.HeldByAnother() {
		refusal.Permanent = true
		refusal.Err = selfWaitError("a shared lock that a writer is waiting for", useReentrant)
	}
	return err
}
