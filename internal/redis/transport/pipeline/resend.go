package pipeline

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

var (
	errNotRepeatable = errors.New("the connection broke, and the request may have been executed: it is not safe to repeat")
	errInconclusive  = errors.New("the request was sent twice, and the second try cannot tell what the first has done")
)

// sharedFailure is the error of a command that several requests have shared, if any one of their keys may have
// caused it. It does not wrap the server's error, because it must not count as the result of any request.
type sharedFailure struct{ serverErr error }

func (f sharedFailure) Error() string {
	return "a command that the request shared with others has failed: " + f.serverErr.Error()
}

func isSharedFailure(result wire.Result) bool {
	_, isShared := result.Err.(sharedFailure)
	return isShared
}

// isUnknownScript reports whether the server lacks the script of a command, as after a restart.
func isUnknownScript(result wire.Result) bool {
	return result.Err != nil && strings.HasPrefix(result.Err.Error(), "NOSCRIPT")
}

func isEncodingFailure(result wire.Result) bool {
	return isUnknownScript(result) || isSharedFailure(result)
}

// HasEncodingFailure reports whether any request has failed only because of how it was encoded.
func HasEncodingFailure[C any](entries []Entry[C]) bool { return anyResult(entries, isEncodingFailure) }

// IsUnanswered reports whether the server has replied neither to the request nor to a command that it shared.
func (e *Entry[C]) IsUnanswered() bool {
	return !wire.HasResult(e.Result) && !isSharedFailure(e.Result)
}

// anyResult reports whether a condition holds for the result of any of the entries.
func anyResult[C any](entries []Entry[C], condition func(wire.Result) bool) bool {
	return slices.ContainsFunc(entries, func(sent Entry[C]) bool { return condition(sent.Result) })
}

// Resend is the part of a batch that is sent again.
type Resend[C any] struct {
	// Entries receive the new results.
	Entries []Entry[C]
	// firstResults points to the result so far of each of the entries.
	firstResults []*wire.Result
}

// AfterEncodingFailure selects the requests to send again on the same connection, with the NextEncoding.
func AfterEncodingFailure[C any](entries []Entry[C]) Resend[C] {
	return selectForResend(entries, isEncodingFailure)
}

// AfterBrokenConnection selects the requests to send again on a new connection (R6). A request that may have run and
// is not safe to repeat gets an error as its result.
func AfterBrokenConnection[C any](entries []Entry[C]) Resend[C] {
	isOpen := func(result wire.Result) bool { return !wire.HasResult(result) || isUnknownScript(result) }
	again := selectForResend(entries, isOpen)
	for i := range entries {
		sent := &entries[i]
		if mayHaveRunUnseen(sent.Req, sent.Result) && !wire.IsSafeToRepeat(sent.Req.Op) {
			sent.Result = wire.Result{Err: errNotRepeatable}
		}
	}
	return again
}

// selectForResend returns the requests for whose results isOpen is true, and the later ones about the same keys.
// The latter keep the order: otherwise a resent acquire could run after its own release. Answered requests about
// other keys are left alone, because a second run could harm the next holder. A request that is not safe to
// repeat is never sent again. Not even NOSCRIPT proves that it has not run, since an error has no receipt (R21).
func selectForResend[C any](entries []Entry[C], isOpen func(wire.Result) bool) Resend[C] {
	var again Resend[C]
	for i := range entries {
		first := &entries[i]
		req := first.Req
		mustPrecede := func(earlier Entry[C]) bool { return mustKeepOrder(earlier.Req, req) }
		if !isOpen(first.Result) && !slices.ContainsFunc(again.Entries, mustPrecede) {
			continue
		}
		if !wire.IsSafeToRepeat(req.Op) {
			continue
		}
		if req.Op == protocol.OpPass {
			// The waiter may have had the key and released it already. A second hand-over would give out the same
			// value twice (R6).
			release := *req
			release.Op = protocol.OpRelease
			req = &release
		}
		again.Entries = append(again.Entries, Entry[C]{Call: first.Call, Req: req})
		again.firstResults = append(again.firstResults, &first.Result)
	}
	return again
}

// mustKeepOrder reports whether the result of a request may depend on an earlier one. Keys are compared by their
// beginnings, because a request about a semaphore names only what the keys of its slots share. So an earlier
// request about the whole node, which has no key, comes before all others.
func mustKeepOrder(earlier, later *protocol.Request) bool {
	if earlier.Op == protocol.OpAcquireAll || later.Op == protocol.OpAcquireAll {
		return true
	}
	if wire.IsInfo(earlier.Op) {
		return false
	}
	laterKeys := keysOf(later)
	for _, earlierKey := range keysOf(earlier) {
		for _, laterKey := range laterKeys {
			if laterKey != "" && (strings.HasPrefix(laterKey, earlierKey) || strings.HasPrefix(earlierKey, laterKey)) {
				return true
			}
		}
	}
	return false
}

func keysOf(req *protocol.Request) []string {
	if req.Op != protocol.OpExtendMany {
		return []string{req.Key}
	}
	keys := make([]string, len(req.All))
	for i, entry := range req.All {
		keys[i] = entry.Key
	}
	return keys
}

// MergeResults stores the new results among those of the batch, unless they would misreport what a request has done.
func (r Resend[C]) MergeResults() {
	for i, sent := range r.Entries {
		first := r.firstResults[i]
		second := sent.Result
		switch {
		case wire.IsUnrepeatable(sent.Req.Op, *first) && wire.HasResult(second):
			// The first result reports the change, which the second run has found already made.
		case mayHaveRunUnseen(sent.Req, *first) && wire.MayFollowOwnChange(sent.Req, second):
			*first = wire.Result{Err: errInconclusive}
		default:
			*first = second
		}
	}
}

// mayHaveRunUnseen reports whether a request may have changed something that its result does not show. That is
// so if its reply was lost, or if its script failed halfway because of another request.
// A repair must never count in its own round (R12), so it believes no error, which may be that of another command (R21).
func mayHaveRunUnseen(req *protocol.Request, result wire.Result) bool {
	if req.Repair && result.Err != nil {
		return true
	}
	return !wire.HasResult(result) && !wasRefusedBeforeRunning(result)
}

// wasRefusedBeforeRunning reports whether an error says that the server has not begun the script.
func wasRefusedBeforeRunning(result wire.Result) bool {
	if failure, isShared := result.Err.(sharedFailure); isShared {
		return nodeerror.IsRefusalBeforeScript(failure.serverErr)
	}
	return isUnknownScript(result)
}
