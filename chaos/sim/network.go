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
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// network is the fleet of the sim tier: modelled masters, and the links to them. It is a discrete-event simulation.
// Links put events into one sorted queue, and a single timer runs each event when it is due.
//
// The mutex of the world guards the network with its masters, links and batches. The entry points for the library, the
// stage and the timer lock that mutex. All other methods expect it to be held.
type network struct {
	*world
	nodeTimeout time.Duration
	start       time.Time
	// suspendedFor is the total time for which the clients' machine has been suspended.
	suspendedFor time.Duration
	masters      []*master
	links        []*link
	traps        nemesis.Traps
	// valueIDs maps the random value of each lock to a reproducible number (see identify).
	valueIDs map[string]uint64
	// pastReplies holds the most recent correct replies. It is nil unless the plan has a MixUp.
	pastReplies map[commandKind][]*trackedReply

	// queue holds the pending events in reverse order, so the next event is the last element.
	queue []*event
	timer *time.Timer
	// lastEventAt is the time of the latest event that has run.
	lastEventAt int64
}

func newNetwork(w *world) *network {
	n := &network{world: w, start: time.Now(), valueIDs: make(map[string]uint64)}
	n.nodeTimeout = stage.NodeTimeout(w.plan.TTL)
	if fault.Has(w.plan, fault.MixUp) {
		n.pastReplies = make(map[commandKind][]*trackedReply)
	}
	n.timer = time.AfterFunc(math.MaxInt64/4, n.runDueEvents)
	for i := range w.plan.Nodes {
		n.masters = append(n.masters, newMaster(n, i))
		w.addrs = append(w.addrs, fmt.Sprintf("node%d:6379", i+1))
	}
	w.clientsPerProcess = 1 + int(mix(w.plan.Seed, 5)%3)/2
	return n
}

// now returns the time since the start of the simulation, in nanoseconds.
func (n *network) now() int64 { return int64(time.Since(n.start)) }

// event is a function call that is due at a simulated time. Events are ordered by at, then by scheduledAt, and then by
// tie.
type event struct {
	at          int64
	scheduledAt int64
	tie         uint64
	run         func()
	// obsolete may be nil. If it points to true, the event may be dropped before it is due, which saves a wake-up.
	obsolete *bool
}

func (n *network) schedule(e *event) {
	i, _ := slices.BinarySearchFunc(n.queue, e, func(a, b *event) int {
		return cmp.Or(cmp.Compare(b.at, a.at), cmp.Compare(b.scheduledAt, a.scheduledAt), cmp.Compare(b.tie, a.tie))
	})
	n.queue = slices.Insert(n.queue, i, e)
	if i == len(n.queue)-1 {
		n.timer.Reset(time.Duration(e.at - n.now()))
	}
}

// runDueEvents runs the events that are due, and sets the timer for the next.
func (n *network) runDueEvents() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for now := n.now(); len(n.queue) > 0; {
		e := n.queue[len(n.queue)-1]
		if e.at > now && (e.obsolete == nil || !*e.obsolete) {
			n.timer.Reset(time.Duration(e.at - now))
			return
		}
		n.queue = n.queue[:len(n.queue)-1]
		switch {
		case e.at > now:
			// The event is obsolete.
		case e.at <= n.lastEventAt:
			// Another event has used this tick. This event moves to the next tick, so that no two goroutines wake
			// together.
			e.at = n.lastEventAt + tickPeriod
			n.schedule(e)
		default:
			n.lastEventAt = e.at
			e.run()
		}
	}
}

// withoutMutex wraps a call into the library so that it can run as an event. The mutex is released during the call.
func (n *network) withoutMutex(call func()) func() {
	return func() {
		n.mu.Unlock()
		defer n.mu.Lock()
		call()
	}
}

func (n *network) beginOnMaster(_ context.Context, f fault.Fault, number int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.masters[number-1].beginFault(f)
}

func (n *network) endOnMaster(_ context.Context, f fault.Fault, number int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	masterInjectors[f.Kind].end(n.masters[number-1], f)
	return nil
}

func (n *network) suspendClients(_ context.Context, f fault.Fault, _ int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	// The clock of a bubble cannot stop for the clients alone, so the clocks of the masters jump ahead instead.
	n.suspendedFor += f.By
	for _, m := range n.masters {
		if m.formerMaster != nil {
			// The time for which a former master keeps serving has passed during the suspension.
			m.formerMaster.terminate()
		}
	}
	return nil
}

func (n *network) ArmChecked(f fault.Fault, hit func(node int, err error)) (disarm func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.traps.Set(f, func(number int) {
		err := n.masters[number-1].beginFault(f)
		hit(number, err)
	})
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.traps.Remove(t)
	}
}

// triggerFaults begins the armed faults that wait for a request of this batch, and reports whether there were any. The
// argument after indicates whether the batch has been executed. A replaced master triggers no fault, because End heals
// only the current master.
func (n *network) triggerFaults(b *batch, after bool) (triggered bool) {
	if len(n.traps) == 0 || b.isDuplicate {
		return false
	}
	m := b.conn.master
	for _, words := range b.commands {
		c, _ := wire.ParseCommand(words)
		for _, req := range c.Requests {
			for m == n.masters[m.number-1] {
				t := n.traps.Spring(req.Op, req.Value, m.number, after)
				if t == nil {
					break
				}
				t.Hit(m.number)
				triggered = true
			}
		}
	}
	return triggered
}

// roundTrip returns the mean round-trip time of the slowest link. A request may wait another round trip for the
// previous batch. That wait is left out, because not every request of a call waits, or needs the slowest link.
func (n *network) roundTrip() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	slowest := 0.0
	for _, l := range n.links {
		slowest = max(slowest, l.conditions.meanLatency)
	}
	return time.Duration(2 * slowest)
}

func (n *network) scriptCounts(context.Context) (list []int64, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range n.masters {
		list = append(list, int64(m.server.Stats.Scripts))
	}
	return list, nil
}

func (n *network) leftoverKeys(context.Context) (keys []string, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range n.masters {
		keys = append(keys, m.heldKeys("")...)
	}
	return keys, nil
}

func (n *network) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.queue = nil
	for _, m := range n.masters {
		n.seen["sent with their source"] += m.server.Stats.Unknown
		n.seen["repaired"] += m.server.Stats.Repaired
		n.seen["handed off"] += m.server.Stats.Handoffs
		n.seen["votes withheld"] += m.server.Stats.Quarantine
	}
}
