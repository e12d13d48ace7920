package redlock

import (
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/machine"
	"github.com/quorumlock/redlock/node"
)

// clock is the time of a Locker. It goes on while the machine is suspended, as the clocks of
// the nodes do, and Go's monotonic clock does not. Whatever the nodes must agree with is on
// this clock: the start of a round, the end of a lock, the next renewal, a ticket.
type clock struct {
	suspended func(now time.Time) time.Duration // how long the machine has been, in total
	ahead     atomic.Int64                      // as much of that as is counted
}

// minSleep is the shortest suspension. suspended compares two clocks that are read one after
// the other, so they are always a little apart.
const minSleep = 50 * time.Millisecond

// simulate lets a simulated node set the clock of its Locker.
func (c *clock) simulate(n node.Node) {
	if m, ok := n.(machine.Sleeper); ok {
		c.suspended = func(time.Time) time.Duration { return time.Duration(m.Suspended()) }
	}
}

func (c *clock) now() time.Time {
	now := time.Now()
	for total := c.suspended(now); ; {
		counted := c.slept()
		if total-counted <= minSleep {
			return now.Add(counted)
		}
		c.ahead.CompareAndSwap(int64(counted), int64(total))
	}
}

// slept is how long the machine had been suspended when the clock was last read.
func (c *clock) slept() time.Duration { return time.Duration(c.ahead.Load()) }

// local turns a time of this clock into one of Go's, for timers and for callers.
func (c *clock) local(t time.Time) time.Time { return t.Add(-c.slept()) }
