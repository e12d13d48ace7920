package fleetmodel

import (
	"fmt"
	"math/bits"
)

// The methods in this file make a walk a Model.

func (w *walk) First() state { return w.first() }

func (w *walk) Steps(from *state, visit func(Step, *state)) {
	w.from = *from
	w.visit = visit
	w.steps()
}

func (w *walk) ID(s *state) uint64 { return Hash(s.actors, s.nodes[:]) }

func (w *walk) Fault(s *state) string {
	if bits.OnesCount(w.Goals(s)) > 1 {
		return "two holders"
	}
	return ""
}

// Goals has a bit for each client that holds the lock.
func (w *walk) Goals(s *state) (holders uint) {
	for c, me := range s.clients {
		if me.left > 0 {
			holders |= 1 << c
		}
	}
	return holders
}

func (w *walk) Describe(step Step, s *state) string {
	line := step.Action
	if step.Client != Nobody {
		line = w.clients[step.Client].name + " " + line
	}
	if step.Node == Nobody {
		return line
	}
	n := &s.nodes[step.Node]
	return fmt.Sprintf("%c: %s (m %d, bound %d, wait %d)", 'A'+step.Node, line, n.m, n.bound(), n.wait)
}
