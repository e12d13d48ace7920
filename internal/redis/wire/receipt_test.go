package wire

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// A receipt is a random number that a script echoes, to prove which command a result belongs to. Either the whole
// result carries the receipt, or its i-th element carries the receipt minus i, counting from 1. want lists the votes
// for a command with two locks, where "stray" means ErrStrayReply.
func TestOnlyAMatchingReceiptCountsAsAVote(t *testing.T) {
	t.Parallel()
	receipt := NewReceipt()
	own := int64(receipt)
	other := int64(NewReceipt())
	refusal := list(5, "x")
	for name, c := range map[string]struct {
		result any
		want   string
	}{
		"all granted":              {list(own, 1), "granted granted"},
		"one refused":              {list(list(own-1, 1), list(own-2, refusal)), "granted refused"},
		"one error":                {list(list(own-1, errors.New("WRONGTYPE")), list(own-2, 1)), "unknown granted"},
		"one missing":              {list(nil, list(own-2, 1)), "unknown granted"},
		"no receipt":               {list(1, 1), "stray stray"},
		"zeros":                    {list(0, 0), "stray stray"},
		"no list":                  {own, "stray stray"},
		"too short":                {list(own), "stray stray"},
		"all granted to another":   {list(other, 1), "stray stray"},
		"the list of another":      {list(list(other-1, 1), list(other-2, 1)), "stray stray"},
		"swapped":                  {list(list(own-2, 1), list(own-1, refusal)), "stray stray"},
		"an element for the whole": {list(own-1, refusal), "stray stray"},
		"receipts without results": {list(list(own-1), list(own-2)), "stray stray"},
	} {
		whole := Result{Value: c.result}
		for _, op := range []protocol.Op{protocol.OpAcquire, protocol.OpExtend, protocol.OpExtendMany} {
			req := &protocol.Request{Op: op, All: make([]protocol.Entry, 2)}
			var votes []string
			for i := range 2 {
				reply := new(ParseReply(req, receipt.CheckPart(whole, req, i, 2), &protocol.Rules{}))
				if op == protocol.OpExtendMany {
					reply = protocol.ReplyForEntry(reply, i)
				}
				votes = append(votes, voteOrStray(reply))
			}
			require.Equal(t, fmt.Sprint(op, ": ", name), strings.Join(votes, " "), c.want)
		}
	}
}

func voteOrStray(reply *protocol.Reply) string {
	if reply.Vote == quorum.Unknown && errors.Is(reply.Err, nodeerror.ErrStrayReply) {
		return "stray"
	}
	return reply.Vote.String()
}

// A receipt is a random number that a script echoes, to prove which command a result belongs to. A result without the
// right receipt is rejected, except for INFO, which is not a script.
func TestEveryScriptNeedsItsReceipt(t *testing.T) {
	t.Parallel()
	for op := range protocol.Op(protocol.OpCount) {
		req := &protocol.Request{Op: op, All: make([]protocol.Entry, 1)}
		other := int64(NewReceipt())
		for _, value := range []any{int64(1), list(1), list(other), list(other, 1), "text"} {
			result := NewReceipt().CheckPart(Result{Value: value}, req, 0, 1)
			require.Equal(t, fmt.Sprint(op, " is stray with ", value), result.Err == nodeerror.ErrStrayReply, !IsInfo(op))
		}
	}
}

// usualGrant stands for a script's short reply that all locks in a batch were granted as requested.
func TestUsualGrantHasTheProposedTokenOnlyWithFencing(t *testing.T) {
	t.Parallel()
	req := &protocol.Request{Op: protocol.OpAcquire, Token: 7}
	grant := Result{Value: usualGrant{}}
	require.Equal(t, "with", ParseReply(req, grant, &protocol.Rules{Fencing: true}).Token, 7)
	require.Equal(t, "without", ParseReply(req, grant, &protocol.Rules{}).Token, 0)
}

// usualGrant stands for a script's short reply that a whole batch succeeded. A repair is a renewal that restores a
// missing key. If it is sent again, it may find the value that its first copy has set (R12).
func TestUsualGrantMayResultFromARepeatedRepair(t *testing.T) {
	t.Parallel()
	grant := Result{Value: usualGrant{}}
	for _, op := range []protocol.Op{protocol.OpExtend, protocol.OpExtendMany} {
		require.Equal(t, "may follow", MayFollowOwnChange(&protocol.Request{Op: op, Repair: true}, grant), true)
		require.Equal(t, "unrepeatable", IsUnrepeatable(op, grant), false)
	}
	require.Equal(t, "unrepeatable release", IsUnrepeatable(protocol.OpRelease, grant), true)
}

func TestGrantedExtendManyIsParsedWithoutAllocations(t *testing.T) {
	receipt := NewReceipt()
	req := &protocol.Request{Op: protocol.OpExtendMany, All: make([]protocol.Entry, 3)}
	whole := Result{Value: list(int64(receipt), 1, 1)}
	rules := new(protocol.Rules)
	allocations := testing.AllocsPerRun(100, func() { ParseReply(req, receipt.CheckPart(whole, req, 0, 1), rules) })
	require.Equal(t, "allocations", allocations, 0)
}

// ReplyForEntry relies on a reply being either Unknown as a whole, or complete.
func TestEntryWithoutAnExplicitGrantIsUnknown(t *testing.T) {
	t.Parallel()
	req := protocol.Request{Op: protocol.OpExtendMany, All: make([]protocol.Entry, 2)}
	for name, result := range map[string]any{
		"no result":     nil,
		"a bare grant":  resultYes,
		"an abstention": list("replica"),
		"no entries":    list(),
		"empty entry":   list(1, nil),
		"few entries":   list(1),
	} {
		reply := ParseReply(&req, Result{Value: result}, &protocol.Rules{})
		require.Equal(t, name, protocol.ReplyForEntry(&reply, 1).Vote, quorum.Unknown)
	}
}
