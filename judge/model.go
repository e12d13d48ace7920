package main

import (
	"time"

	"github.com/anishathalye/porcupine"
)

// A hold is one acquisition of a lock by a client. All times are on one monotonic clock.
type hold struct {
	line   int // This is its line in the history file.
	shared bool
	token  uint64

	called   time.Duration // The client asked for the lock.
	returned time.Duration // The client got the lock, and began to rely on it.
	ended    time.Duration // The client called Unlock, learnt of a loss or died, or else the lock expired.

	granted time.Duration // The grant takes effect. This is never before called or after returned: see pieces.go.
}

// wasReliedOn is false if the lock had already expired or been lost when its call returned.
func (h hold) wasReliedOn() bool { return h.returned < h.ended }

// These are the inputs of the model.
type (
	grant struct{ hold }
	end   struct{ hold }
)

// operations turns the holds of one name into the operations that Porcupine has to put in order.
//
// An unlock or an expiry frees the lock at the moment when its holder stops relying on it. The servers may free it
// later, but that only delays the next grant.
// Porcupine lets operations at the same moment take either order, so a hold may begin just as another ends.
func operations(holds []hold) []porcupine.Operation {
	ops := make([]porcupine.Operation, 0, 2*len(holds))
	for _, h := range holds {
		ops = append(ops, porcupine.Operation{Input: grant{h}, Call: int64(h.granted), Return: int64(h.granted)})
		if h.wasReliedOn() {
			ops = append(ops, porcupine.Operation{Input: end{h}, Call: int64(h.ended), Return: int64(h.ended)})
		}
	}
	return ops
}

// A lock is the state of one name. Its zero value is free.
//
// The state must depend only on which operations have taken effect, and not on their order. Otherwise a piece of a
// history could end in several states, and the next piece would have to be checked from each of them.
type lock struct {
	writers      int
	readers      int
	writerToken  uint64 // This is the largest token of a writer.
	largestToken uint64 // Readers count here too.
}

// A rule reports whether a lock may grant a hold.
type rule func(lock, hold) bool

// exclusion allows one writer or any number of readers.
func exclusion(l lock, h hold) bool {
	switch {
	case !h.wasReliedOn():
		return true
	case h.shared:
		return l.writers == 0
	default:
		return l.writers == 0 && l.readers == 0
	}
}

// fencedExclusion also requires a larger token than that of every earlier conflicting hold.
func fencedExclusion(l lock, h hold) bool {
	if h.shared {
		return exclusion(l, h) && h.token > l.writerToken
	}
	return exclusion(l, h) && h.token > l.largestToken
}

func (l lock) afterGrant(h hold) lock {
	l.largestToken = max(l.largestToken, h.token)
	if !h.shared {
		l.writerToken = max(l.writerToken, h.token)
	}
	switch {
	case !h.wasReliedOn(): // The hold consumes its token, but blocks no other client.
	case h.shared:
		l.readers++
	default:
		l.writers++
	}
	return l
}

func (l lock) afterEnd(h hold) lock {
	if h.shared {
		l.readers--
	} else {
		l.writers--
	}
	return l
}

// model is the sequential specification of a lock that starts in the given state and grants by the given rule.
func model(start lock, mayGrant rule) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return start },
		Step: func(state, input, _ any) (bool, any) {
			l := state.(lock)
			if g, isGrant := input.(grant); isGrant {
				return mayGrant(l, g.hold), l.afterGrant(g.hold)
			}
			return true, l.afterEnd(input.(end).hold)
		},
	}
}

// afterAll returns the state after the operations, which may be in any order.
func (l lock) afterAll(ops []porcupine.Operation) lock {
	for _, op := range ops {
		switch input := op.Input.(type) {
		case grant:
			l = l.afterGrant(input.hold)
		case end:
			l = l.afterEnd(input.hold)
		}
	}
	return l
}
