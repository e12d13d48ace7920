// Package nodeerror defines node errors, and adds explanations to Redis and network errors.
//
// An error is permanent if the node cannot vote until a setting is corrected, such as a wrong password. [Explain]
// recognises these errors and adds advice to their messages. All other errors are considered transient, so callers
// retry. The errors that [IsSessionFault] recognises are also transient if the node has worked before; package
// transport makes that decision.
package nodeerror

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Package node exports these errors, and documents them for users.
var (
	ErrTimeout      = errors.New("no answer within the node timeout")
	ErrDuplicate    = errors.New("redlock: two of the nodes are the same server")
	ErrReplica      = errors.New("is a replica: list its master instead")
	ErrConfig       = errors.New("redlock: configuration")
	ErrClientConfig = fmt.Errorf("%w", ErrConfig)
	ErrQuarantine   = errors.New("in quarantine")
	ErrWithdrawn    = errors.New("withdrawn before it was sent")
	ErrClosed       = errors.New("closed")
)

// These errors say why a node does not vote.
var (
	// ErrClientClosed means that the application has closed its Redis client while the node still uses it.
	ErrClientClosed = fmt.Errorf(
		"%w: the Redis client was closed: create a new client and Locker, and close the client only after the Locker",
		ErrClientConfig)
	// ErrStrayReply means that a result lacks the receipt of its command (R21).
	ErrStrayReply = errors.New("received a reply to a different request: check for a proxy or hook that reorders or " +
		"rewrites replies, or an OnConnect function that ignores a command's error")
	// ErrLayout is the ErrClientConfig of [LayoutMismatch]. It has the same text, and can be told apart by errors.Is.
	ErrLayout = fmt.Errorf("%w", ErrClientConfig)
	// ErrDataLost is the ErrQuarantine of a node that is new, has restarted or failed over, or was flushed.
	ErrDataLost = fmt.Errorf("%w: %s", ErrQuarantine, causeDataLoss)
	// ErrEvicted is the ErrQuarantine of a node that has evicted keys to free memory, and so may have
	// forgotten locks. Only evictions since its epoch (its membership record) was written count.
	ErrEvicted = fmt.Errorf("%w: %s", ErrQuarantine, causeEviction)
	// ErrNoValidEpoch is the ErrQuarantine of a node without a valid epoch (its membership record). A
	// client has yet to write one, which starts the quarantine.
	ErrNoValidEpoch = fmt.Errorf("the node has just joined or rejoined the fleet and is %w", ErrQuarantine)
	// ErrCatchingUp means that the node's quarantine is over, but the node does not vote yet. It must
	// first learn from the other nodes how high the fencing tokens are, and which long locks exist.
	ErrCatchingUp = errors.New(
		"the node has left quarantine and is catching up with the other nodes; if this persists, run redlock doctor")
	// ErrResumeInProgress means that another Resume is taking over the lock. If that Resume fails, it puts
	// the old value back.
	ErrResumeInProgress = errors.New("another Resume of this lock is in progress and may still fail: try again")
	// ErrRecentlyPromoted means that the node has a new master, while the old one may still grant locks.
	ErrRecentlyPromoted = errors.New("the server was recently promoted and the previous master may still grant " +
		"locks (with Sentinel or Redis Cluster, key eviction also causes this error)")
	// ErrEvictsUnguarded means that the node has evicted keys while the client's restart guard is off.
	// Without the guard there is no quarantine after which the node could vote again.
	ErrEvictsUnguarded = fmt.Errorf("%w: the node has evicted keys and may have lost locks: "+
		"wait until all previously held locks have expired or been released, "+
		"then either set maxmemory-policy noeviction, or add memory and run CONFIG RESETSTAT; %s",
		ErrConfig, BestEffortAdvice)
	// ErrNoReply means that the client library returned neither a reply nor an error.
	ErrNoReply = errors.New("the client returned no reply")
)

// These texts name the causes of a quarantine in errors.
const (
	causeDataLoss = "the node is new, or may have lost locks in a restart, failover or other data loss"
	causeEviction = "the node has evicted keys or was configured to evict them, and may have lost locks: add memory, " +
		"or set maxmemory-policy noeviction; " + BestEffortAdvice
)

