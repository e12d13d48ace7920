// Package quorum implements the decision logic of a quorum-based lock: whether a request succeeded, how long the lock
// is valid, and on which nodes its value must be released or restored. The package performs no I/O, starts no
// goroutines and never reads the clock. Callers pass in replies and timestamps, and receive decisions and the next
// requests to send.
//
// A [Round] counts the votes for one request sent to all nodes, and decides the outcome as early as possible. A round
// is won if a majority grants the request in time. A [Claim] tracks one lock value across all of its rounds, from the
// initial request to the release, and records which nodes may store it.
//
// The rules follow the Redis documentation on distributed locks
// (https://redis.io/docs/latest/develop/use/patterns/distributed-locks/).
package quorum

import (
	"math"
	"time"
)

// Vote is the reply of one node in one round.
type Vote uint8

const (
	// Pending indicates that the request was sent and the node has not replied yet. Any reply is still possible.
	Pending Vote = iota
	// Granted indicates that the node confirmed that it stores the requested value.
	Granted
	// Refused indicates that the node reported that it does not store the requested value.
	Refused
	// Unknown indicates that the node did not reply or that its reply cannot be trusted. The vote never counts toward a
	// majority. Because the node may have stored the value, the value is always released on that node.
	Unknown
)

// String returns the name of the vote in lower case, such as "granted".
func (v Vote) String() string {
	return [...]string{"pending", "granted", "refused", "unknown"}[v]
}

// Majority returns the quorum size for n nodes: the smallest number of votes for which any two quorums overlap. n must
// be the number of configured nodes, not the number of nodes that respond.
func Majority(n int) int { return n/2 + 1 }

// Drift returns the clock drift allowance, which is subtracted from a lock's validity because the clocks of the holder
// and the nodes may run at slightly different rates. The result is factor times ttl, plus 2 ms to account for the
// precision of key expiry in Redis.
func Drift(ttl time.Duration, factor float64) time.Duration {
	return time.Duration(math.Ceil(float64(ttl)*factor)) + 2*time.Millisecond
}
