package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// clocks is what is known of the clocks of the nodes. A ticket is the time at which a call came, in
// µs by those clocks, so that the order of waiters does not depend on the clocks of the clients (R14).
type clocks struct {
	start    time.Time
	maxAge   time.Duration // of a reading: the node's clock may have been set since
	drift    float64
	readings []reading // by node
}

// reading says how far the clock of a node is ahead of the time since start. That is an upper
// bound, since the request took some time to reach the node.
type reading struct {
	ahead time.Duration
	at    time.Time // zero if there is no reading
}

func newClocks(cfg Config, now time.Time) clocks {
	return clocks{start: now, maxAge: cfg.Heartbeat, drift: cfg.Drift, readings: make([]reading, cfg.Nodes)}
}

// read takes the time of node i, in µs, from a look that began then.
func (c *clocks) read(i int, began time.Time, nodeClock uint64) {
	ahead := time.Duration(nodeClock)*time.Microsecond - began.Sub(c.start)
	if old := c.readings[i]; ahead < old.ahead || !c.holdsAt(old, began) {
		c.readings[i] = reading{ahead, began}
	}
}

func (c *clocks) holdsAt(r reading, t time.Time) bool {
	return !r.at.IsZero() && t.Sub(r.at) <= c.maxAge
}

// ticketFor returns 0 while the clocks of too few nodes are known. It takes the median clock. With
// some clocks unknown it errs on the late side, so better knowledge only ever lowers a ticket.
func (c *clocks) ticketFor(came time.Time) uint64 {
	var ahead []time.Duration
	for _, r := range c.readings {
		if c.holdsAt(r, came) {
			ahead = append(ahead, r.ahead)
		}
	}
	majority := quorum.Majority(len(c.readings))
	if len(ahead) < majority {
		return 0
	}
	slices.Sort(ahead)
	return uint64((ahead[majority-1] + came.Sub(c.start)).Microseconds())
}

// wouldCorrect reports whether a call should have an earlier ticket. The first reading may have
// included the time to connect, or the clocks were set back: then all later calls would be before it.
func (c *clocks) wouldCorrect(call *Call, now time.Time) bool {
	better := c.ticketFor(call.Came)
	return better > 0 && better+uint64(c.tolerance(now.Sub(call.Came)).Microseconds()) < call.ticket
}

// needsCorrection reports whether a better ticket is worth a look of its own. Without Fair it is only
// if the error is a good part of the overtaking bound.
func (c *clocks) needsCorrection(call *Call, now time.Time) bool {
	if !c.wouldCorrect(call, now) {
		return false
	}
	lateBy := time.Duration(call.ticket-c.ticketFor(call.Came)) * time.Microsecond
	return call.Fair || lateBy > overtakingBound/2
}

func (c *clocks) updateTicket(call *Call, now time.Time) {
	if call.ticket == 0 || c.wouldCorrect(call, now) {
		call.ticket = c.ticketFor(call.Came)
	}
}

// tolerance is by how much two clocks that nobody sets may differ about a time of this length.
func (c *clocks) tolerance(d time.Duration) time.Duration { return quorum.Drift(d, c.drift) }
