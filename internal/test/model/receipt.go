package model

import (
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// WithReceipt returns the result of a command, given the answer to each of its requests, as receipt.lua does. It may
// change answers.
func WithReceipt(receipt wire.Receipt, c wire.Command, answers []any) any {
	isList := wire.TakesSeveralLocks(c.Op)
	switch {
	case receipt == wire.NoReceipt:
	case !isList:
		return []any{int64(receipt), answers[0]}
	case areUsualGrants(c, answers):
		answers[0] = int64(receipt)
	default:
		for i, answer := range answers {
			answers[i] = []any{int64(receipt) - int64(i+1), answer}
		}
	}
	if isList {
		return answers
	}
	return answers[0]
}

func areUsualGrants(c wire.Command, answers []any) bool {
	for i, answer := range answers {
		var proposal int64
		if c.Rules.Fencing {
			proposal = int64(c.Requests[i].Token)
		}
		isProposedToken := c.Op == protocol.OpAcquire && answer == proposal
		isYes := (c.Op == protocol.OpExtend || c.Op == protocol.OpRelease) && answer == resultYes
		if !isProposedToken && !isYes {
			return false
		}
	}
	return true
}
