package bootclock

import "time"

// Asleep is the total time for which a machine has been suspended. It is a distinct type so that a user's node
// cannot implement Sleeper by accident.
type Asleep time.Duration

// Sleeper is a simulated node that reports how long the client's machine has been suspended. A Locker whose
// first node is a Sleeper asks that node instead of the operating system.
type Sleeper interface{ Suspended() Asleep }
