package acquire

import (
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
)

// passOnRound lets the next waiting call of the Locker finish a round, if err says that this call has given up on it.
// If the result is true, the call must not touch bid again.
func (c *call) passOnRound(bid *claim.Bid, err error) bool {
	if err == nil || c.waiter == nil {
		return false
	}
	gaveUp := err == errs.ErrWaitOver || err == c.ctx.Err()
	// The token of a hand-over was checked only for the call that it was given to.
	isRound := !bid.Claims[0].HandedOver()
	hasAllLocks := len(bid.Claims) == len(c.targets)
	return gaveUp && isRound && hasAllLocks && c.Waiters.PassOnRound(c.waiter, bid)
}

// finishInheritedRound awaits a round that another call has begun for the same locks. The results mean the same as
// those of runAttempt.
func (c *call) finishInheritedRound(bid *claim.Bid) (*claim.Refusal, error) {
	for i := range c.targets {
		c.targets[i].key = bid.Claims[i].Key()
		c.targets[i].roundCount++
	}
	c.hasWaitedInQueues = true
	// Only a first attempt of the call's own may overrun the option Wait.
	c.firstAttemptDone = true
	c.finishesInheritedRound = true
	refusal, err := c.runAttempt(func() error { return c.holdOrRollBack(c.targets, bid) })
	c.finishesInheritedRound = false
	if refusal != nil {
		c.emitWaitStarted()
	}
	return refusal, err
}
