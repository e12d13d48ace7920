package workload

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// generateBasicRound generates a round for the client's kind, without the features of the plan.
func (c *Client) generateBasicRound() roundPlan {
	round := roundPlan{name: fault.Pick(c.Dice, c.Names...), kind: c.Kind}
	if round.kind == Any {
		// Permit is left out, because separate plans cover semaphores.
		round.kind = fault.Pick(c.Dice, Contend, Contend, Contend, Modify, Renew, Share, Share, Once)
	}
	round.hold = c.Dice.Between(c.TTL/500, c.TTL/25)
	c.applyKind(&round)
	if round.kind == Share || round.kind == Permit || round.kind == Set {
		round.hold = c.Dice.Between(c.TTL/500, c.TTL/8)
		if c.oneIn(16) {
			round.hold = c.Dice.Between(c.TTL, c.TTL*3/2)
		}
		round.modify = round.kind == Share && round.Mode == history.Exclusive && c.oneIn(2)
	}
	if round.Permits > Permits { // Short holds would never fill a large semaphore.
		round.hold += c.TTL / 4
	}
	return round
}

// applyKind sets the fields that are specific to the round's kind.
func (c *Client) applyKind(round *roundPlan) {
	switch round.kind {
	case Contend:
		c.generateContention(round)
	case Modify: // The work occasionally takes longer than the lease.
		round.hold = c.Dice.Between(c.TTL/10, c.TTL*23/20)
		round.Lease = c.TTL
		round.modify = true
	case Renew:
		// These rounds use a separate name, because their long holds would starve the other clients.
		round.name += renewedSuffix
		round.hold = c.Dice.Between(c.TTL, c.TTL*4)
	case Once:
		round.Try = !c.oneIn(4)
		round.modify = c.oneIn(2)
	case Share:
		round.Mode = fault.Pick(c.Dice, history.Exclusive, history.Shared, history.Shared, history.Shared)
	case MinHold:
		c.generateMinHold(round)
	case Audit:
		round.name = c.Names[0]
		round.hold = c.TTL/10 + c.Dice.Between(c.Patience, c.Patience*9/8)
	case Challenge:
		round.hold = c.TTL / 3
	case Transfer:
		c.generateTransfer(round)
	case Whole:
		round.name = c.Names[0]
		round.With = c.Names[1:]
		round.hold = c.briefHold()
	case Job:
		round.name = c.Names[0]
		round.With = c.Names[1:]
		round.Try = true
		round.hold = c.Period / 4
	case Permit:
		c.makePermit(round)
		round.Try = c.oneIn(4)
	case Set:
		c.generateMultiLock(round)
	}
}

// generateContention generates a brief round that competes with clients of other kinds.
func (c *Client) generateContention(round *roundPlan) {
	switch c.Dice.IntN(6) {
	case 0:
		// If a holder relies on renewals by a minority, this round acquires the lock too and reveals the bug.
		round.name += renewedSuffix
	case 1, 2, 3: // If another client writes too late, the update of this round is lost.
		round.modify = true
	}
}

// generateMultiLock changes a round to acquire a multi-lock of two random names, if the client has at least two.
func (c *Client) generateMultiLock(round *roundPlan) {
	names := slices.Clone(c.Names)
	c.Dice.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	if len(names) > 1 {
		round.name = names[0]
		round.With = names[1:2]
		round.Try = c.oneIn(4)
	}
}

// makePermit changes a round to acquire a permit of the semaphore that is derived from its name.
func (c *Client) makePermit(round *roundPlan) {
	round.kind = Permit
	round.name = Semaphore(round.name)
	round.Mode = history.Permit
	round.Permits = cmp.Or(c.Permits, Permits)
}

// LongestMinHold returns the maximum MinHold that a client with the given TTL chooses.
func LongestMinHold(ttl time.Duration) time.Duration { return 2 * ttl }

// randomMinHold returns a random MinHold duration. Most are short, so that many fit into one plan.
func (c *Client) randomMinHold() time.Duration {
	short := c.Dice.Between(c.TTL/50, c.TTL/3)
	if c.oneIn(10) {
		// This MinHold is longer than the lock's TTL, and in most plans longer than the MaxTTL.
		return c.Dice.Between(c.TTL, LongestMinHold(c.TTL))
	}
	return short
}

// generateMinHold changes a round to acquire a lock with a MinHold.
func (c *Client) generateMinHold(round *roundPlan) {
	round.MinHold = c.randomMinHold()
	round.Try = c.oneIn(4)
	round.Fair = c.oneIn(4)
	switch c.Dice.IntN(8) {
	case 0:
		round.Mode = history.Shared
	case 1: // The lease may expire before the work is done, in which case the MinHold does not apply.
		round.Lease = c.TTL / 2
		round.hold = c.Dice.Between(c.TTL/4, c.TTL*3/4)
	default:
		round.modify = c.oneIn(2)
	}
}

// randomizeCall chooses the options and the call sequence for a client of kind Any.
func (c *Client) randomizeCall(round *roundPlan) {
	round.Try = round.Try || c.oneIn(8)
	round.Fair = c.oneIn(4)
	if n := c.Dice.IntN(8); n == 0 && round.Lease == 0 {
		round.MaxHold = c.Dice.Between(round.hold/2, 2*round.hold+1)
	} else if n == 1 {
		round.Lease = c.Dice.Between(c.TTL/2, c.TTL)
	}
	if round.Mode == history.Exclusive {
		round.Way = fault.Pick(c.Dice, Plain, Do, Nested, Called, Moved)
		round.Pause = c.Dice.Between(c.TTL/2000, c.TTL/50)
	}
}
