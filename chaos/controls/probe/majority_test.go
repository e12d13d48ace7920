package probe

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/internal/scene"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// majority are the schedules about which votes make a lock, and for how long the lock is valid.
var majority = schedules{
	"half is enough": func(w *world) {
		a, b := w.two()
		a.cut(3, 4, 5)
		a.Try(plain)
		b.Gets(plain)
	},
	// The clocks of three nodes run as fast as the drift allows. With the control active they run twice as
	// fast.
	"fast nodes": func(w *world) {
		a, b := w.two()
		a.configure(func(l *link) { l.nodeClockRate = map[bool]float64{false: 1 / (1 - 0.01), true: 2}[w.controlActive] }, 1, 2, 3)
		a.Gets(lease)
		b.Within(2 * ttl).Gets(plain)
	},
	"full TTL from reply": func(w *world) {
		a, b := w.two()
		a.configure(func(l *link) { l.replyDelay = timeout / 2 })
		a.Gets(lease)
		b.Within(2 * ttl).Gets(plain)
	},
	// The wall clock of a single Go program cannot be set, so the control reads a step from the environment.
	"wall clock": func(w *world) {
		a, b := w.two()
		a.Gets(lease)
		w.t.Setenv("REDLOCK_CONTROL_WALL_STEP", "-1h")
		b.Within(2 * ttl).Gets(lease)
	},
	"sleep unnoticed": suspendedHolder(plain, plain),
	// Client b gives up while its requests are in transit, and rolls back on keys that belong to a.
	"DEL without compare": func(w *world) {
		a, b, c := w.three()
		a.Gets(plain)
		b.configure(func(l *link) { l.requestDelay = timeout / 5 })
		b.Within(timeout / 20).Fails(plain)
		time.Sleep(timeout / 2)
		c.Try(plain)
	},
	"one value": func(w *world) {
		a := w.client()
		a.Gets(plain)
		w.Actor(a.Locker).Try(plain) // The second caller uses the same Locker.
	},
	"minority renewal": func(w *world) {
		a, b := w.two()
		a.Gets(plain)
		a.configure(func(l *link) { l.replyDelay = timeout / 10 }, 1, 2, 3) // The nodes that will refuse reply last.
		w.restart(1, 2, 3)
		b.Within(5 * ttl).Gets(plain)
	},
	"no roll-back": func(w *world) {
		a := w.client()
		a.cut(3, 4, 5)
		a.Fails(plain)
		time.Sleep(2 * timeout)
		w.recordLeftovers()
	},
	"a minority is left": func(w *world) {
		a := w.client()
		a.Gets(plain).Unlock()
		w.Check(a.locker.Close())
		w.recordLeftovers()
	},
	// Client b gets nodes 4 and 5, and its release there is delayed. Node 3 loses its data, so that a majority
	// refuses the next extension of a.
	"keys go with the loss": func(w *world) {
		a, b := w.two()
		first := a.onThree(lease)
		b.configure(func(l *link) { l.blockAt = op(node.Release) }, 4, 5)
		b.Fails(plain)
		w.flush(3)
		w.Given(errors.Is(freezeUntil(first).Extend(w.Ctx), redlock.ErrLost), "Extend finds the lock lost")
		b.deliverHeldBack()
		time.Sleep(timeout / 10)
		b.Within(2 * ttl).Gets(plain).Unlock()
		time.Sleep(time.Until(first.Held.Until()))
	},
	"server with two votes": twoVotes(false),
	"strangers believed":    twoVotes(true),
	"claims for ever": func(w *world) {
		w.promises.Progress = true
		w.redirectedClient(false, 2, 1, 4, 3, 5).Needs(plain, w.Bound())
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
func freezeUntil(h *scene.Hold) *redlock.Lock {
	k := h.Held.(*redlock.Lock)
	h.Held = frozenUntil{Held: k, until: k.Until()}
	return k
}

// suspend simulates that the machine of all clients is suspended for d. The clock of a bubble cannot stop for
// the clients alone. So suspend shortens the TTLs of the keys on the nodes, and link.Suspended reports the
// gap.
func (w *world) suspend(d time.Duration) {
	for _, n := range allNodes {
		for _, key := range w.db(n).Keys(w.Ctx, "*").Val() {
			if left := w.db(n).PTTL(w.Ctx, key).Val(); left > 0 {
				w.Check(w.db(n).PExpire(w.Ctx, key, left-d).Err())
			}
		}
	}
	w.suspended.Add(int64(d))
}

// suspendedHolder returns a schedule in which a holder is suspended beyond its TTL. After waking, the holder
// goes on unless the lock reports an error.
func suspendedHolder(how, then workload.How) func(*world) {
	return func(w *world) {
		a, b := w.two()
		first := a.Gets(how)
		time.Sleep(timeout)
		w.suspend(2 * ttl)
		if first.Held.Err() != nil {
			first.Unlock()
		}
		b.Gets(then)
	}
}

// redirectedClient returns a client that has locked and unlocked once, and whose addresses now lead to the
// listed nodes (R8). If wrapped is true, the go-redis clients are hidden in wrappers, so their pools reconnect
// by themselves.
func (w *world) redirectedClient(wrapped bool, to ...int) client {
	var leads atomic.Pointer[[]int]
	leads.Store(&allNodes)
	w.peers = node.NewPeers()
	w.dial = func(i int) redis.UniversalClient {
		o := w.fleet.Node(i).Options()
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return w.fleet.Node((*leads.Load())[i]-1).Options().Dialer(ctx, network, addr)
		}
		c := redis.NewClient(o)
		w.Defer(func() { _ = c.Close() })
		if wrapped {
			return struct{ redis.UniversalClient }{c}
		}
		return c
	}
	c := w.client()
	c.On("warm").Gets(plain).Unlock()
	leads.Store(&to)
	for _, n := range w.fleet.Nodes() {
		n.ResetConnections()
	}
	return c
}

// twoVotes returns a schedule in which a holds the lock on nodes 1 to 3, and b reaches node 4 by two
// addresses.
func twoVotes(wrapped bool) func(*world) {
	return func(w *world) {
		a, b := w.client(), w.redirectedClient(wrapped, 4, 2, 3, 4, 5)
		a.onThree(plain)
		b.Within(ttl).Try(plain)
	}
}
