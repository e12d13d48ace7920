package sim

import (
	"fmt"
	"slices"
	"syscall"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/node"
)

// This file implements the MixUp fault (R21). It never inspects receipts, the request identifiers that replies carry,
// because they differ between runs.

// These keys of Result.Seen count the mix-ups that have reached a client.
const (
	seenRepeatedReply  = "reply repeated"
	seenDroppedReply   = "reply dropped"
	seenShiftedBatch   = "read from a shifted connection"
	seenSwappedReplies = "replies swapped"
	seenSwappedResults = "results swapped in a list"
	seenStaleReply     = "stale reply"
	seenOtherNodeReply = "stale reply of another node"
	// seenWrongReplyTo is followed by a commandKind.
	seenWrongReplyTo = "wrong reply to "
)

// pastRepliesPerKind is the number of replies to each kind of command that are kept for use as stale replies.
const pastRepliesPerKind = 16

// commandKind is the operation of a script, INFO with its section, or the name of another command.
type commandKind string

// trackedReply is the reply to one command, with its origin.
type trackedReply struct {
	result node.Result
	kind   commandKind
	node   int
	// isList is true if the result has one element for each lock of the command.
	isList bool
}

// mixUp returns what the client reads in place of a batch's answers. A connection whose replies are out of step stays
// out of step after the fault, until the client closes it.
func (b *batch) mixUp(answers []node.Result) outcome {
	c := b.conn
	correct := b.track(answers)
	replies := slices.Clone(correct)
	dice := fault.NewDice(b.hash, 0)
	if c.master.mixUpFaults > 0 && dice.Float64() < mixUpRate(b.network.plan) {
		replies = b.corruptReplies(dice, replies)
	}
	b.network.remember(correct)
	if len(c.unread) > 0 {
		b.network.seen[seenShiftedBatch]++
	}
	c.unread = append(c.unread, replies...)

	var read outcome
	for _, expected := range correct {
		if len(c.unread) == 0 {
			// The connection breaks while the client waits for the reply that is missing.
			read.err = syscall.ECONNRESET
			break
		}
		if c.unread[0] != expected {
			b.network.seen[seenWrongReplyTo+string(expected.kind)]++
			b.mayLeaveKeys = true // To the client, the right reply is lost.
		}
		read.answers = append(read.answers, c.unread[0].result)
		c.unread = c.unread[1:]
	}
	return read
}

// mixUpRate returns the fraction of batches that a MixUp hits. A high rate misleads a majority in one round, whereas a
// low one lets clients get past the handshake, and to the later steps of a catch-up.
func mixUpRate(p fault.Plan) float64 { return []float64{0.1, 0.3, 0.8}[mix(p.Seed, 7, 4)%3] }

// track annotates each answer to the batch with its origin.
func (b *batch) track(answers []node.Result) (replies []*trackedReply) {
	for i, words := range b.commands {
		reply := &trackedReply{result: answers[i], kind: commandKind(fmt.Sprint(words[0])), node: b.conn.master.number}
		if command, isScript := wire.ParseCommand(words); isScript {
			reply.kind = commandKind(command.Op.String())
			reply.isList = wire.TakesSeveralLocks(command.Op)
		} else if words[0] == "info" {
			reply.kind = commandKind(fmt.Sprint("info ", words[1]))
		}
		replies = append(replies, reply)
	}
	return replies
}

// remember keeps replies for staleReply. It omits INFO server, because the run_id of another server looks like a
// misconfigured node list, which the library correctly rejects.
func (n *network) remember(replies []*trackedReply) {
	for _, reply := range replies {
		if reply.kind == "info server" {
			continue
		}
		past := append(n.pastReplies[reply.kind], reply)
		n.pastReplies[reply.kind] = past[max(0, len(past)-pastRepliesPerKind):]
	}
}

// corruptReplies introduces one error into the replies to a batch. It prefers errors that are rarely possible.
func (b *batch) corruptReplies(dice fault.Dice, replies []*trackedReply) []*trackedReply {
	seen := b.network.seen
	i := dice.IntN(len(replies))
	list, _ := replies[i].result.Value.([]any)
	switch {
	case replies[i].isList && len(list) > 1 && !dice.OneIn(4):
		seen[seenSwappedResults]++
		replies[i] = &trackedReply{result: node.Result{Value: withTwoSwapped(dice, list)}}
	case len(replies) > 1 && dice.OneIn(3):
		seen[seenSwappedReplies]++
		return withTwoSwapped(dice, replies)
	case len(replies) > 1 && dice.OneIn(3):
		seen[seenDroppedReply]++
		return slices.Delete(replies, i, i+1)
	case len(b.network.pastReplies[replies[i].kind]) == 0, dice.OneIn(4):
		seen[seenRepeatedReply]++
		return slices.Insert(replies, i, replies[i])
	default:
		replies[i] = b.network.staleReply(dice, replies[i])
	}
	return replies
}

// staleReply returns a random earlier reply to a command of the same kind, from any node and to any client.
func (n *network) staleReply(dice fault.Dice, correct *trackedReply) *trackedReply {
	stale := fault.Pick(dice, n.pastReplies[correct.kind]...)
	if stale.node == correct.node {
		n.seen[seenStaleReply]++
	} else {
		n.seen[seenOtherNodeReply]++
	}
	return stale
}

// withTwoSwapped returns a copy of a list in which two elements have changed places.
func withTwoSwapped[T any](dice fault.Dice, list []T) []T {
	order := dice.Perm(len(list))
	swapped := slices.Clone(list)
	swapped[order[0]] = list[order[1]]
	swapped[order[1]] = list[order[0]]
	return swapped
}
