package sim

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/node"
)

// network is the fleet of modelled masters, and the events on the links to them. What
// is not called from outside is called with the mutex of the world held.
type network struct {
	*world
	timeout time.Duration // of a node
	start   time.Time
	slept   time.Duration // for how long the clients' machine has been suspended
	masters []*master
	links   []*link
	traps   nemesis.Traps
	ids     map[string]uint64 // of values: see identify

	queue []*event // the next is the last
	timer *time.Timer
	last  int64 // when the last event ran
}

func newNetwork(w *world) *network {
	n := &network{world: w, start: time.Now(), ids: make(map[string]uint64)}
	n.timeout = stage.NodeTimeout(w.plan.TTL)
	n.timer = time.AfterFunc(math.MaxInt64/4, n.ring)
	for i := range w.plan.Nodes {
		n.masters = append(n.masters, newMaster(n, i))
		w.addrs = append(w.addrs, fmt.Sprintf("node%d:6379", i+1))
	}
	w.share = 1 + int(mix(w.plan.Seed, 5)%3)/2
	return n
}

// now is the time since the world began, in ns.
func (n *network) now() int64 { return int64(time.Since(n.start)) }

// event is something that happens at a time.
type event struct {
	at      int64
	planned int64  // when: of two at the same time, what was planned first comes first
	tie     uint64 // … and then this decides
	run     func()
	void    *bool // set if it is not worth waking for any more; may be nil
}

func (n *network) schedule(e *event) {
	i, _ := slices.BinarySearchFunc(n.queue, e, func(a, b *event) int {
		return cmp.Or(cmp.Compare(b.at, a.at), cmp.Compare(b.planned, a.planned), cmp.Compare(b.tie, a.tie))
	})
	if n.queue = slices.Insert(n.queue, i, e); i == len(n.queue)-1 {
		n.timer.Reset(time.Duration(e.at - n.now()))
	}
}

// ring runs the events that are due, and sets the timer for the next.
func (n *network) ring() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for now := n.now(); len(n.queue) > 0; {
		e := n.queue[len(n.queue)-1]
		if e.at > now && (e.void == nil || !*e.void) {
			n.timer.Reset(time.Duration(e.at - now))
			return
		}
		switch n.queue = n.queue[:len(n.queue)-1]; {
		case e.at > now:
		case e.at <= n.last: // on the same link: no two goroutines shall wake at one moment
			e.at = n.last + slots
			n.schedule(e)
		default:
			n.last = e.at
			e.run()
		}
	}
}

// outside makes an event of a call of foreign code, which is made without the mutex.
func (n *network) outside(call func()) func() {
	return func() {
		n.mu.Unlock()
		defer n.mu.Lock()
		call()
	}
}

func (n *network) Begin(_ context.Context, f fault.Fault, number int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if f.Kind != fault.Sleep {
		n.masters[number-1].suffer(f)
		return nil
	}
	// The clock of a bubble cannot stand still for some, so that of the masters is ahead from now on.
	n.slept += f.By
	for _, m := range n.masters {
		if m.before != nil {
			m.before.retire() // its time beside the next master is over by now
		}
	}
	return nil
}

func (n *network) End(_ context.Context, f fault.Fault, number int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.masters[number-1].recover(f)
	return nil
}

func (n *network) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.traps.Set(f, hit)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.traps.Remove(t)
	}
}

// reached begins the faults that wait for a request of this batch, before or after it is
// executed, and says whether there were any. A master that was replaced has none: nobody would heal it.
func (n *network) reached(b *batch, after bool) (sprung bool) {
	if len(n.traps) == 0 || b.extra {
		return false
	}
	m := b.conn.m
	for _, words := range b.commands {
		c, _ := node.ParseCommand(words)
		for _, req := range c.Requests {
			for m == n.masters[m.number-1] {
				t := n.traps.Spring(req.Op, req.Value, m.number, after)
				if t == nil {
					break
				}
				m.suffer(t.Fault)
				t.Hit(m.number)
				sprung = true
			}
		}
	}
	return sprung
}

// roundTrip is the mean of the slowest link. A request may wait as long again for the batch
// before it, but a call needs neither the slowest link nor that wait for each of its requests.
func (n *network) roundTrip() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	slowest := 0.0
	for _, l := range n.links {
		slowest = max(slowest, l.weather.base)
	}
	return time.Duration(2 * slowest)
}

func (n *network) scripts(context.Context) (list []int64, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range n.masters {
		list = append(list, int64(m.server.Seen.Scripts))
	}
	return list, nil
}

func (n *network) left(context.Context) (keys []string, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range n.masters {
		keys = append(keys, m.held("")...)
	}
	return keys, nil
}

func (n *network) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.queue = nil
	for _, m := range n.masters {
		n.seen["sent with their source"] += m.server.Seen.Unknown
		n.seen["repaired"] += m.server.Seen.Repaired
		n.seen["passed on"] += m.server.Seen.Passed
		n.seen["votes withheld"] += m.server.Seen.Quarantine
	}
}
