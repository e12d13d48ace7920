package nemesis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
)

// ErrUnsupported means that a target was asked for a fault that it cannot inject.
var ErrUnsupported = errors.New("the target has no injector for this fault")

// Action injects or heals a fault on one node, counted from 1. For a fault of clients, node is 0.
type Action func(ctx context.Context, f fault.Fault, node int) error

// Injector implements one kind of fault on one target.
type Injector struct {
	// Begin injects the fault.
	Begin Action
	// End heals the fault. It is nil if the kind is instant.
	End Action
	// AtPoint reports whether a request can trigger the fault at a fault.Point.
	AtPoint bool
}

// Injectors is the table of the faults that a target supports. It implements all methods of Target except Arm, so a
// target that uses it cannot claim a kind that it does not inject.
type Injectors map[fault.Kind]Injector

// Kinds returns the kinds in the table. They are sorted by name, because the plan of a seed depends on their order.
func (table Injectors) Kinds() []fault.Kind { return slices.Sorted(maps.Keys(table)) }

// Can reports whether the table supports a kind of fault, at a fixed time or at a point.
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
		return fmt.Errorf("%s has a duration, but its injector has no End", f.Kind)
	}
	return injector.End(ctx, f, node)
}
