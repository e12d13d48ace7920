// Package quorum makes the decisions of a majority lock: whether a round is won or lost, how long a
// win is valid, and on which nodes a value must be released or repaired. The package does no I/O,
// starts no goroutine and reads no clock. Replies and times are arguments, and decisions and the next
// requests are results.
//
// A [Round] counts the votes on one request that was sent to all nodes, and decides as early as the
// votes allow. A [Claim] follows one lock value through all its rounds, from the first request to the
// release, and knows which nodes may store the value.
//
// The rules are those of the Redis page on distributed locks
// (https://redis.io/docs/latest/develop/use/patterns/distributed-locks/).
package quorum

import (
	"math"
	"time"
)

// Vote is the reply of one node in one round.
type Vote uint8

const (
	// Pending means that the request was sent and the node has not replied yet. Any reply may still come.
	Pending Vote = iota
	// Granted means that the node has replied that it holds the requested value.
	Granted
	// Refused means that the node has replied that it does not hold the requested value.
	Refused
	// Unknown means that the node did not reply, or that its reply cannot be trusted. The node may hold
	// the value, so the vote never counts toward a win, and the value is always released on that node.
	Unknown
)

// String returns the name of the vote in lower case, such as "granted".
func (v Vote) String() string {
	return [...]string{"pending", "granted", "refused", "unknown"}[v]
}

// Majority returns the smallest number of votes, out of n nodes, that two rounds cannot both have.
// The argument n must be the number of configured nodes, not the number of nodes that reply.
func Majority(n int) int { return n/2 + 1 }

// Drift returns the part of a TTL that does not count toward a lock's validity, because the clocks of
// the holder and the nodes may run at slightly different rates. The result is factor times the TTL,
// plus 2 ms for the precision of key expiry in Redis.
func Drift(ttl time.Duration, factor float64) time.Duration {
	return time.Duration(math.Ceil(float64(ttl)*factor)) + 2*time.Millisecond
}
