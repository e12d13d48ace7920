package fleetmodel

import (
	"hash/maphash"
	"slices"
)

// maxStates stops a search before it runs out of memory.
const maxStates = 20_000_000

// None is the Client or Node of a Step that does not involve one.
const None = -1

// A Step describes a state transition. It is used only to print traces.
type Step struct {
	Action       string
	Client, Node int
}

// A Model is a finite set of states of type S, and the steps between them.
type Model[S any] interface {
	// Initial returns the state in which the search begins.
	Initial() S

	// Steps calls visit for each successor of from. The successor is valid only during that call.
	Steps(from *S, visit func(Step, *S))

	// ID returns a hash of the state. States with the same ID are visited only once.
	ID(*S) uint64

	// Violation describes the invariant that the state violates, or returns "".
	Violation(*S) string

	// Goals returns a bit for each kind of progress that the state shows, such as a client holding the lock. Goals
	// expose a model that is safe only because nothing happens in it.
	Goals(*S) uint

	// Describe returns the line of a trace for a step and the state after it.
	Describe(Step, *S) string
}

// Result is the outcome of a search.
type Result struct {
	States int

	// Complete is true if every state was visited.
	Complete bool

	// Goals is the union of the goals of all visited states.
	Goals uint

	// Violation is the first violation found, or "". Trace is a shortest path to it.
	Violation string
	Trace     []string
}

var seed = maphash.MakeSeed()

// Hash returns an ID that is independent of the order of the nodes, so that symmetric states are visited only once. An
// accidental collision occurs in about one of 100,000 searches of the maximum size.
func Hash[Rest, Node comparable](rest Rest, nodes []Node) uint64 {
	id := maphash.Comparable(seed, rest)
	for _, node := range nodes {
		id += maphash.Comparable(seed, node)
	}
	return id
}

// Search visits the states of a model breadth-first. It stops at the first violation, or after maxStates states.
func Search[S any](model Model[S]) Result {
	var result Result
	var currentID, violatingID uint64
	current := model.Initial()
	queue := []S{current}
	parents := map[uint64]uint64{model.ID(&current): 0}
	visit := func(_ Step, next *S) {
		id := model.ID(next)
		if _, seen := parents[id]; seen || result.Violation != "" {
			return
		}
		parents[id] = currentID
		queue = append(queue, *next)
		result.Goals |= model.Goals(next)
		result.Violation = model.Violation(next)
		if result.Violation != "" {
			violatingID = id
		}
	}
	for len(queue) > 0 && result.Violation == "" && len(parents) < maxStates {
		current = queue[0]
		queue = queue[1:]
		currentID = model.ID(&current)
		model.Steps(&current, visit)
	}
	result.States = len(parents)
	result.Complete = len(queue) == 0
	if result.Violation != "" {
		result.Trace = replay(model, parents, violatingID)
	}
	return result
}

// replay reconstructs the steps that lead to a state, so that the search does not have to store them.
func replay[S any](model Model[S], parents map[uint64]uint64, last uint64) []string {
	var path []uint64
	for id := last; parents[id] != 0; id = parents[id] {
		path = append(path, id)
	}
	var trace []string
	current := model.Initial()
	for _, id := range slices.Backward(path) {
		var line string
		previous := current
		model.Steps(&previous, func(step Step, next *S) {
			if model.ID(next) == id {
				current = *next
				line = model.Describe(step, next)
			}
		})
		trace = append(trace, line)
	}
	return trace
}
