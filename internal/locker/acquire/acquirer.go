// Package acquire implements the calls that acquire a lock, a semaphore permit, or a set of either (a multi-lock).
//
// A call is one invocation of Lock or a similar method. Every call follows the same steps:
//
//  1. An entry point validates the options and creates the call: [Acquirer.Lock], [Acquirer.Resume],
//     [Semaphore.Acquire], [LockSet] or [Semaphore.AcquireSet].
//  2. The call makes attempts until one succeeds (wait.go). Between attempts it waits in the nodes' queues (queue.go).
//     If there are no queues, it retries with backoff.
//  3. An attempt to acquire locks is one round (round.go). It waits for admission, creates a claim for each name,
//     broadcasts a [claim.Bid], and on success turns each claim into a held lock. A permit is the lock on one slot
//     of a semaphore. An attempt guesses a free slot (guess.go), and searches if the guess is wrong (permits.go).
//  4. A waiting call may also receive the lock by handoff, without a round (grant.go).
//
// An attempt that the nodes refuse returns a *claim.Refusal. Any other error ends the call. deadline.go implements the
// option Wait. The entry point adds the name to the error, unless the arguments are invalid.
//
// A non-blocking call, such as TryLock, does not wait for a holder, but may wait for the nodes (waitfornodes.go). It
// also breaks ties: rounds in which concurrent clients split the votes so that none has a majority (try.go).
//
// A set is split into one part per Locker (parts.go), and the parts are acquired one after another (join.go). Calls
// that extend or release a lock by its value acquire nothing. They only validate the value and pass it on (byvalue.go).
package acquire

import (
	"context"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/freeslots"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/stuck"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/locker/waitqueue"
)

// Acquirer takes locks for one Locker. It refers to the Locker's other components, and has no state of its own.
type Acquirer struct {
	Group         *broadcast.Group
	Tokens        *tokens.Proposer
	Fleet         *fleet.Admin
	Subscriptions *subscriptions.Manager
	Claims        *claim.Registry
	Waiters       *waitqueue.Driver
	Stuck         *stuck.Detector
	FreeSlots     *freeslots.Cache
	Held          *held.Table

	// Anchor keeps the Locker open for as long as a call, a Semaphore or a set refers to this Acquirer.
	Anchor *held.Anchor
}

// Mode says which of Lock, TryLock, RLock and TryRLock has been called.
type Mode struct {
	Shared bool
	Try    bool
}

// Lock takes the lock on one name, or returns a nested handle if the option Reentrant allows that.
func (a *Acquirer) Lock(ctx context.Context, name string, options settings.Lock, mode Mode) (*held.Handle, error) {
	if err := a.Group.Settings.ResolveNamedLock(name, &options); err != nil {
		return nil, err
	}
	options.Shared = mode.Shared
	nested, err := a.reenterIfAlreadyHeld(ctx, name, options, useReentrant)
	if nested != nil || err != nil {
		return nested, errs.Named(err, errs.Lock, name)
	}

	c := a.newCall(ctx, options, name)
	switch {
	case mode.Try:
		c.options.DisableWaiting()
		err = c.tryOrWait(c.attemptName)
	case mode.Shared && len(a.Held.HandlesIn(ctx, name, false)) > 0:
		err = c.wait(c.attemptNestedRLock)
	default:
		c.queueTopics = []waiting.Topic{{Key: c.targets[0].key}}
		err = c.tryOrWait(c.attemptName)
	}
	err = c.emitEndAndConvertError(err)
	return c.targets[0].handle, errs.Named(err, errs.Lock, name)
}
