package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// A node cannot tell a waiter that has died, or is cut off, from one that is between two polls. Nor can it take a
// key back, since the waiter may hold it. So this file limits how long, and how many, keys are handed over (R13).

// longestFullHandOver is the longest TTL with which a key is handed over, even under a higher MaxTTL. For a longer
// lock, one more round trip matters less than a name that a dead waiter blocks.
const longestFullHandOver = time.Minute

// handOverTTL returns the TTL of a key that is handed over to a call. If that is not the call's own TTL, the call
// extends the key before it returns. The key then only has to last until a poll finds it, in case the message is lost.
//
// The waiter chooses this TTL, and not the node. So it also binds the scripts of older clients, and the waiter
// knows the key's validity without being told.
func (m *Machine) handOverTTL(c *Call) time.Duration {
	if c.TTL <= min(c.MaxTTL, longestFullHandOver) {
		return c.TTL
	}
	return min(m.maxEntryLifetime(), c.MaxTTL)
}

// confirmHandOverSoon schedules the poll that shows the nodes that this Locker is alive, after they have handed it a
// permit. Without it they would hand no more to its other calls; see [protocol.PermitConfirmationTimeout]. The delay lets one poll
// confirm many permits, and leaves time for the round trip.
func (a *agent) confirmHandOverSoon() {
	if a.topic.Slots > 1 && a.callCount > 1 {
		a.pollWithin(protocol.PermitConfirmationTimeout * 2 / 5)
	}
}
