// Package acquire runs the calls that take locks: a name, a permit, or a set of either.
//
// Every call goes through the same steps:
//
//  1. An entry point checks the options and makes a call: [Acquirer.Lock], [Acquirer.Resume],
//     [Semaphore.Acquire], [LockSet] or [Semaphore.AcquireSet].
//  2. The call makes attempts until one wins (wait.go). Between attempts it waits in the queues of the
//     nodes (queue.go). Where there are no queues, it backs off and retries.
//  3. An attempt for names is one round (round.go): admission, a claim for each name, a bid, and after a
//     win a held lock for each claim. An attempt for a permit first has to find a free slot (permits.go).
//  4. A waiter may also get the key without a round, by a handoff (grant.go).
//
// A failed attempt returns a *claim.Refusal if the nodes have decided against it. Any other error ends the
// call. deadline.go has the rules of the option Wait. A try waits for no holder, but breaks ties (try.go)
// and may wait for the nodes (waitfornodes.go).
// A set is split into one part per Locker (parts.go), and several parts are taken in turn (join.go).
// The calls that extend or release a lock by its value take none, and only check it and pass it on (byvalue.go).
package acquire

import (
	"context"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/freeslots"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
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
		return nested, err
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
	return c.targets[0].handle, c.emitEndAndConvertError(err)
}
