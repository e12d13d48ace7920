// Package nemesis carries out the faults of a plan on a target: nodes, their
// networks and clocks, and client processes.
package nemesis

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
)

// Target is a Victim that knows what it can suffer.
type Target interface {
	Victim
	// Can says whether it can do a kind of fault, and whether at a point.
	Can(kind fault.Kind, atPoint bool) bool
}

// Victim is what faults are done to. Its methods are called from several
// goroutines, but never at the same time for one node or client.
type Victim interface {
	// Begin does the fault f to one node (from 1), or to f.Client.
	Begin(ctx context.Context, f fault.Fault, node int) error
	// End heals it.
	End(ctx context.Context, f fault.Fault, node int) error
	// Arm has Begin done at the first node at which f.On is reached, in the
	// very moment of the point; hit is called then, once at most, and must not
	// block. After disarm it is not called any more.
	Arm(f fault.Fault, hit func(node int)) (disarm func())
}

// driver is one run of a plan.
type driver struct {
	ctx    context.Context // ends when all is to be healed
	target Victim
	log    *history.Log

	mu   sync.Mutex
	errs []error
}

// Run carries out the faults, and returns when all have ended. If ctx ends first, it heals what is still broken.
// A fault whose point is never reached ends only with ctx.
// It records each fault when it is healed. The errors are those of the target:
// what could not be done was not injected, and a run with one proves less than
// it says.
func Run(ctx context.Context, target Victim, faults []fault.Fault, log *history.Log) []error {
	d := &driver{ctx: ctx, target: target, log: log}
	var wg sync.WaitGroup
	for _, f := range fault.With(fault.Plan{}, faults...).Faults {
		if workload.Idle(ctx, f.At-log.Now()); ctx.Err() != nil {
			break
		}
		if f.On != nil {
			wg.Go(func() { d.ambush(f) })
			continue
		}
		wg.Go(func() {
			began := log.Now()
			d.each("inject", target.Begin, f, f.Nodes)
			d.heal(f, f.Nodes, began)
		})
	}
	wg.Wait()
	return d.errs
}

// ambush waits for the point of a fault. One that was not reached by the end is
// not recorded.
func (d *driver) ambush(f fault.Fault) {
	hits := make(chan int, 1)
	disarm := d.target.Arm(f, func(node int) { hits <- node })
	select {
	case node := <-hits:
		d.heal(f, []int{node}, d.log.Now())
		disarm()
	case <-d.ctx.Done():
		if disarm(); len(hits) > 0 { // in the last moment
			d.each("heal", d.target.End, f, []int{<-hits})
		}
	}
}

// heal waits for the end of a fault that has begun, ends it and records it.
func (d *driver) heal(f fault.Fault, nodes []int, began time.Duration) {
	if !f.Kind.Instant() {
		workload.Idle(d.ctx, f.For)
		d.each("heal", d.target.End, f, nodes)
	}
	d.log.Add(history.Record{Kind: history.Fault, Call: began, Return: d.log.Now(), Client: f.Client, Nodes: nodes, Text: f.String()})
}

// each does something to all nodes at the same time, or to the client of the fault.
func (d *driver) each(what string, do func(context.Context, fault.Fault, int) error, f fault.Fault, nodes []int) {
	if f.Kind.OfClient() {
		nodes = []int{0}
	}
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			if err := do(context.WithoutCancel(d.ctx), f, n); err != nil {
				d.mu.Lock()
				defer d.mu.Unlock()
				d.errs = append(d.errs, fmt.Errorf("%s %v: %w", what, f, err))
			}
		})
	}
	wg.Wait()
}

// Trap is a fault that waits for its point, as Victim.Arm was given it.
type Trap struct {
	fault.Fault
	Hit    func(node int)
	Acting sync.WaitGroup   // for a target whose faults take a while, as a kill does
	seen   map[string][]int // by value: the nodes that it has come to
}

// Traps are those that are set. They are guarded by whoever has them.
type Traps []*Trap

// Set adds a trap.
func (ts *Traps) Set(f fault.Fault, hit func(node int)) *Trap {
	t := &Trap{Fault: f, Hit: hit, seen: make(map[string][]int)}
	*ts = append(*ts, t)
	return t
}

// Remove takes one away, if it is still there.
func (ts *Traps) Remove(t *Trap) {
	*ts = slices.DeleteFunc(*ts, func(other *Trap) bool { return other == t })
}

var ops = map[node.Op]fault.Op{
	node.Acquire: fault.Acquire, node.Extend: fault.Extend, node.Release: fault.Release, node.Pass: fault.Release,
}

// Spring notes that a request about a value has come to a node, which has executed it or
// not yet. It removes and returns the first trap whose point that is; nil if there is none.
func (ts *Traps) Spring(op node.Op, value string, number int, after bool) *Trap {
	for _, t := range *ts {
		if t.On.Op != ops[op] || t.On.After != after || slices.Contains(t.seen[value], number) {
			continue
		}
		if t.seen[value] = append(t.seen[value], number); len(t.seen[value]) == t.On.Vote {
			ts.Remove(t)
			return t
		}
	}
	return nil
}

// SpringOnAny is Spring for a command that is about several values. It adds one to Acting of the trap that it returns.
func (ts *Traps) SpringOnAny(op node.Op, values []string, number int, after bool) *Trap {
	for _, value := range values {
		if trap := ts.Spring(op, value, number, after); trap != nil {
			trap.Acting.Add(1)
			return trap
		}
	}
	return nil
}
