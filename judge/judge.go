package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// A verdict is the result of checking a history. Only accepted passes.
type verdict string

const (
	accepted   verdict = "accepted"
	twoHolders verdict = "rejected, two holders"
	badTokens  verdict = "rejected, tokens do not rise"
	undecided  verdict = "undecided"
)

// checkHistory reads a history and returns its verdict with the reason. The timeout applies to each Porcupine search.
func checkHistory(file io.Reader, timeout time.Duration) (verdict, string) {
	h, err := readHistory(file)
	if err != nil {
		return undecided, err.Error()
	}
	// Mutual exclusion is checked first, so that bad tokens are never reported as two holders.
	if v, reason := h.check(exclusion, grantAtReturn, twoHolders, timeout); v != accepted {
		return v, reason
	}
	if !h.hasTokens {
		return accepted, fmt.Sprintf("%d acquisitions satisfy mutual exclusion; fencing is disabled in this history", h.grants())
	}
	if v, reason := h.check(fencedExclusion, grantInTokenOrder, badTokens, timeout); v != accepted {
		return v, reason
	}
	return accepted, fmt.Sprintf("%d acquisitions satisfy mutual exclusion, and their fencing tokens increase", h.grants())
}

// check asks Porcupine whether the holds of each name are linearizable under a rule.
func (h *history) check(mayGrant rule, narrow narrowing, ifBroken verdict, timeout time.Duration) (v verdict, reason string) {
	v = accepted
	for _, name := range slices.Sorted(maps.Keys(h.holdsByName)) {
		holds := h.holdsByName[name]
		narrow(holds)
		result, explanation := checkInPieces(holds, mayGrant, timeout)
		switch result {
		case porcupine.Ok:
		case porcupine.Illegal:
			return ifBroken, fmt.Sprintf("%q: %s", name, explanation)
		default: // A later name may still show a violation.
			v = undecided
			reason = fmt.Sprintf("%q: Porcupine did not finish within %v; increase -timeout", name, timeout)
		}
	}
	return v, reason
}

// checkInPieces checks the narrowed holds of one name, and stops at the first piece that Porcupine does not accept.
// The pieces share the timeout. A piece of one operation has only one order and does not count against the timeout, so
// that a history is not undecided merely because it is long.
func checkInPieces(holds []hold, mayGrant rule, timeout time.Duration) (result porcupine.CheckResult, explanation string) {
	var state lock
	remaining := timeout
	for piece := range pieces(operations(holds)) {
		var limit time.Duration // Porcupine treats zero as no limit.
		if len(piece) > 1 {
			if remaining <= 0 {
				return porcupine.Unknown, ""
			}
			limit = remaining
		}
		began := time.Now()
		result, info := porcupine.CheckEventsVerbose(model(state, mayGrant), events(piece), limit)
		if limit > 0 {
			remaining -= time.Since(began)
		}
		if result != porcupine.Ok {
			return result, explain(piece, info)
		}
		state = state.afterAll(piece)
	}
	return porcupine.Ok, ""
}

func (h *history) grants() (count int) {
	for _, holds := range h.holdsByName {
		count += len(holds)
	}
	return count
}

// explain names the earliest grant that is missing from the longest legal order of a piece. No verdict depends on it.
func explain(piece []porcupine.Operation, info porcupine.LinearizationInfo) string {
	var longest []porcupine.Operation
	for _, order := range info.PartialLinearizationsOperations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	placed := make(map[hold]bool)
	for _, op := range longest {
		if g, isGrant := op.Input.(grant); isGrant {
			placed[g.hold] = true
		}
	}
	var first *hold
	for _, op := range piece {
		g, isGrant := op.Input.(grant)
		if isGrant && !placed[g.hold] && (first == nil || g.returned < first.returned) {
			first = &g.hold
		}
	}
	if first == nil {
		return "the history is not linearizable"
	}
	return fmt.Sprintf("the longest partial linearization excludes the acquisition on line %d, granted at %v with token %d",
		first.line, first.returned, first.token)
}
