package sim

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Kinds are the faults that can be simulated: all.
func Kinds() []fault.Kind { return fault.Kinds() }

// target does the faults of a plan to a world.
type target struct {
	w        *world
	crew     *stage.Crew
	operator *redlock.Locker
}

// Can implements nemesis.Target.
func (t target) Can(fault.Kind, bool) bool { return true }

// Begin implements nemesis.Target.
func (t target) Begin(ctx context.Context, f fault.Fault, n int) error {
	switch {
	case f.Kind == fault.Sleep:
		t.w.sleep(f.By)
	case f.Kind == fault.SetMaxTTL:
		return stage.SetMaxTTL(ctx, t.operator, f.By)
	case f.Kind.OfClient():
		t.crew.Do(f)
	default:
		t.w.mu.Lock()
		defer t.w.mu.Unlock()
		t.w.masters[n-1].suffer(f)
	}
	return nil
}

// sleep has the machine of all clients be suspended. The clock of a bubble cannot stand
// still for some, so that of the masters is ahead from now on.
func (w *world) sleep(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slept += d
	for _, m := range w.masters {
		if m.before != nil {
			m.before.retire() // its time beside the next master is over by now
		}
	}
}

// End implements nemesis.Target.
func (t target) End(_ context.Context, f fault.Fault, n int) error {
	if f.Kind.OfClient() {
		t.crew.Undo(f)
		return nil
	}
	t.w.mu.Lock()
	defer t.w.mu.Unlock()
	t.w.masters[n-1].recover(f)
	return nil
}

// ambush is a fault that waits for its point.
type ambush struct {
	fault.Fault
	hit  func(node int)
	over bool
	met  map[string]*seen // by value
}

// seen is which nodes a value has come to, and how many.
type seen struct {
	nodes uint64
	count int
}

// Arm implements nemesis.Target.
func (t target) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	a := &ambush{Fault: f, hit: hit, met: make(map[string]*seen)}
	t.w.mu.Lock()
	defer t.w.mu.Unlock()
	t.w.points = append(t.w.points, a)
	return func() {
		t.w.mu.Lock()
		defer t.w.mu.Unlock()
		a.over = true
	}
}

var points = map[node.Op]fault.Op{node.Acquire: fault.Acquire, node.Extend: fault.Extend, node.Release: fault.Release, node.Pass: fault.Release}

// reached begins the faults that wait for a request of this batch, before or after it is
// executed, and says whether there were any.
func (w *world) reached(b *batch, after bool) (any bool) {
	if len(w.points) == 0 || b.extra {
		return false
	}
	for _, words := range b.commands {
		c, _ := node.ParseCommand(words)
		for _, req := range c.Requests {
			any = w.spring(b.conn.m, req, after) || any
		}
	}
	return any
}

func (w *world) spring(m *master, req node.Request, after bool) (any bool) {
	if m != w.masters[m.number-1] { // it has been replaced: nobody would heal it
		return false
	}
	left := w.points[:0]
	for _, a := range w.points {
		if !a.over && a.On.After == after && a.On.Op == points[req.Op] && a.reaches(req.Value, m.number) {
			a.over, any = true, true
			m.suffer(a.Fault)
			a.hit(m.number)
		}
		if !a.over {
			left = append(left, a)
		}
	}
	w.points = left
	return any
}

// reaches counts the nodes that a value has come to.
func (a *ambush) reaches(value string, n int) bool {
	s := a.met[value]
	if s == nil {
		s = &seen{}
		a.met[value] = s
	}
	if bit := uint64(1) << n; s.nodes&bit == 0 {
		s.nodes |= bit
		s.count++
		return s.count == a.On.Vote
	}
	return false
}
