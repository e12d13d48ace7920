package workload

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// draw draws a round as the client's kind has it.
func (c *Client) draw() want {
	w := want{name: fault.Pick(c.Dice, c.Names...), kind: c.Kind}
	if w.kind == Any { // permits have plans of their own
		w.kind = fault.Pick(c.Dice, Contend, Contend, Contend, Modify, Renew, Share, Share, Once)
	}
	w.hold = c.Dice.Between(c.TTL/500, c.TTL/25)
	c.drawForKind(&w)
	if w.kind == Share || w.kind == Permit || w.kind == Set {
		w.hold = c.Dice.Between(c.TTL/500, c.TTL/8)
		if c.oneIn(16) {
			w.hold = c.Dice.Between(c.TTL, c.TTL*3/2)
		}
		w.modify = w.kind == Share && w.Mode == history.Exclusive && c.oneIn(2)
	}
	if w.Permits > Permits { // Short holds would never fill a large semaphore.
		w.hold += c.TTL / 4
	}
	return w
}

// drawForKind draws what is special about the kind of a round.
func (c *Client) drawForKind(w *want) {
	switch w.kind {
	case Contend:
		c.drawContention(w)
	case Modify: // Now and then the work takes longer than the lease.
		w.hold = c.Dice.Between(c.TTL/10, c.TTL*23/20)
		w.Lease = c.TTL
		w.modify = true
	case Renew: // These rounds have a name of their own, or nobody else would ever get it.
		w.name += heldForLong
		w.hold = c.Dice.Between(c.TTL, c.TTL*4)
	case Once:
		w.Try = !c.oneIn(4)
		w.modify = c.oneIn(2)
	case Share:
		w.Mode = fault.Pick(c.Dice, history.Exclusive, history.Shared, history.Shared, history.Shared)
	case MinHold:
		c.drawMinHold(w)
	case Audit:
		w.name = c.Names[0]
		w.hold = c.TTL/10 + c.Dice.Between(c.Patience, c.Patience*9/8)
	case Transfer:
		c.drawTransfer(w)
	case Whole:
		w.name = c.Names[0]
		w.With = c.Names[1:]
		w.hold = c.briefHold()
	case Job:
		w.name = c.Names[0]
		w.With = c.Names[1:]
		w.Try = true
		w.hold = c.Period / 4
	case Permit:
		c.makePermit(w)
		w.Try = c.oneIn(4)
	case Set:
		c.drawSet(w)
	}
}

// drawContention draws a brief round that gets in the way of another kind of client.
func (c *Client) drawContention(w *want) {
	switch c.Dice.IntN(6) {
	case 0: // If a holder relies on the renewals of a minority, this round gets the lock beside it.
		w.name += heldForLong
	case 1, 2, 3: // If another client writes too late, the update of this round is lost.
		w.modify = true
	}
}

// drawSet draws two of the names, if there are so many.
func (c *Client) drawSet(w *want) {
	names := slices.Clone(c.Names)
	c.Dice.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	if len(names) > 1 {
		w.name = names[0]
		w.With = names[1:2]
		w.Try = c.oneIn(4)
	}
}

// makePermit makes a call one for a permit of the semaphore beside its name.
func (c *Client) makePermit(w *want) {
	w.kind = Permit
	w.name = Semaphore(w.name)
	w.Mode = history.Permit
	w.Permits = cmp.Or(c.Permits, Permits)
}

// LongestMinHold is the limit of the MinHolds of a client with this TTL.
func LongestMinHold(ttl time.Duration) time.Duration { return 2 * ttl }

// drawMinHoldLength draws a MinHold. Most are short, so that a plan has many of them.
func (c *Client) drawMinHoldLength() time.Duration {
	short := c.Dice.Between(c.TTL/50, c.TTL/3)
	if c.oneIn(10) { // It outlasts the keys of the lock, and in most plans the MaxTTL.
		return c.Dice.Between(c.TTL, LongestMinHold(c.TTL))
	}
	return short
}

// drawMinHold draws a lock with a MinHold.
func (c *Client) drawMinHold(w *want) {
	w.MinHold = c.drawMinHoldLength()
	w.Try = c.oneIn(4)
	w.Fair = c.oneIn(4)
	switch c.Dice.IntN(8) {
	case 0:
		w.Mode = history.Shared
	case 1: // The lease may end before the work does, and then there is no MinHold.
		w.Lease = c.TTL / 2
		w.hold = c.Dice.Between(c.TTL/4, c.TTL*3/4)
	default:
		w.modify = c.oneIn(2)
	}
}

// vary draws in which way a lock is taken, and with which options.
func (c *Client) vary(w *want) {
	w.Try, w.Fair = w.Try || c.oneIn(8), c.oneIn(4)
	if n := c.Dice.IntN(8); n == 0 && w.Lease == 0 {
		w.MaxHold = c.Dice.Between(w.hold/2, 2*w.hold+1)
	} else if n == 1 {
		w.Lease = c.Dice.Between(c.TTL/2, c.TTL)
	}
	if w.Mode == history.Exclusive {
		w.Way, w.Pause = fault.Pick(c.Dice, Plain, Do, Nested, Called, Moved), c.Dice.Between(c.TTL/2000, c.TTL/50)
	}
}
