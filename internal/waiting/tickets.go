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

// read takes the time of node i, in µs, from a poll that began then.
func (c *clocks) read(i int, began time.Time, nodeClock uint64) {
	ahead := time.Duration(nodeClock)*time.Microsecond - began.Sub(c.start)
	if old := c.readings[i]; ahead < old.ahead || !c.holdsAt(old, began) {
		c.readings[i] = reading{ahead, began}
	}
}

func (c *clocks) holdsAt(r reading, t time.Time) bool {
	return !r.at.IsZero() && t.Sub(r.at) <= c.maxAge
}

// ticketFor returns 0 unless a majority of the clocks was read lately. It takes the median clock. A
// node that does not answer counts with its last reading, or the median would move by the skew of the
// clocks. With a clock never read it errs on the late side, so that reading it only lowers a ticket.
func (c *clocks) ticketFor(came time.Time) uint64 {
	ahead := make([]time.Duration, 0, 9)
	recent := 0
	for _, r := range c.readings {
		if !r.at.IsZero() {
			ahead = append(ahead, r.ahead)
		}
		if c.holdsAt(r, came) {
			recent++
		}
	}
	majority := quorum.Majority(len(c.readings))
	if recent < majority {
		return 0
	}
	slices.Sort(ahead)
	return uint64((ahead[majority-1] + came.Sub(c.start)).Microseconds())
}

// lateness is by how much a ticket is later than it should be, by what is known now. The first reading
// may have included the time to connect, or the clocks were set back.
func (c *clocks) lateness(ticket uint64, came time.Time) time.Duration {
	better := c.ticketFor(came)
	if better == 0 || better > ticket {
		return 0
	}
	return time.Duration(ticket-better) * time.Microsecond
}

// updateTicket gives a call its first ticket, or an earlier one.
func (c *clocks) updateTicket(call *Call, now time.Time) {
	if call.ticket == 0 || c.lateness(call.ticket, call.Came) > c.tolerance(now.Sub(call.Came)) {
		call.ticket = c.ticketFor(call.Came)
	}
}

// tolerance is by how much two clocks that nobody sets may differ about a time of this length.
func (c *clocks) tolerance(d time.Duration) time.Duration { return quorum.Drift(d, c.drift) }
