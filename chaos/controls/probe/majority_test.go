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

// majority is about what makes a lock: who has voted, and for how long that counts.
var majority = schedules{
	"half is enough": func(w *world) {
		a, b := w.two()
		a.cut(3, 4, 5)
		a.Try(plain)
		b.Gets(plain)
	},
	// The clocks of three nodes are as fast as the drift allows, or twice as fast.
	"fast nodes": func(w *world) {
		a, b := w.two()
		a.to(func(l *link) { l.fast = map[bool]float64{false: 1 / (1 - 0.01), true: 2}[w.on] }, 1, 2, 3)
		a.Gets(lease)
		b.Within(2 * ttl).Gets(plain)
	},
	"full TTL from reply": func(w *world) {
		a, b := w.two()
		a.to(func(l *link) { l.back = timeout / 2 })
		a.Gets(lease)
		b.Within(2 * ttl).Gets(plain)
	},
	// Nobody can step the wall clock of one Go program, so the control reads the step from the environment.
	"wall clock": func(w *world) {
		a, b := w.two()
		a.Gets(lease)
		w.t.Setenv("REDLOCK_CONTROL_WALL_STEP", "-1h")
		b.Within(2 * ttl).Gets(lease)
	},
	"sleep unnoticed": sleeps(plain, plain),
	// b gives up while its requests are on their way, and rolls back.
	"DEL without compare": func(w *world) {
		a, b, c := w.three()
		a.Gets(plain)
		b.to(func(l *link) { l.there = timeout / 5 })
		b.Within(timeout / 20).Fails(plain)
		time.Sleep(timeout / 2)
		c.Try(plain)
	},
	"one value": func(w *world) {
		a := w.client()
		a.Gets(plain)
		w.Actor(a.Locker).Try(plain) // another goroutine of the process
	},
	"minority renewal": func(w *world) {
		a, b := w.two()
		a.Gets(plain)
		a.to(func(l *link) { l.back = timeout / 10 }, 1, 2, 3) // who refuses answers last
		w.restart(1, 2, 3)
		b.Within(5 * ttl).Gets(plain)
	},
	"no roll-back": func(w *world) {
		a := w.client()
		a.cut(3, 4, 5)
		a.Fails(plain)
		time.Sleep(2 * timeout)
		w.leftovers()
	},
	"a minority is left": func(w *world) {
		a := w.client()
		a.Gets(plain).Unlock()
		w.Check(a.locker.Close())
		w.leftovers()
	},
	// b gets nodes 4 and 5, and is slow to give them back. Node 3 forgets, so that a is outvoted.
	"keys go with the loss": func(w *world) {
		a, b := w.two()
		first := a.onThree(lease)
		b.to(func(l *link) { l.stop = op(node.Release) }, 4, 5)
		b.Fails(plain)
		w.flush(3)
		w.Given(errors.Is(relies(first).Extend(w.Ctx), redlock.ErrLost), "Extend finds the lock lost")
		b.let()
		time.Sleep(timeout / 10)
		b.Within(2 * ttl).Gets(plain).Unlock()
		time.Sleep(time.Until(first.Held.Until()))
	},
	"server with two votes": twoVotes(false),
	"strangers believed":    twoVotes(true),
	"claims for ever": func(w *world) {
		w.claims.Progress = true
		w.travels(false, 2, 1, 4, 3, 5).Needs(plain, w.Bound())
	},
}

// glance is a lock whose holder has looked at Until once.
type glance struct {
	workload.Held
	until time.Time
}

func (g glance) Until() time.Time { return g.until }

// relies has the holder not look again, whatever becomes of the lock that it returns.
func relies(h *scene.Hold) *redlock.Lock {
	k := h.Held.(*redlock.Lock)
	h.Held = glance{k, k.Until()}
	return k
}

// sleep has the machine of all clients be suspended for d. The clock of a bubble cannot stand still
// while that of the nodes goes on, so the keys on the nodes end earlier, and Suspended tells why.
func (w *world) sleep(d time.Duration) {
	for _, n := range every {
		for _, key := range w.db(n).Keys(w.Ctx, "*").Val() {
			if left := w.db(n).PTTL(w.Ctx, key).Val(); left > 0 {
				w.Check(w.db(n).PExpire(w.Ctx, key, left-d).Err())
			}
		}
	}
	w.slept.Add(int64(d))
}

// sleeps has the holder look at its lock as it wakes, and go on if that is held.
func sleeps(how, then workload.How) func(*world) {
	return func(w *world) {
		a, b := w.two()
		first := a.Gets(how)
		time.Sleep(timeout)
		if w.sleep(2 * ttl); first.Held.Err() != nil {
			first.Unlock()
		}
		b.Gets(then)
	}
}

// travels makes a client that locks and unlocks, and whose addresses then lead to the nodes listed (R8).
// If its go-redis clients are in wrappers, their pools connect by themselves.
func (w *world) travels(wrapped bool, to ...int) client {
	var leads atomic.Pointer[[]int]
	leads.Store(&every)
	w.peers = node.NewPeers()
	w.dial = func(i int) redis.UniversalClient {
		o := w.fleet.Node(i).Options()
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return w.fleet.Node((*leads.Load())[i]-1).Options().Dialer(ctx, network, addr)
		}
		c := redis.NewClient(o)
		if w.Defer(func() { _ = c.Close() }); wrapped {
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

// twoVotes has b reach the two nodes that a has not, and one of them by another address too.
func twoVotes(wrapped bool) func(*world) {
	return func(w *world) {
		a, b := w.client(), w.travels(wrapped, 4, 2, 3, 4, 5)
		a.onThree(plain)
		b.Within(ttl).Try(plain)
	}
}
