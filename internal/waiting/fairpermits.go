package waiting

// Fair calls for the permits of a semaphore take no hand-overs (R14). Concurrent hand-overs reach the nodes in different
// orders, so they either name their recipients from old views or split between waiters. Both lose the order of the queue.
//
// Such a call wins its permit in a round instead, and its entry stays on the nodes until it has. Only calls at the head of
// the queue get a turn; see MaxSlotsAheadOfFair in package protocol. The poll that removes a winner's entry makes the nodes offer
// slots to the next waiters, so that poll is never delayed.

// isFairForPermit reports whether the call is Fair and wants one of several permits. A single permit is handed over as a
// lock is, because its hand-overs cannot overlap.
func (c *Call) isFairForPermit() bool {
	return c.Fair && c.Kind == Single && c.Topics[0].Slots > 1
}

// awaitsPollAfterFairTurn reports whether the entry is that of a Fair call for a permit that has left the local queue, and
// the poll that tells the next waiters is yet to be answered. An offer to such an entry needs no poll of its own. That
// poll would delay the Locker's next round, because a connection carries one batch at a time.
func (e *queueEntry) awaitsPollAfterFairTurn() bool {
	if !e.call.isFairForPermit() {
		return false
	}
	return e.call.state == callAttempting || e.call.state == callDeparted && e.agent.pollState != pollIdle
}
