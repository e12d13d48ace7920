package transport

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

func needsOtherEncoding(result wire.Result) bool {
	return isUnknownScript(result) || isSharedFailure(result)
}

// anyResult reports whether a condition holds for the result of any of the calls.
func anyResult(calls []sentCall, condition func(wire.Result) bool) bool {
	return slices.ContainsFunc(calls, func(sent sentCall) bool { return condition(sent.result) })
}

// resend is the part of a batch that is sent again.
type resend struct {
	// calls receive the new results.
	calls []sentCall
	// firstResults points to the result so far of each of the calls.
	firstResults []*wire.Result
}

// selectForResend returns the requests for whose results isOpen is true, and the later ones about the same keys.
// The latter keep the order: otherwise a resent acquire could run after its own release. Answered requests about
// other keys are left alone, because a second run could harm the next holder. A request that is not safe to
// repeat is never sent again. Not even NOSCRIPT proves that it has not run, since an error has no receipt (R21).
func selectForResend(calls []sentCall, isOpen func(wire.Result) bool) resend {
	var again resend
	for i := range calls {
		first := &calls[i]
		req := first.req
		mustPrecede := func(earlier sentCall) bool { return mustKeepOrder(earlier.req, req) }
		if !isOpen(first.result) && !slices.ContainsFunc(again.calls, mustPrecede) {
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
		again.calls = append(again.calls, sentCall{call: first.call, req: req})
		again.firstResults = append(again.firstResults, &first.result)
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

// mergeResults stores the new results among those of the batch, unless they would misreport what a request has done.
func (r resend) mergeResults() {
	for i, sent := range r.calls {
		first := r.firstResults[i]
		second := sent.result
		switch {
		case wire.IsUnrepeatable(sent.req.Op, *first) && wire.HasResult(second):
			// The first result reports the change, which the second run has found already made.
		case mayHaveRunUnseen(sent.req, *first) && wire.MayFollowOwnChange(sent.req, second):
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
