package docker

import (
	"context"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
)

// row is one entry in the table of faults.
type row struct {
	kind     fault.Kind
	injector nemesis.Injector
}

// table lists the supported faults. It is a slice because the plan of a seed depends on this order. No proxy inspects
// the commands, so failpoints are not supported.
func (f *fleet) table() []row {
	kill := f.locked(func(ctx context.Context, n *node) error { return n.kill(ctx) })
	return []row{
		{fault.KillEmpty, nemesis.Injector{
			Begin: kill,
			End:   f.locked(func(ctx context.Context, n *node) error { return n.restart(ctx, true) }),
		}},
		{fault.KillKeep, nemesis.Injector{
			Begin: kill,
			End:   f.locked(func(ctx context.Context, n *node) error { return n.restart(ctx, false) }),
		}},
		{fault.Pause, nemesis.Injector{
			Begin: f.locked(func(ctx context.Context, n *node) error { return n.setPaused(ctx, true) }),
			End:   f.locked(func(ctx context.Context, n *node) error { return n.setPaused(ctx, false) }),
		}},
		{fault.Cut, nemesis.Injector{
			Begin: f.locked(func(ctx context.Context, n *node) error { return n.setDisconnected(ctx, true) }),
			End:   f.locked(func(ctx context.Context, n *node) error { return n.setDisconnected(ctx, false) }),
		}},
		{fault.Flush, nemesis.Injector{Begin: f.flushAll}},
		{fault.ScriptFlush, nemesis.Injector{Begin: f.flushScripts}},
	}
}

// supportedKinds returns the kinds in the order of the table.
func supportedKinds() []fault.Kind {
	var kinds []fault.Kind
	for _, row := range new(fleet).table() {
		kinds = append(kinds, row.kind)
	}
	return kinds
}

// injectors indexes the table by kind.
func (f *fleet) injectors() nemesis.Injectors {
	injectors := make(nemesis.Injectors)
	for _, row := range f.table() {
		injectors[row.kind] = row.injector
	}
	return injectors
}

// Can reports whether containers support a kind of fault.
func (f *fleet) Can(kind fault.Kind, atPoint bool) bool {
	return f.injectors().Can(kind, atPoint)
}

// Arm does nothing, because failpoints are not supported.
func (f *fleet) Arm(fault.Fault, func(node int)) (disarm func()) { return func() {} }

// Begin injects a fault into a node, counted from 1.
func (f *fleet) Begin(ctx context.Context, x fault.Fault, number int) error {
	return f.injectors().Begin(ctx, x, number)
}

// End heals a node, counted from 1.
func (f *fleet) End(ctx context.Context, x fault.Fault, number int) error {
	return f.injectors().End(ctx, x, number)
}

// locked returns an action that changes the state of a container while it holds the node's mutex.
func (f *fleet) locked(change func(context.Context, *node) error) nemesis.Action {
	return func(ctx context.Context, _ fault.Fault, number int) error {
		n := f.nodes[number-1]
		n.mu.Lock()
		defer n.mu.Unlock()
		return change(ctx, n)
	}
}

func (f *fleet) flushAll(ctx context.Context, _ fault.Fault, number int) error {
	return f.nodes[number-1].command(ctx, "flushall")
}

func (f *fleet) flushScripts(ctx context.Context, _ fault.Fault, number int) error {
	return f.nodes[number-1].command(ctx, "script", "flush")
}
