package probe

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/internal/scenario"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// majoritySchedules test which votes form a quorum, and how long a lock is valid.
var majoritySchedules = schedules{
	"half is enough": func(f *fixture) {
		a, b := f.newTwoClients()
		a.partition(3, 4, 5)
		a.AttemptLock(plain)
		b.MustLock(plain)
	},
	// The clocks of three nodes run as fast as the drift allows. With the control active they run twice as
	// fast.
	"fast nodes": func(f *fixture) {
		a, b := f.newTwoClients()
		rate := 1 / (1 - 0.01)
		if f.controlActive {
			rate = 2
		}
		a.configure(func(l *link) { l.nodeClockRate = rate }, 1, 2, 3)
		a.MustLock(lease)
		b.WithTimeout(2 * ttl).MustLock(plain)
	},
	"full TTL from reply": func(f *fixture) {
		a, b := f.newTwoClients()
		a.configure(func(l *link) { l.replyDelay = nodeTimeout / 2 })
		a.MustLock(lease)
		b.WithTimeout(2 * ttl).MustLock(plain)
	},
	// The wall clock of a single Go program cannot be set, so the control reads a step from the environment.
	"wall clock": func(f *fixture) {
		a, b := f.newTwoClients()
		a.MustLock(lease)
		f.t.Setenv("REDLOCK_CONTROL_WALL_STEP", "-1h")
		b.WithTimeout(2 * ttl).MustLock(lease)
	},
	"sleep unnoticed": suspendedHolder(plain, plain),
	// Client b gives up while its requests are in transit, and rolls back on keys that belong to a.
	"DEL without compare": func(f *fixture) {
		a, b, c := f.newThreeClients()
		a.MustLock(plain)
		b.configure(func(l *link) { l.requestDelay = nodeTimeout / 5 })
		b.WithTimeout(nodeTimeout / 20).RequireLockFails(plain)
		time.Sleep(nodeTimeout / 2)
		c.AttemptLock(plain)
	},
	"one value": func(f *fixture) {
		a := f.newClient()
		a.MustLock(plain)
		f.NewActor(a.Locker).AttemptLock(plain) // The second caller uses the same Locker.
	},
	"minority renewal": func(f *fixture) {
		a, b := f.newTwoClients()
		a.MustLock(plain)
		a.configure(func(l *link) { l.replyDelay = nodeTimeout / 10 }, 1, 2, 3) // The nodes that will refuse reply last.
		// A repair could restore the lock before b asks for it.
		a.dropRequests(func(r protocol.Request) bool { return r.Repair }, 1, 2, 3)
		f.restartEmpty(1, 2, 3)
		b.WithTimeout(5 * ttl).MustLock(plain)
	},
	"no roll-back": func(f *fixture) {
		a := f.newClient()
		a.partition(3, 4, 5)
		a.RequireLockFails(plain)
		time.Sleep(2 * nodeTimeout)
		f.recordLeftovers()
	},
	"a minority is left": func(f *fixture) {
		a := f.newClient()
		a.MustLock(plain).Unlock()
		f.RequireNoError(a.locker.Close())
		f.recordLeftovers()
	},
	// Client b gets nodes 4 and 5, and its release there is delayed. Node 3 loses its data, so that a majority
	// refuses the next extension of a.
	"keys go with the loss": func(f *fixture) {
		a, b := f.newTwoClients()
		first := a.mustLockOnFirstThreeNodes(lease)
		b.configure(func(l *link) { l.blockAt = hasOp(protocol.OpRelease) }, 4, 5)
		b.RequireLockFails(plain)
		f.flush(3)
		f.Require(errors.Is(freezeUntil(first).Extend(f.Ctx), redlock.ErrLost), "Extend finds the lock lost")
		b.deliverHeldBack()
		time.Sleep(nodeTimeout / 10)
		b.WithTimeout(2 * ttl).MustLock(plain).Unlock()
		time.Sleep(time.Until(first.Held.Until()))
	},
	"server with two votes": twoVotes(plainClients),
	"strangers believed":    twoVotes(wrappedClients),
	// Two pairs of servers swap addresses. They must eventually vote again under their new addresses.
	"claims for ever": func(f *fixture) {
		f.checks.Progress = true
		f.redirectedClient(plainClients, 2, 1, 4, 3, 5).AssertCanLockWithin(plain, f.RecoveryLimit())
	},
}

// frozenUntil is a lock whose holder has read Until once, and relies on that time.
type frozenUntil struct {
	workload.Held
	until time.Time
}

func (g frozenUntil) Until() time.Time { return g.until }

// freezeUntil makes the holder rely on the current Until, whatever happens to the lock later. It returns the
// lock.
func freezeUntil(h *scenario.Hold) *redlock.Lock {
	lock := h.Held.(*redlock.Lock)
	h.Held = frozenUntil{Held: lock, until: lock.Until()}
	return lock
}

// suspendClients simulates suspending the machine of all clients for d. The clock of a synctest bubble cannot stop for
// the clients alone, so this method shortens the TTLs of the keys on the nodes, and link.Suspended reports the gap.
func (f *fixture) suspendClients(d time.Duration) {
	for _, n := range allNodes {
		for _, key := range f.db(n).Keys(f.Ctx, "*").Val() {
			if left := f.db(n).PTTL(f.Ctx, key).Val(); left > 0 {
				f.RequireNoError(f.db(n).PExpire(f.Ctx, key, left-d).Err())
			}
		}
	}
	f.suspended.Add(int64(d))
}

// suspendedHolder returns a schedule in which a holder is suspended beyond its TTL. After waking, the holder
// keeps working unless the lock reports an error.
func suspendedHolder(how, then workload.How) func(*fixture) {
	return func(f *fixture) {
		a, b := f.newTwoClients()
		first := a.MustLock(how)
		time.Sleep(nodeTimeout)
		f.suspendClients(2 * ttl)
		if first.Held.Err() != nil {
			first.Unlock()
		}
		b.MustLock(then)
	}
}

// These constants are the values of the wrapped argument below.
const (
	plainClients   = false
	wrappedClients = true
)

// redirectedClient returns a client that has locked and unlocked once, and whose addresses now lead to the
// listed nodes (R8). If wrapped is true, the go-redis clients are hidden in wrappers, so their pools reconnect
// by themselves.
func (f *fixture) redirectedClient(wrapped bool, to ...int) client {
	var targets atomic.Pointer[[]int]
	targets.Store(&allNodes)
	f.dial = func(i int) redis.UniversalClient {
		o := f.fleet.Node(i).Options()
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return f.fleet.Node((*targets.Load())[i]-1).Options().Dialer(ctx, network, addr)
		}
		c := redis.NewClient(o)
		f.Defer(func() { _ = c.Close() })
		if wrapped {
			return struct{ redis.UniversalClient }{c}
		}
		return c
	}
	c := f.newClient()
	c.WithName("warm").MustLock(plain).Unlock()
	targets.Store(&to)
	for _, n := range f.fleet.Nodes() {
		n.ResetConnections()
	}
	return c
}

// twoVotes returns a schedule in which a holds the lock on nodes 1 to 3, and b reaches node 4 by two
// addresses.
func twoVotes(wrapped bool) func(*fixture) {
	return func(f *fixture) {
		a, b := f.newClient(), f.redirectedClient(wrapped, 4, 2, 3, 4, 5)
		a.mustLockOnFirstThreeNodes(plain)
		b.WithTimeout(ttl).AttemptLock(plain)
	}
}
