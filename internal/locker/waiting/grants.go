package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/waiting/nodeclock"
	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
	"github.com/quorumlock/redlock/internal/locker/waiting/timerheap"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Grant is a key that a majority of the nodes has handed off to this Locker.
//
// A holder hands its key off when it unlocks: each node replaces the holder's value with a new value
// and sends a message to the waiter's Locker. If a majority does so, that Locker has the lock. A
// grant is as good as a won round, because the nodes apply the same restart guard and issue tokens.
//
// Two rules keep handoffs safe (R13):
//
//   - Each value is given to at most one call. The stem of the value identifies the queue entry that
//     the grant is addressed to, and that entry remembers the value. A message for an entry that the
//     Machine has forgotten creates no grant.
//   - Validity never counts from the arrival of a message, because messages can be delayed. See
//     [nodeclock.Estimator.ValidFrom].
type Grant struct {
	// Key is the key that was handed off, and Value is the value that the nodes stored in the key.
	Key, Value string
	// TTL is the TTL that the nodes gave the key.
	TTL time.Duration
	// Nodes holds what each node has reported about the handoff, indexed by node.
	Nodes []NodeGrant
	// ValidFrom is the start of the validity: on a majority of the nodes, the key lives for a TTL from
	// then. If no such time is known, ValidFrom is zero and UsableUnchanged is false.
	ValidFrom time.Time
	// UsableUnchanged is true if the call can use the handed-off key as its lock right away. Otherwise the call
	// must first ask the nodes to replace the key's value. That gives the lock the call's own TTL and holder text,
	// and a new token.
	UsableUnchanged bool
}

// NodeGrant is what one node has reported about a Grant.
type NodeGrant struct {
	// MessageReceived is true if the node's message about the handoff has arrived.
	MessageReceived bool
	// Token is the fencing token that the node issued with the handoff. It is 0 if the message is too old to be a vote.
	Token uint64
	// Next is the ID of the next waiter in the node's queue, or "" if the node has named none.
	Next string

	// isTooOld is true if validFrom precedes the ValidFrom of the Grant.
	isTooOld bool
	// foundByPoll is true if a poll has found the granted value on the node.
	foundByPoll bool
	// validFrom is a local time such that the node keeps the key for at least a TTL after it. It is zero if the
	// key may be gone.
	validFrom time.Time
	// nodeMicros is the node's time at the handoff, in µs.
	nodeMicros uint64
	// otherLockersFirstTicket is the ticket (arrival time) of the node's first waiter from another Locker, or 0 if
	// there is none.
	otherLockersFirstTicket uint64
}

// IsVote reports whether the node's message is among the newest messages, which determine the validity of the Grant.
func (n NodeGrant) IsVote() bool { return n.MessageReceived && !n.isTooOld }

// trackedGrant tracks a key that was handed off to this Locker, from the first report of a node until the key is
// given to a call or released.
type trackedGrant struct {
	Grant
	// addressee is the queue entry that the releasing holder handed the key to.
	addressee *queueEntry
	// settled is true once the key has been given to a call, released or handed off again. That happens only once.
	settled bool
	// returnedAt is when the key was released or handed off again because no call took it. It is zero for any other key.
	returnedAt time.Time
	// mayBeDeleted is true if a ForceUnlock may have deleted the key since the handoff. The recipient must then replace
	// the value, which fails if the key is gone.
	mayBeDeleted bool
	// majorityTimer ends the wait for messages from a majority of the nodes, and any postponement after that.
	majorityTimer timerheap.Timer
}

func (g *trackedGrant) wasReturned() bool { return !g.returnedAt.IsZero() }

