// Package transport sends requests to one Redis master, and guarantees each a timely reply.
//
// # Structure
//
// A [Node] schedules requests: it owns the queues, the batches in flight, the workers and the timers. Subpackages own
// the rest of its state, and none of them imports this package:
//
//   - upstream makes connections and decides which server may vote. It shares the Node's mutex, and calls the Node
//     through upstreamadapter.go. The Node triggers its periodic server check (monitor.go).
//   - pipeline turns a batch into commands, and selects the requests that may be sent again.
//   - ledger tracks unanswered acquires, and the releases that must be retried.
//   - health implements the circuit breaker, and decides which status changes to report to the application.
//
// The state that all nodes of one Locker share is in package nodeapi/peers.
//
// The queues and timeouts are not packages of their own, because scheduling depends on the kind of request: renewals
// overtake other requests, releases precede acquires, and some requests must be the only ones in flight.
//
// # The path of a request
//
// [Node.Send] wraps a request in a call and queues it (send.go, queues.go). A worker goroutine takes a batch of calls
// from the queues (worker.go, batch.go), sends it as one pipeline, and waits for the results (roundtrip.go). Calls
// that arrive meanwhile form the next batch. All batches use one connection, so requests stay in order without a lock
// per key, and a busy node gets larger batches instead of more connections. The results become replies (finish.go).
// A caller that has nothing else to wait for may do the work of an idle worker itself (direct.go).
//
// The batches in flight form the window, which preserves their order (window.go). It contains one batch, unless the
// latency is so high that calls should not wait for the previous reply (pace.go). [Node.Rest] closes the connection of
// an unused Node and stops its goroutines until the next request (rest.go).
//
// # Failures
//
//   - A timer, not the worker, fails the calls whose node timeout has passed, so a client library that hangs blocks no
//     caller (deadlines.go, timeout.go, R7).
//   - If the sender cannot proceed without this node's reply, the call waits up to a longer limit, the stall timeout
//     (stall.go).
//   - After the stall timeout, or a few failed batches, the circuit breaker opens. Requests then fail immediately until
//     a probe reaches the server (probe.go), or the process has been frozen (freeze.go).
//   - A release whose effect is uncertain is retried in the background (release.go, R5), and immediately before Close
//     (flush.go). So is a release that a failover may have undone (recentreleases.go).
//   - A batch that finds its old connection closed is repeated once on a new one (repeat.go, R6).
//   - A result without its command's random ID, the receipt, counts as a broken connection (receipts.go, R21).
//   - [upstream.Facts.IsPermanent] decides whether callers give up after an error.
//
// # Shards
//
// With best effort, a whole cluster or a Ring is one node of a Locker. A [Router] then gives each shard a Node of its
// own, so that a shard that fails delays only its own keys (router.go, shard.go).
//
// # Locking
//
// Node.mu guards the state of a Node, including its state in upstream, ledger and health; [upstream.Facts] needs no mutex.
// The suffix Locked marks the methods of Node, worker and upstream whose caller must hold Node.mu. Types that have no
// access to the mutex, such as deadlines and sendQueues, omit the suffix but are guarded too.
//
// The lock order is Router.shardsMu, Node.mu, and then the mutexes of peers.
// Callbacks run after Node.mu is released (callbacks.go), except for Node.onWake, shardHooks.onSilence and
// Options.IsOwnerReady.
package transport
