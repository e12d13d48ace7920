package nodeclock

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Sample pairs the time in a node's latest reply to a poll with the local time of that poll. A lock's validity
// normally counts from the request that acquired it. A key that is handed off has no such request, so its
// validity is computed from a Sample. The zero Sample means that the node has not replied yet.
type Sample struct {
	// PollStart is the local time before the poll was sent.
	PollStart time.Time
	// NodeMicros is the node's time in the reply, in µs, or 0 before the first reply.
	NodeMicros uint64

	// repliedAt is the local time at which the reply arrived.
	repliedAt time.Time
	// holder is the value that the lock's key held when the node replied. It is empty for a semaphore.
	holder string
	// clockLastSetBackAt is the local time at which a reply last showed that the node's clock had been set back.
	clockLastSetBackAt time.Time
	// firstRepliedAt is the repliedAt of the node's first Sample.
	firstRepliedAt time.Time
	// unprovenSetBack is how far the node's clock has fallen behind the starts of the polls since clockLastSetBackAt. Slow
	// requests would explain that, but so would steps of the clock.
	unprovenSetBack time.Duration
}

// maxUnprovenSetBack is the sum above which a clock counts as set back. That costs only the present waiters a round trip,
// whereas a sum that went on growing would cost all later ones too.
const maxUnprovenSetBack = 500 * time.Millisecond

// NextSample returns the Sample for a node's reply to a poll that started at pollStart. Comparing the
// reply with the node's previous Sample shows whether the node's clock was set back in between.
func (e *Estimator) NextSample(now time.Time, previous Sample, pollStart time.Time, reply *protocol.Reply) Sample {
	next := Sample{
		PollStart:          pollStart,
		NodeMicros:         reply.Now,
		repliedAt:          now,
		holder:             reply.Holder,
		clockLastSetBackAt: previous.clockLastSetBackAt,
		firstRepliedAt:     now,
	}
	if previous.NodeMicros == 0 {
		return next
	}
	next.firstRepliedAt = previous.firstRepliedAt
	elapsed := pollStart.Sub(previous.repliedAt)
	elapsedOnNode := previous.nodeTimeUntil(reply.Now)
	betweenStarts := pollStart.Sub(previous.PollStart)
	// A clock that runs fast makes up for a part of a step.
	carriedOver := max(previous.unprovenSetBack, e.Tolerance(betweenStarts.Abs()))
	next.unprovenSetBack = carriedOver + betweenStarts - elapsedOnNode
	isProven := elapsedOnNode < elapsed-e.Tolerance(elapsed.Abs())
	if isProven || next.unprovenSetBack > maxUnprovenSetBack {
		next.clockLastSetBackAt = now
		next.unprovenSetBack = 0
	}
	return next
}

// nodeTimeUntil returns the time from the sample to another reading of the same node's clock. The
// result is negative if that reading is earlier than the sample.
func (s Sample) nodeTimeUntil(nodeMicros uint64) time.Duration {
	return time.Duration(int64(nodeMicros-s.NodeMicros)) * time.Microsecond
}

// Handoff describes one node's message that it has handed a key to a waiter.
type Handoff struct {
	// Value is the value that the node stored in the key.
	Value string
	// NodeMicros is the node's time at the handoff, in µs.
	NodeMicros uint64
	// TTL is the TTL that the node gave the key.
	TTL time.Duration
	// IsPermit is true if the key is a slot of a semaphore, for which polls report no holder.
	IsPermit bool
	// EntryCreated is the local time at which the waiter's queue entry was created. The handoff cannot be older,
	// because until then nobody knew the waiter's random value.
	EntryCreated time.Time
}

// ValidFrom returns a local time from which a key that was handed off lives for at least a TTL on
// the node that the sample belongs to. ValidFrom returns the zero time if the key may be gone already.
// The result must not be relied on if it is more than a quarter of the TTL ago.
//
// Counting from the arrival of the message would be wrong: a delayed message would make the lock
// valid for longer than the node keeps the key. What is certain is that the node's clock showed
// sample.NodeMicros at some moment after the poll started. A key that was set after that moment
// lives for a TTL from the start of the poll. A key that was set earlier has already used up the
// difference. If the node's clock may have been set in the meantime, only the creation time of the
// queue entry can be relied on.
func (e *Estimator) ValidFrom(now time.Time, sample Sample, handoff Handoff) time.Time {
	afterPoll := sample.nodeTimeUntil(handoff.NodeMicros)
	if !handoff.IsPermit && sample.NodeMicros > 0 && afterPoll < 0 && sample.holder != handoff.Value {
		return time.Time{} // A poll after the handoff found another value in the key.
	}
	// A step back prolongs a key that lives, but makes one that has expired look new. No call keeps a key that is older than a
	// quarter of its TTL, so a step below half is harmless. A slow reply can hide a larger one, and so can a late first reply.
	beforeFirstReply := sample.firstRepliedAt.Sub(handoff.EntryCreated)
	mayHideLargeStep := max(sample.unprovenSetBack, beforeFirstReply) >= handoff.TTL/2
	sincePoll := now.Sub(sample.PollStart)
	wasSetForward := afterPoll > sincePoll+e.Tolerance(sincePoll)
	mayBeSetBack := mayHideLargeStep || !sample.clockLastSetBackAt.Before(handoff.EntryCreated)
	validFrom := sample.PollStart.Add(min(afterPoll, 0))
	if sample.NodeMicros == 0 || wasSetForward || mayBeSetBack || validFrom.Before(handoff.EntryCreated) {
		return handoff.EntryCreated
	}
	return validFrom
}