// handleGrantMessage handles the message that node i has handed a key to the addressee. The result is false if
// that key was already used or released, or belongs to another lock or semaphore. The value then either belongs to
// a held lock or must be released on that node.
func (a *agent) handleGrantMessage(i int, addressee *queueEntry, msg protocol.Message) bool {
	grant := a.findOrCreatePendingGrant(addressee, protocol.Entry{Key: msg.Key, Value: msg.Value})
	if grant == nil {
		if known := addressee.grantsByValue[msg.Value]; known == nil || known.wasReturned() {
			a.machine.pollAfterStrayGrant(msg.Key)
		}
		return false
	}
	if grant.Nodes[i].MessageReceived {
		return true
	}
	handoff := nodeclock.Handoff{
		Value:        msg.Value,
		NodeMicros:   msg.At,
		TTL:          grant.TTL,
		IsPermit:     !a.topic.isLock(),
		EntryCreated: addressee.createdAt,
	}
	grant.Nodes[i] = NodeGrant{
		MessageReceived:         true,
		Token:                   msg.Token,
		Next:                    msg.Next,
		validFrom:               a.machine.nodeClocks.ValidFrom(a.now(), a.viewsByNode[i].Clock, handoff),
		nodeMicros:              msg.At,
		otherLockersFirstTicket: msg.Rival,
	}
	if grant.messageCount() >= a.machine.majority() || a.machine.closed {
		a.settleOrPostponeGrant(grant)
	}
	if a.pendingGrantsHaveRemovedAllEntries() {
		// Wait for a round trip, because the remaining messages may still complete a grant.
		a.pollWithin(a.roundTrip)
	}
	return true
}

// pollAfterStrayGrant schedules polls after a node has handed off a key that no call can use. The handoff still
// removed this Locker's first entry from the node's queue, and a poll stores the entry again.
func (m *Machine) pollAfterStrayGrant(key string) {
	topics := []Topic{{Key: key}}
	if family, _, isSlot := keyspace.ParseSlot(key); isSlot {
		for topic := range m.agents {
			if topic.Key == family && !topic.isLock() {
				topics = append(topics, topic)
			}
		}
		// Sorting removes the random order of the map, so that a simulation is reproducible.
		slices.SortFunc(topics, func(a, b Topic) int { return a.Slots - b.Slots })
	}
	for _, topic := range topics {
		if m.HasWaiters(topic) {
			m.agents[topic].pollNowOrAfterHandoffBurst()
		}
	}
}

// handleSuccessorMessage records which waiter is next on node i for a key that is being handed to this entry. The
// result is false if no handoff with the message's value is in progress.
func (e *queueEntry) handleSuccessorMessage(i int, msg protocol.Message) bool {
	grant := e.grantsByValue[msg.Value]
	if grant == nil || grant.settled {
		return false
	}
	grant.Nodes[i].Next = msg.Next
	return true
}

// recordForceUnlock records that a node has deleted a value, which matters if its handoff is still in progress.
func (e *queueEntry) recordForceUnlock(value string) {
	if grant := e.grantsByValue[value]; grant != nil {
		grant.mayBeDeleted = true
	}
}

// findOrCreatePendingGrant returns the record of a handed-off key and value, and creates the record on first use. The
// result is nil if the key was already used or released, or is not the expected key.
func (a *agent) findOrCreatePendingGrant(addressee *queueEntry, handed protocol.Entry) *trackedGrant {
	if grant := addressee.grantsByValue[handed.Value]; grant != nil {
		if grant.settled || grant.Key != handed.Key {
			return nil
		}
		return grant
	}
	if _, inTopic := a.topic.slotOf(handed.Key); !inTopic {
		return nil
	}
	grant := &trackedGrant{
		Grant:     Grant{Key: handed.Key, Value: handed.Value, TTL: addressee.handoffTTL, Nodes: make([]NodeGrant, a.machine.cfg.Nodes)},
		addressee: addressee,
	}
	grant.majorityTimer.Fire = func() {
		a.readMissingRivalsFromViews(grant)
		a.deliverOrReturnGrant(grant)
	}
	a.machine.timers.Set(&grant.majorityTimer, a.now().Add(a.grantMajorityTimeout()))
	if addressee.grantsByValue == nil {
		addressee.grantsByValue = make(map[string]*trackedGrant)
	}
	addressee.grantsByValue[handed.Value] = grant
	a.pendingGrants = append(a.pendingGrants, grant)
	a.confirmHandoffSoon()
	return grant
}

// grantMajorityTimeout returns how long to wait for a majority of the nodes to confirm a handoff. The wait is
// longer while permits are handed off in quick succession. The releasing holder then names the recipient, so the
// nodes rarely disagree. A short wait would give back many keys whose messages are merely delayed by the load.
func (a *agent) grantMajorityTimeout() time.Duration {
	if a.handoffsMayOverlap() {
		return min(2*a.propagationGracePeriod(), a.machine.cfg.NodeTimeout)
	}
	return a.propagationGracePeriod()
}

