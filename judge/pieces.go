package main

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Porcupine's memory grows quadratically with the number of operations, so a history is checked in pieces. It can be
// cut only where no call is open, and a contended lock may never reach such a point. Each grant is therefore narrowed
// from its whole call to the latest moment at which it can take effect.
//
// Narrowing cannot hide a violation, because the moment lies within the call. It cannot create a violation either.
// Delaying a grant only shortens its hold, so a legal order stays legal as long as conflicting grants keep their order.

// A narrowing sets hold.granted for each hold of one lock. It may reorder the slice.
type narrowing func([]hold)

// grantAtReturn is the narrowing for the rule exclusion. It keeps conflicting holds in order, because the earlier hold
// ends after its call returns and before the later hold is granted.
func grantAtReturn(holds []hold) {
	for i := range holds {
		holds[i].granted = holds[i].returned
	}
}

// grantInTokenOrder is the narrowing for the rule fencedExclusion, under which a grant must also precede every
// conflicting grant with a larger token. That order can differ from the order of the returns if a lock has expired by
// the time its call returns.
func grantInTokenOrder(holds []hold) {
	slices.SortFunc(holds, func(a, b hold) int {
		return cmp.Or(cmp.Compare(a.token, b.token), cmp.Compare(a.returned, b.returned))
	})
	nextGrant := time.Duration(math.MaxInt64)
	nextExclusiveGrant := nextGrant
	for i := range slices.Backward(holds) {
		h := &holds[i]
		nextConflict := nextGrant
		if h.shared {
			nextConflict = nextExclusiveGrant
		}
		latest := min(h.returned, nextConflict)
		// If the latest moment is before the call, no legal order exists, and Porcupine must see that.
		h.granted = max(h.called, latest)
		nextGrant = min(nextGrant, h.granted)
		if !h.shared {
			nextExclusiveGrant = min(nextExclusiveGrant, h.granted)
		}
	}
}

// pieces sorts narrowed operations by time, and yields one piece for each moment. No call is open between two
// pieces, so an operation can change places only with others in the same piece.
func pieces(ops []porcupine.Operation) iter.Seq[[]porcupine.Operation] {
	slices.SortFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	return func(yield func([]porcupine.Operation) bool) {
		for rest := ops; len(rest) > 0; {
			size := 1
			for size < len(rest) && rest[size].Call == rest[0].Call {
				size++
			}
			if !yield(rest[:size]) {
				return
			}
			rest = rest[size:]
		}
	}
}

// events presents the operations of a piece to Porcupine as concurrent calls. Porcupine tries calls in the given order,
// so ends come first and grants follow by token. That order is legal if any order is. No verdict depends on it, but a
// search that starts with another order can take exponential time.
func events(piece []porcupine.Operation) []porcupine.Event {
	all := make([]porcupine.Event, 0, 2*len(piece))
	for id, op := range piece {
		all = append(all, porcupine.Event{Kind: porcupine.CallEvent, Value: op.Input, Id: id})
	}
	slices.SortFunc(all, func(a, b porcupine.Event) int { return cmp.Compare(tokenOrZero(a), tokenOrZero(b)) })
	for id := range piece {
		all = append(all, porcupine.Event{Kind: porcupine.ReturnEvent, Id: id})
	}
	return all
}

// tokenOrZero returns the token of a grant, or 0 for an end. Valid tokens are positive.
func tokenOrZero(call porcupine.Event) uint64 {
	if g, isGrant := call.Value.(grant); isGrant {
		return g.token
	}
	return 0
}
