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
// Narrowing cannot hide a violation, because the moment lies within the call. It cannot create a violation either,
// because a legal order stays legal if grants are delayed but conflicting grants keep their order: a delay only
// shortens a hold.

// A narrowing sets the field granted in the holds of one name. It may reorder them.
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

// pieces sorts narrowed operations by time, and yields those of each moment together. No call is open between two
// pieces, so every order of the whole history consists of an order of each piece.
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