// messageCount returns the number of nodes whose message about the grant has arrived.
func (g *trackedGrant) messageCount() int {
	return g.countNodes(func(n NodeGrant) bool { return n.MessageReceived })
}

// countNodes returns the number of nodes whose report about the grant satisfies the predicate.
func (g *trackedGrant) countNodes(predicate func(NodeGrant) bool) (count int) {
	for _, n := range g.Nodes {
		if predicate(n) {
			count++
		}
	}
	return count
}

// countNewestMessages sets ValidFrom to the latest time that a majority of the messages supports, and discards the
// votes and tokens of older messages. The recipient checks only the age of ValidFrom, so the node of an older message
// may since have lost its data and caught up without the token (R10).
//
// Counting from the oldest message would be safe too, but one slow node would then cost the handoff a round trip.
func (g *trackedGrant) countNewestMessages(majority int) {
	var validFrom []time.Time
	for _, n := range g.Nodes {
		if n.MessageReceived {
			validFrom = append(validFrom, n.validFrom)
		}
	}
	slices.SortFunc(validFrom, time.Time.Compare)
	g.ValidFrom = validFrom[len(validFrom)-majority]
	for i := range g.Nodes {
		if n := &g.Nodes[i]; n.MessageReceived && n.validFrom.Before(g.ValidFrom) {
			n.isTooOld = true
			n.Token = 0
		}
	}
}

// deliverOrReturnGrant gives a handed-off key to a waiting call. If no call should get the key, or too few nodes
// have it, the key is released or handed off again instead.
//
// A node whose message is missing still counts toward the majority if a poll has found the value there. Such a
// node never counts toward UsableUnchanged. The call then asks the nodes to replace the value, which is safe
// whatever has happened to the key in the meantime.
func (a *agent) deliverOrReturnGrant(grant *trackedGrant) {
	majority := a.machine.majority()
	recipient := a.chooseRecipient(grant)
	if recipient == nil || grant.countNodes(func(n NodeGrant) bool { return n.MessageReceived || n.foundByPoll }) < majority {
		a.returnGrant(grant)
		return
	}
	if grant.messageCount() >= majority {
		grant.countNewestMessages(majority)
		isValid := !grant.ValidFrom.IsZero() && !grant.mayBeDeleted
		grant.UsableUnchanged = isValid && a.grantFitsRecipientWithoutRewrite(grant, recipient)
	}

	recipient.removalCanWait = !a.mayLeaveEntryOnNodes(grant) || a.leftoverIsHarmless(recipient)
	a.markGrantSettledAndStopTracking(grant)

	slot := nodeview.AllSlots
	if !a.topic.isLock() {
		slot, _ = a.topic.slotOf(grant.Key)
	}
	a.machine.wakeForAttempt(Wakeup{Call: recipient.call, Reason: Handed, Grant: &grant.Grant}, slot)
	tookPlaceOfAddressee := grant.addressee.inLocalQueue() && !recipient.storedOnNodes
	tookPlaceOfLaterCall := a.callCount > 1 && a.hasLostItsPlace(recipient)
	if tookPlaceOfAddressee || tookPlaceOfLaterCall {
		// The handoff may have removed the entry of a call that still waits, and a poll restores the entry.
		a.pollNowOrAfterHandoffBurst()
	}
}

// settleOrPostponeGrant delivers or returns a grant that a majority has announced, unless the right recipient is not
// known yet. A postponed grant is settled by its timer at the latest.
func (a *agent) settleOrPostponeGrant(grant *trackedGrant) {
	call := grant.addressee.call
	switch {
	case a.machine.closed:
		a.deliverOrReturnGrant(grant)
	case a.topic.isLock() && call.Kind == Single && call.state == callAttempting:
		// This happens if the old holder unlocks just after a ForceUnlock. The attempt usually fails, and releasing the
		// key would cost the call its turn. But if the key is deleted again, this or another attempt can succeed.
		grant.mayBeDeleted = true
	case a.orderDependsOnMissingMessages(grant):
		// The next message repeats this decision.
	default:
		a.deliverOrReturnGrant(grant)
	}
}

