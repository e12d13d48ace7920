package waiting

import "slices"

// Fair calls for the permits of a semaphore take no handoffs (R14). Concurrent handoffs reach the nodes in different
// orders, so they either name their recipients from old views or split between waiters. Both lose the order of the queue.
//
// Such a call wins its permit in a round instead, and its entry stays on the nodes until then. Only Fair calls near the head
// of the queue get a turn, sets included; see MaxSlotsAheadOfFair in package protocol. The next waiters are offered slots by the
// poll that removes the winner's entry, so that poll starts at once.

// isFairForPermit reports whether the call is Fair and wants one of several permits. The permit of a semaphore that has
// only one is handed off as a lock is, because its handoffs cannot overlap.
func (c *Call) isFairForPermit() bool {
	return c.Fair && c.Kind == Single && c.Topics[0].hasSeveralSlots()
}

// awaitsPollAfterFairTurn reports whether the entry is that of a Fair call for a permit, and the call is in its round or is
// being removed from the nodes. An offer to such an entry needs no poll of its own, because the removal tells the next
// waiters. A further poll could delay the Locker's next round, which may have to wait for its batch.
func (e *queueEntry) awaitsPollAfterFairTurn() bool {
	if !e.call.isFairForPermit() {
		return false
	}
	if e.call.state == callDeparted {
		return e.agent.pollState != pollIdle && !slices.Contains(e.agent.waiterIDsToRemove, e.waiterID)
	}
	return e.call.state == callAttempting
}
