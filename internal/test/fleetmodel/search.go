package fleetmodel

import (
	"hash/maphash"
	"slices"
)

// maxStates ends a search before it uses up the memory.
const maxStates = 20_000_000

// Nobody is the client or node of a Step that involves none.
const Nobody = -1

// A Step is one thing that happens. It only serves to print a trace.
type Step struct {
	Action       string
	Client, Node int
}

// A Model is a finite set of states of type S, and the steps between them.
type Model[S any] interface {
	// First returns the state in which the search begins.
	First() S

	// Steps calls visit for each state that can follow from. The state is valid only during that call.
	Steps(from *S, visit func(Step, *S))

	// ID returns a hash of the state. States with the same ID are visited only once.
	ID(*S) uint64

	// Fault returns what is wrong with the state, or "".
	Fault(*S) string

	// Goals returns a bit for each good thing that the state shows, such as a client that holds the lock.
	// They reveal a model that has no fault only because nothing happens in it.
	Goals(*S) uint

	// Describe returns the line of a trace for a step and the state after it.
	Describe(Step, *S) string
}

// Result is what a search has found.
type Result struct {
	States int

	// Complete is true if every state was visited.
	Complete bool

	// Goals has the goals of all visited states.
	Goals uint

	// Fault is the first fault that was found, or "". Trace is a shortest way to it.
	Fault string
	Trace []string
}

var seed = maphash.MakeSeed()

// Hash returns an ID that does not depend on the order of the nodes, so that states which differ only in
// that order are one. Two other states share an ID in about one of 100,000 searches of the largest size.
func Hash[Rest, Node comparable](rest Rest, nodes []Node) uint64 {
	id := maphash.Comparable(seed, rest)
	for _, node := range nodes {
		id += maphash.Comparable(seed, node)
	}
	return id
}

// Search visits the states of a model breadth-first, until one has a fault or there are too many.
func Search[S any](model Model[S]) Result {
	var result Result
	var currentID, faultyID uint64
	current := model.First()
	queue := []S{current}
	parents := map[uint64]uint64{model.ID(&current): 0}
	visit := func(_ Step, next *S) {
		id := model.ID(next)
		if _, seen := parents[id]; seen || result.Fault != "" {
			return
		}
		parents[id] = currentID
		queue = append(queue, *next)
		result.Goals |= model.Goals(next)
		result.Fault = model.Fault(next)
		if result.Fault != "" {
			faultyID = id
		}
	}
	for len(queue) > 0 && result.Fault == "" && len(parents) < maxStates {
		current = queue[0]
		queue = queue[1:]
		currentID = model.ID(&current)
		model.Steps(&current, visit)
	}
	result.States = len(parents)
	result.Complete = len(queue) == 0
	if result.Fault != "" {
		result.Trace = replay(model, parents, faultyID)
	}
	return result
}

// replay finds the steps to a state again, so that the search need not keep them.
func replay[S any](model Model[S], parents map[uint64]uint64, last uint64) []string {
	var path []uint64
	for id := last; parents[id] != 0; id = parents[id] {
		path = append(path, id)
	}
	var trace []string
	current := model.First()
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
