package wire

import "github.com/quorumlock/redlock/internal/protocol"

// ParsePlainGrant is [ParseReply] for the usual result of an Acquire or a Release: a grant, which has at most a token. ok is
// false for any other operation or result.
func ParsePlainGrant(op protocol.Op, result Result) (token uint64, ok bool) {
	number, isNumber := result.Value.(int64)
	switch {
	case !isNumber || result.Err != nil:
		return 0, false
	case op == protocol.OpAcquire:
		return uint64(number), true
	}
	return 0, op == protocol.OpRelease && result.Value == resultYes
}
