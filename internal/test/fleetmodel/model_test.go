package fleetmodel

import (
	"fmt"
	"math/bits"
)

// The methods in this file implement Model for fleet.

func (f *fleet) Initial() state { return f.initial() }

func (f *fleet) Steps(from *state, visit func(Step, *state)) {
	f.from = *from
	f.visit = visit
	f.steps()
}

func (f *fleet) ID(s *state) uint64 { return Hash(s.actors, s.nodes[:]) }

func (f *fleet) Violation(s *state) string {
	if bits.OnesCount(f.Goals(s)) > 1 {
		return "two holders"
	}
	return ""
}

// Goals has a bit for each client that holds the lock.
func (f *fleet) Goals(s *state) (holders uint) {
	for c, self := range s.clients {
		if self.validity > 0 {
			holders |= 1 << c
		}
	}
	return holders
}

func (f *fleet) Describe(step Step, s *state) string {
	line := step.Action
	if step.Client != None {
		line = f.clients[step.Client].name + " " + line
	}
	if step.Node == None {
		return line
	}
	n := &s.nodes[step.Node]
	return fmt.Sprintf("%c: %s (MaxTTL %d, longest TTL %d, quarantine %d)", 'A'+step.Node, line, n.maxTTL, n.longestTTL(), n.quarantine)
}
