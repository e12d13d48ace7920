package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// A node cannot tell a waiter that has died, or is cut off, from one that is between two polls. Nor can it take a
// key back, since the waiter may hold it. So this file limits how long, and how many, keys are handed off (R13).

// longestFullHandoff is the longest TTL with which a key is handed off, even under a higher MaxTTL. For a longer
// lock, one more round trip matters less than a name that a dead waiter blocks.
const longestFullHandoff = time.Minute

// shortHandoff is the TTL with which a longer lock is handed off. It lasts for three of the longest heartbeats, so
// a poll finds the key if the message is lost. It does not shrink with the heartbeat, because the waiter loses its
// turn if a slow network or a pause keeps it from extending the key in time.
const shortHandoff = 3 * time.Second

// handoffTTL returns the TTL of a key that is handed off to a call. If that is not the call's own TTL, the call
// extends the key before it returns.
//
// The waiter writes this TTL into its queue entry. So the holder's script uses it, and the waiter knows the key's
// validity without being told.
func handoffTTL(c *Call) time.Duration {
	if c.TTL <= min(c.MaxTTL, longestFullHandoff) {
		return c.TTL
	}
	return min(shortHandoff, c.MaxTTL)
}

// confirmHandoffSoon schedules the poll that shows the nodes that this Locker is alive, after they have handed it a
// permit. Without it they would hand no more to its other calls; see [protocol.PermitConfirmationTimeout]. The delay
// lets one poll confirm many permits, and leaves time for the round trip.
func (a *agent) confirmHandoffSoon() {
	if a.topic.Slots > 1 && a.callCount > 1 {
		a.pollWithin(protocol.PermitConfirmationTimeout * 2 / 5)
	}
}