// QuarantineAfterDataLoss returns the ErrQuarantine of a node that lost its data, with the time left.
func QuarantineAfterDataLoss(left time.Duration) error {
	return quarantineError{remaining: left, cause: causeDataLoss}
}

// QuarantineAfterEviction returns the ErrQuarantine of a node that evicted keys, with the time left.
func QuarantineAfterEviction(left time.Duration) error {
	return quarantineError{remaining: left, cause: causeEviction}
}

// quarantineError is an ErrQuarantine whose end is known.
type quarantineError struct {
	remaining time.Duration
	cause     string
}

// Left returns how much of the quarantine remained when the node replied.
func (q quarantineError) Left() time.Duration { return q.remaining }

func (q quarantineError) Unwrap() error { return ErrQuarantine }

func (q quarantineError) Error() string {
	// Whole seconds let a message merge the errors of nodes that started together. The time is rounded up, so that the
	// quarantine is over for a user who waits that long.
	roundedUp := (q.remaining + time.Second - 1).Truncate(time.Second)
	return fmt.Sprintf("%v for another %v: %s", ErrQuarantine, roundedUp, q.cause)
}

// WaitsOutLongLocks returns the ErrCatchingUp of a node that gets no copy of the long locks, for the reason obstacle.
// ttl is the longest TTL that those may have.
func WaitsOutLongLocks(ttl time.Duration, obstacle error) error {
	return longLockWaitError{ttl: ttl, obstacle: obstacle}
}

// IsWaitingOutLongLocks reports whether err is, or wraps, a result of [WaitsOutLongLocks].
func IsWaitingOutLongLocks(err error) bool { return errors.As(err, new(longLockWaitError)) }

type longLockWaitError struct {
	ttl      time.Duration
	obstacle error
}

func (longLockWaitError) Unwrap() error { return ErrCatchingUp }

func (e longLockWaitError) Error() string {
	return fmt.Sprintf("the node is catching up, but locks with a TTL above the MaxTTL cannot be copied to it, "+
		"so it is waiting up to %v for them to expire: %v",
		e.ttl.Round(time.Second), e.obstacle)
}

// LayoutChangeAdvice says how to change the number of nodes, voters or groups. It names no step, because a part of
// that procedure can give a lock two holders.
const LayoutChangeAdvice = "follow docs/operations.md#changing-nodes"

// LayoutMismatch returns the error for a client whose layout (listed) differs from the one that is stored on the
// node (recorded). space is that of the node.
func LayoutMismatch(recorded, listed protocol.Layout, space keyspace.NodeSpace) error {
	var fault string
	changed := "the number"
	switch {
	case recorded.Groups != listed.Groups:
		fault = fmt.Sprintf("use groups=%d, but this client uses groups=%d: "+
			"configure all clients with the same number of groups", recorded.Groups, listed.Groups)
	case recorded.Group != listed.Group:
		fault = fmt.Sprintf("assign it to group %d, but this client assigns it to group %d: "+
			"configure all clients with the same node order", recorded.Group, listed.Group)
		changed = "the order"
	case space.HashTag != "":
		fault = fmt.Sprintf("list %d nodes, but this client lists %d: configure all clients with the same nodes and "+
			"the same ?voters= (ClusterOptions.Voters)",
			recorded.N, listed.N)
	default:
		fault = fmt.Sprintf("list %d nodes, but this client lists %d: configure all clients with the same nodes",
			recorded.N, listed.N)
	}
	return fmt.Errorf("%w: other clients of this node %s; to change %s, %s", ErrLayout, fault, changed, LayoutChangeAdvice)
}

// ServerError is an error returned by the server, as opposed to a network or client error.
type ServerError interface {
	error
	RedisError()
}

// ServerReplied reports whether a command that ended with err was answered by the server. If it
// was not, the command may or may not have been executed.
func ServerReplied(err error) bool {
	return err == nil || errors.As(err, new(ServerError))
}

// ErrMiniredis is the reply to a request about the restart guard of miniredis.
var ErrMiniredis = errors.New("the server is miniredis, which does not support the restart guard, quarantine or MaxTTL")
