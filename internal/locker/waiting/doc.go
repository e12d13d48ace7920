// Package waiting decides which waiting call of a Locker goes next, and what to ask the nodes in the
// meantime (R13, R14, R15). It does no I/O and reads no clock: events and the current time go into a
// [Machine], and requests and wake-ups come out as [Effects].
//
// # Terms
//
//   - A topic is what calls wait for: a lock, or the permits of a semaphore. A lock is treated as a
//     semaphore whose only slot is 0.
//   - A queue entry represents one call at one topic. Each node keeps a queue of entries, sorted by
//     ticket. A ticket is the call's arrival time by the nodes' clocks.
//   - An agent manages all queue entries of one Locker at one topic. The agent keeps all of them in
//     local queues, and stores only the first few on the nodes.
//   - A poll is an agent's periodic request to all nodes. A poll refreshes the agent's entries on the
//     nodes, and reads which slots are free and who else waits.
//   - An offer is a node's message that a slot is free and that one of the agent's entries is first.
//   - A view is what an agent knows about one node from polls and offers.
//   - A turn is a call's permission to start a round, which is a broadcast that tries to acquire.
//   - A handoff is a release that gives the key directly to a waiter, and a grant is that key.
//
// # The life of a call
//
// [Machine.Arrive] creates the call's queue entries (agent.go). Their agents poll (poll.go) and keep
// the replies as views (poll_replies.go, view.go). The call is woken when a majority of the views
// shows that its turn has come (turns.go), or when a majority of the nodes has handed a key over
// (grants.go). The call then attempts to acquire, and reports the result with [Machine.AttemptFailed] or
// [Machine.Depart] (departure.go). A set needs its turn at several topics at once (sets.go).
//
// Other rules keep a free name from staying unused. A set reserves it only briefly (reservation.go) and
// then gives way (giveway.go). A waiter that does not take its turn is skipped (stalled.go). A call that
// is about to give up gets no turn (overload.go).
//
// A waiter may have died without the nodes knowing it. deadwaiters.go limits what is handed over to it.
// lostgrants.go finds the keys whose messages were lost. A holder of another library sends none (foreign.go).
//
// A turn that is given wrongly costs only a lost round, because the nodes vote on the round. Mutual
// exclusion depends only on grants.go, recipient.go and the validity that package nodeclock computes.
package waiting
