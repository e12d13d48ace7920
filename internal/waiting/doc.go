// Package waiting decides which waiting call of a Locker goes next, and what to ask the nodes
// meanwhile (R13, R14, R15). It does no I/O and reads no clock: events and the time go into a
// [Machine], and requests and wake-ups come out as [Effects].
//
// # Terms
//
//   - A topic is what calls wait for: a name, or the permits of a semaphore. A name is treated as
//     a semaphore with the one slot 0.
//   - A place is one call in the queue of one topic. QueueEntries are ordered by their tickets.
//   - An agent acts for all places of the Locker at one topic.
//   - A poll is one request of an agent to all nodes. It keeps the agent's first places in their
//     queues, and reads what is free and who else waits.
//   - A view is what an agent knows of one node, from polls and from messages.
//   - A turn is the right to make a round. A grant is a key that nodes have handed over.
//
// # The way of a call
//
// [Machine.Arrive] gives the call its places (agent.go). Their agents poll (poll.go) and keep the
// answers as views (view.go). The call is woken when a majority of the views says that it is its
// turn (turns.go), or when a majority of the nodes has handed a key over (grants.go). It then makes
// an attempt, and the machine hears [Machine.Lost] or [Machine.Depart]. A set needs its turn at
// several topics at once (sets.go).
//
// A wrong turn costs a lost round and no more, since the nodes vote on it. Only grants.go and
// validity.go bear on exclusion.
package waiting
