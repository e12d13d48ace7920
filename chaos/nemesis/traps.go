package nemesis

import (
	"slices"
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/node"
)

// Trap is a fault that waits for its point, as Target.Arm was given it.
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
