package wire

import (
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
)

// IsSafeToRepeat reports whether a request may be sent again although it may have been executed (R6). The second run
// of a Force would report that it has found no lock, and that of a SetMaxTTL would report the new MaxTTL as the old one.
// A handoff counts as safe, because a plain release is sent in its place.
func IsSafeToRepeat(op protocol.Op) bool { return op != protocol.OpForce && op != protocol.OpSetMaxTTL }

// MayFollowOwnChange reports whether a result is also what a request gets if an earlier run has made its change.
// A release finds nothing then, just as if the lock was lost. A repairing Extend finds the value that it has
// restored itself, which must not count in its own round (R12).
func MayFollowOwnChange(req *protocol.Request, result Result) bool {
	if result.Err != nil {
		return false
	}
	if protocol.IsExtension(req.Op) {
		return req.Repair && includesNumber(req.Op, result, resultYes)
	}
	return operations[req.Op].nonIdempotentResult != 0 && result.Value == resultNo
}

// includesNumber reports whether a result is this number or, for an ExtendMany, whether that of any entry is.
func includesNumber(op protocol.Op, result Result, number int64) bool {
	if result.Value == (usualGrant{}) {
		return number == resultYes
	}
	if op == protocol.OpExtendMany {
		entryResults, _ := result.Value.([]any)
		return slices.Contains(entryResults, any(number))
	}
	return result.Value == number
}
