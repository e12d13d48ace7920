// Package transport carries requests to one Redis master, and guarantees each a timely reply.
//
// # The way of a request
//
// [Node.Send] wraps a request in a call and queues it (send.go). A worker goroutine takes a batch of calls from the
// queue (worker.go, batch.go), sends it as one pipeline, and waits for the results (roundtrip.go, pipeline.go). Calls
// that arrive meanwhile form the next batch. All batches use one connection, so requests stay in order without a lock
// per key, and a busy node gets larger batches instead of more connections. The results become replies (finish.go).
// A caller that has nothing else to wait for may do the
// work of an idle worker itself (direct.go).
//
// The batches in flight form the window, which keeps their order (window.go). It has one batch, unless the server is so
// far away that calls should not wait for the previous reply (pace.go).
//
// # Failures
//
// A timer, not the worker, fails the calls whose node timeout has passed, so a client library that
// hangs blocks no caller (timeout.go, R7). A call that its sender cannot do without waits longer, for a server
// that has only stalled (stall.go). After that time, or a few failed batches, the circuit breaker opens:
// requests fail at once until a probe reaches the server again (breaker.go, probe.go). A release whose effect
// is uncertain is repeated in the background (release.go, R5), and at once before Close (flush.go). So is one that a
// failover may have undone (recentreleases.go). A batch that finds its
// old connection closed is repeated once on a new one (repeat.go, R6). A result without its command's receipt counts as a
// broken connection (receipts.go, R21). upstream.Facts.IsPermanent decides whether callers
// give up after an error, and status.go what the user is told. A Node that nobody needs can rest (rest.go).
//
// # Which server votes
//
// Package upstream makes the connections, and learns from the replies. It acts on the Node only through line.go.
//
// # Shards
//
// With best effort, a whole cluster or a Ring is one node of a Locker. A [Router] then gives each shard a Node of its
// own, so that a shard that fails delays only its own keys (router.go, shard.go).
//
// # Locking
//
// One mutex guards the state of a Node, and the names of methods that need it end in Locked.
// Callbacks never run under that mutex. They are collected, and run after it is released.
package transport