// settleGrantsAfterAttempt reconsiders the grants that were postponed during the attempt of an entry's call.
func (a *agent) settleGrantsAfterAttempt(entry *queueEntry) {
	for _, grant := range slices.Clone(a.pendingGrants) {
		if grant.addressee == entry && !grant.settled && grant.messageCount() >= a.machine.majority() {
			a.settleOrPostponeGrant(grant)
		}
	}
}

// leftoverIsHarmless reports whether the entry of a call that receives a lock may stay on the nodes for a while. The
// next handoff then goes to that entry and serves the next local call, which must not have arrived much later.
func (a *agent) leftoverIsHarmless(recipient *queueEntry) bool {
	next := entryIn(recipient.listElement.Next())
	if !a.topic.isLock() || next == nil {
		return false
	}
	return next.call.StartedAt.Sub(recipient.call.StartedAt) <= maxOvertakingTime
}

// mayLeaveEntryOnNodes reports whether the nodes may still have the recipient's entry after a handoff. The handoff may
// have removed the leftover entry of an earlier recipient instead, or a poll may have stored the entry again.
func (a *agent) mayLeaveEntryOnNodes(grant *trackedGrant) bool {
	addressee := grant.addressee.call
	wentToLeftover := addressee.state == callDeparted && addressee.Acquired
	if wentToLeftover && a.topic.isLock() && a.callCount > 1 {
		return true
	}
	for i, n := range grant.Nodes {
		if n.MessageReceived && a.viewsByNode[i].Clock.NodeMicros >= n.nodeMicros {
			return true
		}
	}
	return a.pollState == pollInFlight
}

// returnGrant asks the owner of the Machine to release a grant or to hand the key to the next waiter.
func (a *agent) returnGrant(grant *trackedGrant) {
	a.markGrantSettledAndStopTracking(grant)
	grant.returnedAt = a.now()

	// A key is not handed off again while a local call tries to acquire the key. The key would come back for the
	// next local entry, and be handed off again, without end.
	slot, _ := a.topic.slotOf(grant.Key)
	handOff := grant.messageCount() >= a.machine.majority() && !a.isAttemptingSlot(slot)
	returned := Return{Topic: a.topic, Grant: &grant.Grant, HandOff: handOff}
	returned.FollowsPoll = !handOff || a.topic.isLock() && grant.addressee.inLocalQueue()
	if handOff && a.handoffsMayOverlap() {
		returned.Next = a.designateSuccessor(a.otherLockersWaiters(a.viewsByNode.Newest(), slot))
	}
	a.emitReturn(returned)
	if a.callCount > 0 {
		// The handoff removed one of the agent's entries, and a poll restores the entry.
		a.pollNowOrAfterHandoffBurst()
	} else {
		a.shutDownBy(a.now().Add(a.propagationGracePeriod()))
	}
}

// emitReturn completes the return of a grant, and adds it to the pending effects.
func (a *agent) emitReturn(unwanted Return) {
	// A node may have executed one more poll than it has answered.
	oldestRelevantPoll := a.now().Add(-a.machine.maxEntryLifetime() - a.machine.cfg.Heartbeat)
	unwanted.hadEntriesByNode = make([]bool, len(a.viewsByNode))
	for i, polledAt := range a.machine.lastAnsweredPollByNode {
		unwanted.hadEntriesByNode[i] = polledAt.After(oldestRelevantPoll)
	}
	a.machine.pendingEffects.Returns = append(a.machine.pendingEffects.Returns, unwanted)
}

// markGrantSettledAndStopTracking marks a handed-off key as used, so that no later message can give the key to
// another call.
func (a *agent) markGrantSettledAndStopTracking(grant *trackedGrant) {
	grant.settled = true
	a.machine.timers.Stop(&grant.majorityTimer)
	a.pendingGrants = slices.DeleteFunc(a.pendingGrants, func(other *trackedGrant) bool { return other == grant })

	entry := grant.addressee
	delete(a.chosenAsSuccessorAtByWaiterID, entry.waiterID)
	if grant.Value == entry.value {
		// A node hands off the entry's own value if the handoff has no suffix, or if the agent has lapsed there. A value
		// may be used only once (R1), so the entry continues with a new suffix.
		a.scheduleRemovalFromNodes(entry)
		afterSuffix := entry.value[protocol.StemLength+protocol.SuffixLength:]
		entry.setValue(protocol.Stem(entry.value) + a.machine.cfg.NewSuffix() + afterSuffix)
	}
}
