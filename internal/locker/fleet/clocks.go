package fleet

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
)

// nodeClocks tells the time on each node, for the deadline of a Vouch.
type nodeClocks struct {
	// first and last are the replies to a survey. They are the same if the clocks were read only once.
	first, last broadcast.Tally
	// lastAskedAt is a time before the nodes were asked for last.
	lastAskedAt time.Time
}

// readClocks takes the clocks from a survey that began at the given time, and reads them again if it was slow. The
// time that a reply took to come back shortens the life of the Vouch, so after a stall none would be left.
func (a *Admin) readClocks(ctx context.Context, survey broadcast.Tally, began time.Time) (nodeClocks, error) {
	if time.Since(began) <= a.longestVouchLife()/2 {
		return nodeClocks{first: survey, last: survey, lastAskedAt: began}, nil
	}
	askedAt := time.Now()
	second, err := a.surveyFirstPage(ctx)
	return nodeClocks{first: survey, last: second, lastAskedAt: askedAt}, err
}

// lowerBound returns a time in µs that the clock of node i has reached by now. Each reading is too low by the time
// that its reply took to come back, so the higher one counts.
func (c nodeClocks) lowerBound(i int) uint64 {
	byFirst := c.first.Replies[i].Now + microsSince(c.first.RepliedAt[i])
	byLast := c.last.Replies[i].Now + microsSince(c.last.RepliedAt[i])
	upperBound := c.last.Replies[i].Now + microsSince(c.lastAskedAt)
	if byFirst > upperBound {
		return byLast // The clock has jumped back between the readings.
	}
	return max(byFirst, byLast)
}

func microsSince(t time.Time) uint64 { return uint64(time.Since(t).Microseconds()) }
