package nemesis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
)

// ErrUnsupported is returned when a target cannot inject the requested fault.
var ErrUnsupported = errors.New("the target has no injector for this fault")

// Action injects or heals a fault on one node. Nodes are numbered from 1, and node is 0 for client faults.
type Action func(ctx context.Context, f fault.Fault, node int) error

// Injector implements one kind of fault on one target.
type Injector struct {
	// Begin injects the fault.
	Begin Action
	// End heals the fault. It is nil for instantaneous faults.
	End Action
	// AtPoint reports whether a request can trigger the fault at a fault.Point.
	AtPoint bool
}

// Injectors maps each fault kind that a target supports to its [Injector]. It implements every method of [Target]
// except Arm, which ensures that a target only reports support for faults that it can inject.
type Injectors map[fault.Kind]Injector

// Kinds returns the fault kinds in the table. They are sorted by name because the plan generated from a seed depends on
// their order.
func (table Injectors) Kinds() []fault.Kind { return slices.Sorted(maps.Keys(table)) }

// Can reports whether the table supports a fault kind at a fixed time or, if atPoint is true, at a failpoint.
func (table Injectors) Can(kind fault.Kind, atPoint bool) bool {
	injector, found := table[kind]
	return found && (!atPoint || injector.AtPoint)
}

// Begin injects a fault. It returns ErrUnsupported if the kind is not in the table.
func (table Injectors) Begin(ctx context.Context, f fault.Fault, node int) error {
	injector, found := table[f.Kind]
	if !found {
		return ErrUnsupported
	}
	return injector.Begin(ctx, f, node)
}

// End heals a fault. It returns ErrUnsupported if the kind is not in the table.
func (table Injectors) End(ctx context.Context, f fault.Fault, node int) error {
	injector, found := table[f.Kind]
	switch {
	case !found:
		return ErrUnsupported
	case f.Kind.Instant():
		return nil
	case injector.End == nil:
		return fmt.Errorf("fault %s has a duration, but its injector has no End action", f.Kind)
	}
	return injector.End(ctx, f, node)
}
