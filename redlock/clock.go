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
	counted   atomic.Int64                      // that, less what may be jitter
}

// minSleep is the shortest suspension. suspended compares two clocks that are read one after
// the other, so they are always a little apart.
const minSleep = 50 * time.Millisecond

// start sets the clock going. If n is a simulated node, that tells when the machine sleeps.
func (c *clock) start(n node.Node) {
	if m, ok := n.(machine.Sleeper); ok {
		c.suspended = func(time.Time) time.Duration { return time.Duration(m.Suspended()) }
	}
	c.counted.Store(int64(c.suspended(time.Now()))) // in a time namespace it may be below 0
}

func (c *clock) now() time.Time {
	now := time.Now()
	for total := c.suspended(now); ; {
		counted := c.slept()
		if total-counted <= minSleep {
			return now.Add(counted)
		}
		c.counted.CompareAndSwap(int64(counted), int64(total))
	}
}

// slept is how long the machine had been suspended when the clock was last read.
func (c *clock) slept() time.Duration { return time.Duration(c.counted.Load()) }

// local turns a time of this clock into one of Go's, for timers and for callers.
func (c *clock) local(t time.Time) time.Time { return t.Add(-c.slept()) }
