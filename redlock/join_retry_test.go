package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	. "github.com/quorumlock/redlock/redlock"
)

// joinWithHeldSecondName returns a set of the free name "a" on c and the name "x" on other nodes,
// where a stranger holds it for heldFor. The second Locker pauses for backOff before each retry.
func joinWithHeldSecondName(c *client, heldFor, backOff time.Duration) *multilock.Set {
	second := modelled(len(c.links), every(backOff), unobserved).build(c.T)
	second.seize(heldFor)
	return multilock.Join(multilock.On(c.Locker, "a"), multilock.On(second.Locker, "x"))
}

// Each retry of a Join returns its share of the admission limit, so a Join can retry more often than
// the limit admits rounds at once.
func TestJoinRetriesDoNotUseUpTheAdmissionLimit(t *testing.T) {
	const retries, backOff = 600, 10 * ms
	modelled(1, unobserved).play(t, func(c *client) {
		const heldFor = retries * (backOff + 4*ms) // An attempt takes two round trips of 2 ms.
		set, err := joinWithHeldSecondName(c, heldFor, backOff).Lock(background, Wait(heldFor+sec))
		if err != nil {
			c.Fatal(err)
		}
		c.ok(set.Unlock(background))
	})
}

// If the context ends in the middle of a retry, the error still says why the Join had to wait.
func TestJoinThatGivesUpInARetryReportsTheLastRefusal(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.setAfter(500*ms, takes(100*ms, 100*ms))
		_, err := set.Lock(c.ending(1100 * ms))
		c.is(err, expired, ErrHeld)
		c.same("rounds for the first name", len(c.rounds()), 2)
	})
}
