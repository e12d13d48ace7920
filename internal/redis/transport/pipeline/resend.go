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
	errNotRepeatable = errors.New(
		"the connection was lost and the request may have been executed, so it is not safe to retry")
	errInconclusive = errors.New("the request was retried, and the outcome of the first attempt is unknown")
)

// sharedFailure is the error of a command that several requests have shared, if any one of their keys may have
// caused it. It does not wrap the server's error, because it must not count as the result of any request.
type sharedFailure struct{ serverErr error }

func (f sharedFailure) Error() string {
	return "the batched command containing this request failed: " + f.serverErr.Error()
}

func isSharedFailure(result wire.Result) bool {
	_, isShared := result.Err.(sharedFailure)
	return isShared
}

func isEncodingFailure(result wire.Result) bool {
	return wire.IsUnknownScript(result) || isSharedFailure(result)
}

// HasEncodingFailure reports whether any request might succeed with a different [Encoding]: either the server lacked
// its script, or it shared a command that may have failed because of another request's key.
func HasEncodingFailure[C any](entries []Entry[C]) bool { return anyResult(entries, isEncodingFailure) }

// Resend is the part of a batch that is sent again: the failed requests, and later requests for the same keys. It never
// includes a request that is not safe to repeat, and it replaces a handoff with a plain release.
type Resend[C any] struct {
	// Entries is the batch for the next pass. It holds new entries, in their original order and without results.
	Entries []Entry[C]
	// firstResults[i] points to the Result in the original batch that corresponds to Entries[i].
	firstResults []*wire.Result
}

// AfterEncodingFailure selects the requests to resend on the same connection, using the result of [NextEncoding].
func AfterEncodingFailure[C any](entries []Entry[C]) Resend[C] {
	return selectForResend(entries, isEncodingFailure)
}

// AfterBrokenConnection selects the requests to send again on a new connection (R6). A request that may have run and
// is not safe to repeat gets an error as its result.
func AfterBrokenConnection[C any](entries []Entry[C]) Resend[C] {
	needsResend := func(result wire.Result) bool { return !wire.HasResult(result) || wire.IsUnknownScript(result) }
	resend := selectForResend(entries, needsResend)
	for i := range entries {
		entry := &entries[i]
		if mayHaveRunUnseen(entry.Req, entry.Result) && !wire.IsSafeToRepeat(entry.Req.Op) {
			entry.Result = wire.Result{Err: errNotRepeatable}
		}
	}
	return resend
}

// selectForResend selects the entries whose results satisfy needsResend. It adds later requests for the same keys,
// because a resent acquire could otherwise run after its own release. Answered requests for other keys are left out,
// because a second run could harm the next holder.
//
// A request that is not safe to repeat is never selected. Even NOSCRIPT does not prove that it has not run, because an
// error has no receipt and may belong to another command (R21).
func selectForResend[C any](entries []Entry[C], needsResend func(wire.Result) bool) Resend[C] {
	var resend Resend[C]
	for i := range entries {
		entry := &entries[i]
		req := entry.Req
		mustPrecede := func(earlier Entry[C]) bool { return mustKeepOrder(earlier.Req, req) }
		if !needsResend(entry.Result) && !slices.ContainsFunc(resend.Entries, mustPrecede) {
			continue
		}
		if !wire.IsSafeToRepeat(req.Op) {
			continue
		}
		if req.Op == protocol.OpHandoff {
			// The waiter may have had the key and released it already. A second handoff would give out the same
			// value twice (R6).
			release := *req
			release.Op = protocol.OpRelease
			req = &release
		}
		resend.Entries = append(resend.Entries, Entry[C]{Call: entry.Call, Req: req})
		resend.firstResults = append(resend.firstResults, &entry.Result)
	}
	return resend
}

// mustKeepOrder reports whether the result of a request may depend on an earlier request. Keys are compared by prefix,
// because a semaphore request has only the common prefix of its slots' keys. An earlier request for the whole node has
// an empty key, and therefore precedes every request that has a key.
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

// MergeResults copies the results of r.Entries into the original batch, with two exceptions. A first result that
// reports a change, such as a deleted key, is kept if the second attempt was answered. A second result that may be an
// effect of the unanswered first attempt, such as a release that finds no key, is replaced with an error.
func (r Resend[C]) MergeResults() {
	for i, entry := range r.Entries {
		first := r.firstResults[i]
		second := entry.Result
		switch {
		case wire.IsUnrepeatable(entry.Req.Op, *first) && wire.HasResult(second):
			// The first result reports the change, which the second run has found already made.
		case mayHaveRunUnseen(entry.Req, *first) && wire.MayFollowOwnChange(entry.Req, second):
			*first = wire.Result{Err: errInconclusive}
		default:
			*first = second
		}
	}
}

// mayHaveRunUnseen reports whether a request may have changed something that its result does not show. This happens if
// its reply was lost, or if its script failed halfway because of another request.
//
// For a repair, every error counts, because the error may belong to another command (R21) and a restored key must never
// count as a vote in the round that restored it (R12).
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
	return wire.IsUnknownScript(result)
}
