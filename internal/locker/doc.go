// Package locker is the half of the library that works with all nodes at once. It sends requests to every node,
// counts the votes, and keeps track of held locks and waiting calls. This package has no code; its subpackages do.
//
// It is independent of Redis commands and client libraries. It reaches each server through the interface nodeapi.Node.
// Only its tests may import the other half, internal/redis. The tests in internal/test/structure enforce this.
//
// The main packages form layers. Each imports only packages further down:
//
//	engine         assembles a Locker from the parts below, and shuts them down
//	acquire        runs Lock, TryLock and similar calls: attempts, retries and deadlines
//	held           renews, expires and releases held locks
//	forceunlock    deletes the locks of other holders
//	waitqueue      does the I/O for calls that wait in the nodes' queues
//	stuck          logs a holder that keeps calls waiting for a long time
//	claim          tracks one lock value on the nodes, from its first request to its release
//	waiting        decides which waiting call is next, without I/O or a clock
//	subscriptions  routes the messages that the nodes publish
//	fleet          bootstraps nodes, brings them back after a quarantine, and maintains the MaxTTL
//	broadcast      sends one request to all nodes and collects the replies
//
// The remaining packages support them:
//
//	settings, errs, event  options and their validation; errors; events for observers
//	admission              limits the number of broadcasts in flight
//	tokens, freeslots      cache hints that save a round trip: the next fencing token, a free semaphore slot
//	bootclock              provides a clock that includes the time during which the machine was suspended
//
// To follow a Lock call, start in acquire. It creates a claim and broadcasts the request, and the public package quorum
// decides whether a majority has granted it in time. If so, held takes over the claim. Otherwise the claim is released,
// and the call retries or waits in waitqueue.
package locker
