package wire

import (
	"math/rand/v2"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Receipt is a random number that names one command to one node. The script returns it with the result; see
// receipt.lua. So a result that a hook, a proxy or a client library gives to another command counts for nothing (R21).
// The value of a lock would not do, because all its renewals have the same, on all nodes.
//
// A Receipt has 48 random bits and is far below zero. So Lua holds it exactly, and no other number of a result is like it.
type Receipt int64

// NoReceipt asks a script for its bare result, which cannot be checked. It is for commands whose results are no votes.
const NoReceipt Receipt = 0

const receiptCount = 1 << 48

// NewReceipt draws a Receipt.
func NewReceipt() Receipt { return Receipt(-receiptCount - rand.Int64N(receiptCount)) }

// word returns the Receipt as the last word of a command.
func (r Receipt) word() any {
	if r == NoReceipt {
		return ""
	}
	return int64(r)
}

// matches reports whether an element of a result is this Receipt.
func (r Receipt) matches(element any) bool { return element == int64(r) }

// usualGrant is the value of a Result if the script has said that all its locks have the usual grant: the proposed token
// for an acquire, and resultYes for the others. No client library can return this type.
type usualGrant struct{}

// Check takes the Receipt out of the result of a script that returns no list of locks. If the result has another or
// none, the error is [nodeerror.ErrStrayReply]. An error or a missing result is no vote, and stays as it is.
func (r Receipt) Check(result Result) Result {
	if result.Err != nil || result.Value == nil {
		return result
	}
	pair, _ := result.Value.([]any)
	if len(pair) != 2 || !r.matches(pair[0]) {
		return Result{Err: nodeerror.ErrStrayReply}
	}
	return resultOfElement(pair[1])
}

// CheckPart is Check for any operation. It returns the result for req, which is at this index among the count requests
// that share the command.
func (r Receipt) CheckPart(whole Result, req *protocol.Request, index, count int) Result {
	switch {
	case whole.Err != nil, whole.Value == nil, IsInfo(req.Op):
		return whole
	case req.Op == protocol.OpExtendMany:
		return r.checkBundle(whole, len(req.All))
	case TakesSeveralLocks(req.Op):
		return r.checkElement(whole, index, count)
	}
	return r.Check(whole)
}

// checkElement returns the result for one of the count locks of a list.
func (r Receipt) checkElement(whole Result, index, count int) Result {
	list, _ := whole.Value.([]any)
	switch {
	case len(list) != count:
		return Result{Err: nodeerror.ErrStrayReply}
	case r.matches(list[0]):
		return Result{Value: usualGrant{}}
	}
	receiptOfElement := r - Receipt(index+1)
	return receiptOfElement.Check(Result{Value: list[index]})
}

// checkBundle returns the result of an ExtendMany with count entries.
func (r Receipt) checkBundle(whole Result, count int) Result {
	if first := r.checkElement(whole, 0, count); first.Value == (usualGrant{}) {
		return first
	}
	entries := make([]any, count)
	for i := range entries {
		entry := r.checkElement(whole, i, count)
		if entry.Err == nodeerror.ErrStrayReply {
			return entry
		}
		entries[i] = entry.Value
	}
	return Result{Value: entries}
}

// resultOfElement returns an element of a list, which may be an error of the server, as a Result.
func resultOfElement(element any) Result {
	err, _ := element.(error)
	return Result{Value: element, Err: err}
}
