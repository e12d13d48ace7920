package fleetmodel

import (
	"fmt"
	"hash/maphash"
	"math/bits"
)

const mostStates = 20_000_000

var seed = maphash.MakeSeed()

// id is a sum, so states that differ only in the order of the nodes are one. Two others have
// the same id in about one of 100,000 searches of mostStates.
func (s *state) id() uint64 {
	id := maphash.Comparable(seed, s.actors)
	for i := range s.nodes {
		id += maphash.Comparable(seed, s.nodes[i])
	}
	return id
}

type result struct {
	states int
	held   uint8  // bits: the clients that had the lock
	trace  string // a shortest way to two holders, if there is one
}

// search visits the states breadth-first, until one has two holders or there are too many.
func search(of world) (r result) {
	w, first := &walk{world: of}, of.first()
	parents, next := map[uint64]uint64{first.id(): 0}, []state{first}
	var from, bad uint64
	w.visit = func(string, int, int) {
		id, holders := w.to.id(), uint8(0)
		if _, seen := parents[id]; seen {
			return
		}
		parents[id], next = from, append(next, w.to)
		for c, me := range w.to.clients {
			holders |= min(me.left, 1) << c
		}
		if r.held |= holders; bits.OnesCount8(holders) > 1 {
			bad = id
		}
	}
	for len(next) > 0 && bad == 0 && len(parents) < mostStates {
		w.from, from, next = next[0], next[0].id(), next[1:]
		w.steps()
	}
	if r.states = len(parents); bad != 0 {
		_, r.trace = w.replay(parents, bad)
	}
	return r
}

// replay finds the steps to a state again, so that the search need not keep them.
func (w *walk) replay(parents map[uint64]uint64, id uint64) (s state, trace string) {
	if parents[id] == 0 {
		return w.first(), ""
	}
	w.from, trace = w.replay(parents, parents[id])
	var line string
	w.visit = func(what string, c, i int) {
		if w.to.id() != id {
			return
		}
		if s, line = w.to, what; c >= 0 {
			line = w.clients[c].name + " " + line
		}
		if i >= 0 {
			n := &s.nodes[i]
			line = fmt.Sprintf("%c: %s (m %d, bound %d, wait %d)", 'A'+i, line, n.m, n.bound(), n.wait)
		}
	}
	w.steps()
	return s, trace + "\n" + line
}
