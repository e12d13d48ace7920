package broadcast

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Tally is a snapshot of the votes and replies that a broadcast has received.
type Tally struct {
	Outcome quorum.Outcome

	// Votes has the vote of each node.
	Votes []quorum.Vote

	// Replies has the reply of each node. A reply is zero if it has not arrived, or if the broadcast has
	// dropped it (DropPlainGrants).
	Replies []protocol.Reply

	// RepliedAt has the time at which the reply of each node was complete. Only GatherPages and GatherFirstPages set it.
	RepliedAt []time.Time

	group *Group
}

// Tally returns a snapshot of the broadcast.
func (b *Broadcast) Tally() Tally {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := Tally{
		Outcome: b.round.Outcome(),
		Votes:   make([]quorum.Vote, b.group.Size()),
		Replies: make([]protocol.Reply, b.group.Size()),
		group:   b.group,
	}
	copy(t.Replies, b.replies)
	for i := range t.Votes {
		t.Votes[i] = b.round.Vote(i)
	}
	return t
}

// TallyOf makes a Tally, without an outcome, from one reply of each node.
func (g *Group) TallyOf(replies []protocol.Reply) Tally {
	t := Tally{Votes: make([]quorum.Vote, g.Size()), Replies: replies, group: g}
	for i, reply := range replies {
		t.Votes[i] = reply.Vote
	}
	return t
}

// Count returns the number of nodes that have given this vote.
func (t Tally) Count(vote quorum.Vote) int {
	return Count(t.Votes, func(v *quorum.Vote) bool { return *v == vote })
}

// MajorityUnsent reports whether the request could not even be sent to a majority, as happens when the circuit
// breakers of too many nodes are open.
func (t Tally) MajorityUnsent() bool {
	return !IsMajority(t.Replies, func(r *protocol.Reply) bool { return r.Err == nil || r.Sent })
}

// MajoritySlotMoving reports whether a majority has rejected the request because the hash slot of its key is moving.
func (t Tally) MajoritySlotMoving() bool {
	return IsMajority(t.Replies, func(r *protocol.Reply) bool {
		return errors.Is(nodeerror.ForHashSlot(r.Err), nodeerror.ErrSlotMoving)
	})
}

// FailedPermanently reports whether a retry cannot succeed: so many nodes have a permanent fault that no
// majority is left.
func (t Tally) FailedPermanently() bool {
	return !IsMajority(t.Replies, func(r *protocol.Reply) bool { return !r.Permanent })
}

// TooFewVoted reports whether so many nodes have failed to vote that the others are no majority.
func (t Tally) TooFewVoted() bool {
	return len(t.Votes)-t.Count(quorum.Unknown) < quorum.Majority(len(t.Votes))
}

// NodeErrors returns an error for each node that could not vote. It leaves out nodes whose request was dropped
// because the outcome was already known.
func (t Tally) NodeErrors() []error {
	var nodeErrors []error
	for i, reply := range t.Replies {
		if reply.Err != nil && reply.Err != nodeerror.ErrWithdrawn {
			nodeErrors = append(nodeErrors, t.group.NodeError(i, t.group.explainedError(i, &reply)))
		}
	}
	return nodeErrors
}

// Explain returns an error that combines sentinel, a formatted reason, and the errors of the nodes.
func (t Tally) Explain(sentinel error, format string, args ...any) error {
	reasons := []error{fmt.Errorf(format, args...)}
	return errs.Detail(sentinel, append(reasons, t.NodeErrors()...)...)
}

// NoQuorumError returns the error for a broadcast on which too few nodes have voted.
func (t Tally) NoQuorumError() error {
	nodeCount := len(t.Votes)
	return t.Explain(errs.ErrNoQuorum, "%d of %d nodes did not vote (quorum is %d)",
		len(t.NodeErrors()), nodeCount, quorum.Majority(nodeCount))
}

// RoundError returns the error for a failed attempt to acquire or extend a lock. The outcome Won means here that a
// majority granted the lock, but that it expired before it could be used.
func (t Tally) RoundError() error {
	switch t.Outcome {
	case quorum.Held:
		return errs.Detail(errs.ErrHeld, t.NodeErrors()...)
	case quorum.Late, quorum.Won:
		tooLate := errors.New("the lock's validity expired before a quorum was reached")
		return errs.Detail(errs.ErrNoQuorum, append(t.NodeErrors(), tooLate)...)
	case quorum.NoQuorum:
		if 2*t.Count(quorum.Refused) == len(t.Votes) && !t.TooFewVoted() {
			return t.Explain(errs.ErrNoQuorum, "the lock is missing from half of the nodes")
		}
	}
	return t.NoQuorumError()
}

// TimeUntilFree returns the time until enough keys of other holders have expired for a majority to grant. It
// returns settings.Forever if the replies do not tell. A waiter then pauses for its usual backoff.
func (t Tally) TimeUntilFree() time.Duration {
	var expiries []time.Duration
	for i, vote := range t.Votes {
		reply := &t.Replies[i]
		reportsExpiry := (reply.Holder != "" || reply.ListsSlots) && reply.Left >= 0
		if vote == quorum.Refused && reportsExpiry {
			expiries = append(expiries, reply.Left)
		}
	}
	missingVotes := quorum.Majority(len(t.Votes)) - t.Count(quorum.Granted)
	if missingVotes < 1 || missingVotes > len(expiries) {
		return settings.Forever
	}
	slices.Sort(expiries)
	// The nodes round the remaining time down to milliseconds.
	return expiries[missingVotes-1] + time.Millisecond
}

// TimeUntilQuarantinesEnd returns the time until a majority of the nodes is out of quarantine, or 0 if a
// majority is out already.
func (t Tally) TimeUntilQuarantinesEnd() time.Duration {
	var quarantines []time.Duration
	for i, vote := range t.Votes {
		reply := &t.Replies[i]
		if vote == quorum.Unknown && errors.Is(reply.Err, nodeerror.ErrQuarantine) {
			quarantines = append(quarantines, reply.Left)
		}
	}
	notQuarantined := len(t.Votes) - len(quarantines)
	missingVotes := quorum.Majority(len(t.Votes)) - notQuarantined
	if missingVotes < 1 || quarantines == nil {
		return 0
	}
	slices.Sort(quarantines)
	return quarantines[missingVotes-1]
}

// Count returns for how many elements a condition holds.
func Count[T any](elements []T, condition func(*T) bool) int {
	count := 0
	for i := range elements {
		if condition(&elements[i]) {
			count++
		}
	}
	return count
}

// IsMajority reports whether a condition holds for a majority of the nodes. perNode has one element for
// each node.
func IsMajority[T any](perNode []T, condition func(*T) bool) bool {
	return Count(perNode, condition) >= quorum.Majority(len(perNode))
}
