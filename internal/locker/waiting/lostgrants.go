package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// The message about a handoff can be lost, and only a poll then shows the key (R13). The agent recognises such a key by
// the entry that it was handed to. So it remembers the entries of departed calls, and keeps polling, until the nodes
// have answered. A value without an entry is left alone, since it may be that of a lock that was detached.

// recordGrantsFoundByPoll records the keys that a poll found handed off to this agent on node i. The
// messages about those handoffs may still be in transit, or may be lost.
func (a *agent) recordGrantsFoundByPoll(poll *Poll, i int) {
	reply := &poll.replies[i]
	found := reply.Handed
	if a.topic.isLock() && len(found) == 0 {
		// A node lists a lock only if the poll names its entry, which an earlier poll may have removed.
		found = []protocol.Entry{{Key: a.topic.Key, Value: reply.Holder}}
	}
	for _, handed := range found {
		addressee := a.machine.entriesByValuePrefix[protocol.Stem(handed.Value)]
		if addressee == nil || addressee.agent != a {
			continue
		}
		if grant := a.findOrCreatePendingGrant(addressee, handed); grant != nil {
			grant.Nodes[i].foundByPoll = true
		} else if known := addressee.grantsByValue[handed.Value]; known != nil {
			a.returnAgainIfOvertaken(known, poll)
		}
	}
}

// returnAgainIfOvertaken releases a grant once more if a poll has found it well after its return. The release has then
// reached that node before the handoff.
func (a *agent) returnAgainIfOvertaken(grant *trackedGrant, poll *Poll) {
	if !grant.wasReturned() || poll.startedAt.Sub(grant.returnedAt) < a.propagationGracePeriod() {
		return
	}
	grant.returnedAt = a.now()
	a.emitReturn(Return{Topic: a.topic, Grant: &grant.Grant, FollowsPoll: true})
}

// mayHaveUnseenGrant reports whether the last poll has failed, while a key that was handed off may still be on the
// nodes.
func (a *agent) mayHaveUnseenGrant() bool {
	return a.state == agentLostQuorum && a.now().Before(a.grantsExpireBy)
}

// forgetLongDeparted drops the entries of departed calls whose keys a poll would have shown by now. A holder may
// name a waiter for some time after its departure, if the holder's messages or requests are delayed.
func (a *agent) forgetLongDeparted() {
	seenUpTo := a.now()
	if seenUpTo.Before(a.grantsExpireBy) {
		seenUpTo = a.lastSuccessfulPollStart
	}
	a.forgetDepartedUpTo(seenUpTo.Add(-a.machine.maxEntryLifetime()))
}

// expectGrantsUntil records that a key which is handed to one of the agent's entries may live until the given time.
func (a *agent) expectGrantsUntil(expiry time.Time) {
	if expiry.After(a.grantsExpireBy) {
		a.grantsExpireBy = expiry
	}
}
