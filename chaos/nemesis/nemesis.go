// Package nemesis injects the faults of a fault plan into a target. Faults can affect nodes, their networks and clocks,
// and client processes. A fault starts either at a fixed time or when a request reaches a failpoint (see
// [fault.Point]).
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
	"github.com/quorumlock/redlock/internal/protocol"
)

// Target is a [Victim] that reports which faults it supports.
type Target interface {
	Victim
	// Can reports whether the target supports a fault kind at a fixed time or, if atPoint is true, at a fault.Point.
	Can(kind fault.Kind, atPoint bool) bool
}

// Victim is the system into which faults are injected. Its methods are called from multiple goroutines, but never
// concurrently for the same node or client.
type Victim interface {
	// Begin injects f into a node or into f.Client. Nodes are numbered from 1.
	Begin(ctx context.Context, f fault.Fault, node int) error
	// End heals a fault injected by Begin.
	End(ctx context.Context, f fault.Fault, node int) error
	// Arm enables the failpoint f.On. When a request reaches it, the victim injects f into the node that received the
	// request and calls hit, which must not block. The victim calls hit at most once, and never after disarm has
	// returned.
	Arm(f fault.Fault, hit func(node int)) (disarm func())
}

// driver holds the state that the goroutines of one Run share. Each fault has its own goroutine.
type driver struct {
	// ctx is cancelled when all faults have to be healed.
	ctx    context.Context
	target Victim
	log    *history.Log

	mu   sync.Mutex
	errs []error
}

// Run injects the faults as scheduled and returns when all of them have finished. Each fault is recorded in log when it
// is healed. If ctx is cancelled first, Run heals any active faults. A fault whose failpoint is never reached remains
// pending until ctx is cancelled.
//
// Run returns any errors reported by the target. After an error, the history may include a fault that did not occur as
// planned.
func Run(ctx context.Context, target Victim, faults []fault.Fault, log *history.Log) []error {
	d := &driver{ctx: ctx, target: target, log: log}
	var wg sync.WaitGroup
	for _, f := range fault.With(fault.Plan{}, faults...).Faults {
		workload.Idle(ctx, f.At-log.Now())
		if ctx.Err() != nil {
			break
		}
		if f.On != nil {
			wg.Go(func() { d.injectAtPoint(f) })
			continue
		}
		wg.Go(func() {
			began := log.Now()
			d.applyToAll("inject", target.Begin, f, f.Nodes)
			d.heal(f, f.Nodes, began)
		})
	}
	wg.Wait()
	return d.errs
}

// injectAtPoint arms a fault, waits until a request triggers it, and heals it. A fault that is not triggered before the
// plan ends is not recorded.
func (d *driver) injectAtPoint(f fault.Fault) {
	if target, ok := d.target.(Target); ok && !target.Can(f.Kind, true) {
		d.addError("inject", f, ErrUnsupported)
		return
	}
	hits := make(chan int, 1)
	disarm := d.arm(f, func(node int) { hits <- node })
	select {
	case node := <-hits:
		d.heal(f, []int{node}, d.log.Now())
		disarm()
	case <-d.ctx.Done():
		disarm()
		if len(hits) > 0 { // The fault was triggered just as the plan ended.
			d.applyToAll("heal", d.target.End, f, []int{<-hits})
		}
	}
}

// heal waits for the duration of an active fault, then heals and records it.
func (d *driver) heal(f fault.Fault, nodes []int, began time.Duration) {
	if !f.Kind.Instant() {
		workload.Idle(d.ctx, f.For)
		d.applyToAll("heal", d.target.End, f, nodes)
	}
	d.log.Add(history.Record{Kind: history.Fault, Call: began, Return: d.log.Now(), Client: f.Client, Nodes: nodes, Text: f.String()})
}

// applyToAll calls do for all given nodes concurrently, or once for a client fault. It collects the errors.
func (d *driver) applyToAll(what string, do func(context.Context, fault.Fault, int) error, f fault.Fault, nodes []int) {
	if f.Kind.OfClient() {
		nodes = []int{0}
	}
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			if err := do(context.WithoutCancel(d.ctx), f, n); err != nil {
				d.addError(what, f, err)
			}
		})
	}
	wg.Wait()
}

// addError adds an error to the result of Run, and reports it immediately.
func (d *driver) addError(what string, f fault.Fault, err error) {
	err = fmt.Errorf("%s %v: %w", what, f, err)
	d.mu.Lock()
	d.errs = append(d.errs, err)
	d.mu.Unlock()
	reportFailure(d.ctx, err)
}

// Trap is an armed failpoint, used to implement Victim.Arm. For each lock value, it counts the nodes that have received
// a matching request, and it triggers when a count reaches On.Vote.
type Trap struct {
	fault.Fault
	// Hit injects the fault into the node that triggered the trap and reports the result.
	Hit func(node int)
	// Acting allows disarm to wait for a slow injection, such as killing a process.
	Acting sync.WaitGroup
	// nodesByValue lists the nodes that the requests with each lock value have reached.
	nodesByValue map[string][]int
}

// Traps is a list of armed traps. It is not safe for concurrent use.
type Traps []*Trap

// Set adds a trap.
func (ts *Traps) Set(f fault.Fault, hit func(node int)) *Trap {
	t := &Trap{Fault: f, Hit: hit, nodesByValue: make(map[string][]int)}
	*ts = append(*ts, t)
	return t
}

// Remove removes a trap if it is still in the list.
func (ts *Traps) Remove(t *Trap) {
	*ts = slices.DeleteFunc(*ts, func(other *Trap) bool { return other == t })
}

var faultOps = map[protocol.Op]fault.Op{
	protocol.OpAcquire: fault.Acquire, protocol.OpExtend: fault.Extend, protocol.OpRelease: fault.Release, protocol.OpHandoff: fault.Release,
}

// Spring records that a request with the given lock value has reached a node. The after argument indicates whether the
// node has already executed the request. Spring removes and returns the first trap that the request triggers, or
// returns nil if there is none.
func (ts *Traps) Spring(op protocol.Op, value string, number int, after bool) *Trap {
	for _, t := range *ts {
		if t.On.Op != faultOps[op] || t.On.After != after || slices.Contains(t.nodesByValue[value], number) {
			continue
		}
		t.nodesByValue[value] = append(t.nodesByValue[value], number)
		if len(t.nodesByValue[value]) == t.On.Vote {
			ts.Remove(t)
			return t
		}
	}
	return nil
}

// SpringOnAny is like Spring, for a command that carries several lock values. If it returns a trap, the caller must
// call Acting.Done on it after the injection.
func (ts *Traps) SpringOnAny(op protocol.Op, values []string, number int, after bool) *Trap {
	for _, value := range values {
		if trap := ts.Spring(op, value, number, after); trap != nil {
			trap.Acting.Add(1)
			return trap
		}
	}
	return nil
}
