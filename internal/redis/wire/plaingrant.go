package wire

import "github.com/quorumlock/redlock/internal/protocol"

// ParsePlainGrant is [ParseReply] for the usual result of an Acquire, an Extend or a release: a grant, which has at most a
// token. ok is false for any other operation or result.
func ParsePlainGrant(req *protocol.Request, result Result, rules *protocol.Rules) (token uint64, ok bool) {
	isUsual := result.Value == usualGrant{}
	switch {
	case result.Err != nil:
		return 0, false
	case req.Op == protocol.OpAcquire && isUsual && rules.Fencing:
		return req.Token, true
	case req.Op == protocol.OpAcquire:
		number, isNumber := result.Value.(int64)
		return uint64(number), isUsual || isNumber
	case req.Op == protocol.OpExtend, protocol.IsRelease(req.Op):
		return 0, isUsual || result.Value == resultYes
	}
	return 0, false
}
