// Package node provides low-level access to a single Redis or Valkey master that votes on locks.
//
// A [Node] accepts requests and replies to each with a vote. It enforces timeouts, detects when its server is down, and
// retries unconfirmed releases. Quorum decisions are left to the caller.
//
// Most applications need only package redlock. This package supports three advanced use cases:
//
//   - To use a client library other than go-redis, implement [Client] and [Conn].
//   - To wrap a node or replace the server, for example in a simulation, implement [Node]. Also implement [Listener] to
//     notify waiters. The [Op] constants document each request.
//   - To inspect a single server, create a [Redis] node with [New] or [NewClient].
//
// The plain data types are aliases of internal types. The documentation of each alias lists its fields and methods, all
// of which are covered by the [version policy].
//
// # Terminology
//
// A lock is stored as a key whose value identifies the holder. A writer holds or requests an exclusive lock, and a
// reader holds or requests a shared lock. A semaphore uses one key, called a slot, for each permit.
//
// Clients that wait for a lock are queued in the order of a number called a ticket. In a handoff, a released key is
// assigned directly to a waiter. A caller yields when it lets another waiter acquire a free key first.
//
// A fleet consists of all nodes and clients that share the same locks. The restart guard quarantines a node that may
// have lost locks, which prevents it from voting. Before it votes again, the node must catch up: a client queries the
// other nodes and sends the recovering node a token floor, the lower bound for its future fencing tokens.
//
// [version policy]: https://github.com/quorumlock/redlock/blob/main/docs/reference.md#version-policy
package node

import "github.com/quorumlock/redlock/internal/protocol"

// Node represents a single master.
//
// Send sends a request and returns without waiting for the reply. The node calls done exactly once, from any goroutine,
// possibly before Send returns. done must not block. If the server does not respond within the node's timeout, the vote
// is Unknown.
//
// A Release takes effect after any earlier Acquire, Resume, or Extend with Repair for the same value. If any of these
// requests received no reply, the node automatically retries the Release until the delayed request can no longer write
// the value.
type Node interface {
	// Addr identifies the node in errors and logs. It must not contain a password.
	Addr() string
	Send(req Request, done func(Reply))
}

// Request is a request to a single node. Each [Op] documents which of the following fields it uses:
//
//	Op           Op              the operation
//	Key          string          the full key, including its prefix; empty for node-level requests
//	Value        string          the random value that identifies the holder
//	TTL          time.Duration   the time to live to set, rounded up to milliseconds; for a release, the key's
//	                             maximum remaining lifetime, during which the release is retried
//	Token        uint64          the proposed fencing token, or the token of a held lock
//	Repair       bool            see Extend
//	Held         bool            see Leave
//	Other        string          the value that a Resume replaces, or an operation-specific argument
//	Next         string          the next holder of the key, or an operation-specific argument
//	Live         time.Duration   the lifetime of a queue entry or placeholder
//	Quarantine   time.Duration   see Settle
//	All          []Entry         see AcquireAll
//	Slots        int             the number of semaphore slots; 0 for a lock
//	FirstSlot    int             where to start listing free slots if there are more than 100 slots
//	Standing     Standing        see Acquire
//	Suffix       string          see Pass
//	QueueEntries []QueueEntry    see Poll
//	Wake         bool            see Poll
//	Announce     MessageKind     see Poll
//	Decided      <-chan struct{} optional; closed once the other nodes have decided the outcome, after which a
//	                             slow node may reply Unknown without sending the request
//
// A holder's Value begins with the 11-byte ID of its Locker. If the ID is followed by "~", the value belongs to a
// reader and the request applies to that reader's share of the lock: Acquire adds the reader, Release removes it, and
// Resume can downgrade an exclusive lock to a shared lock. The key of a semaphore slot consists of the semaphore's key
// prefix, ":", and the slot number.
//
// The Prepare() method of *Request encodes the arguments once, which avoids allocations when the request is copied for
// multiple nodes. Calling it is optional.
type Request = protocol.Request

// Reply is a node's response to a [Request]. The following fields may be set in any reply:
//
//	Vote      quorum.Vote   Granted, Refused or Unknown; any other value is treated as Unknown
//	Err       error         the reason for an Unknown vote
//	Sent      bool          false if the request was definitely not sent, so no release is required
//	Permanent bool          a retry will also fail, because of a wrong password, a missing permission, a
//	                        key of the wrong type, or a server that is a replica; replica, authentication
//	                        and TLS errors are not permanent if the node has worked before
//	Repeated  bool          the request was sent twice because a connection failed; the first copy may still
//	                        take effect, so a release is required even if the request was refused
//	Behind    bool          the quarantine has elapsed, but the node grants no requests until it catches up by
//	                        receiving a token floor in a Settle; the vote is Unknown
//	MaxTTL    time.Duration the node's MaxTTL, in replies to Mark, Survey and SetMaxTTL
//
// Each [Op] documents which of the remaining fields it sets:
//
//	Token        uint64        the node's token counter; if granted, the token this node issued for the lock
//	Holder       string        the value stored in the key
//	Left         time.Duration the key's remaining TTL; negative if it never expires
//	Now          uint64        the node's time in µs
//	Free         []int         up to 128 free slots, in ascending order
//	Repaired     bool          see Extend
//	Readers      []string      see Inspect
//	Key          string        see AcquireAll, Survey and Scan
//	Keys         []string      see Scan
//	State        State         see Survey, Scan and Extend
//	Identity     string        see Survey
//	First        bool          see Enter and Slots
//	QueueEntries []QueueEntry  see Poll
//	Handed       []Entry       see Poll
type Reply = protocol.Reply

// Entry is a key-value pair with the string fields Key and Value.
type Entry = protocol.Entry

// QueueEntry represents a waiter in a node's wait queue. It has the following fields:
//
//	Waiter string        the requested TTL in milliseconds, followed by "|" and the waiter's value
//	Ticket uint64        the sort key; lower tickets come first
//	Live   time.Duration the time until the entry expires; Poll removes an entry whose Live is 0
//
// The Value() method returns the waiter's value, and Before(other) reports whether the entry is ahead of another entry.
//
// A Ticket of 4e15 or more marks a watcher, which is a multi-lock request that has yielded to later waiters. A watcher
// does not block other waiters, and receives a [Free] message on each release. A node may instead treat a watcher as
// the last waiter in the queue, in which case the multi-lock takes longer to detect a release.
type QueueEntry = protocol.QueueEntry

// Standing is a string that determines whether an acquire request must yield to queued waiters even if the key is free.
// With the zero value, a writer never yields, and a reader yields only to a writer at the head of the queue.
type Standing = protocol.Standing

const (
	// Newcomer marks a caller whose turn has not yet come. The request is refused once the first waiter has been
	// waiting for 50 ms.
	Newcomer Standing = protocol.Newcomer
	// Trying is like Newcomer, except that the caller may overtake a multi-lock waiter until that waiter has been
	// waiting for 2 s.
	Trying Standing = protocol.Trying
	// InTurn marks a waiter whose turn has come. The request never yields to other waiters.
	InTurn Standing = protocol.InTurn
)

// State is a string that describes a node, as reported by [Survey]. See [EpochRecord] for the definition of an epoch.
type State = protocol.State

const (
	// Blank indicates that the node has no epoch and no keys that could be locks.
	Blank State = protocol.StateBlank
	// Valid indicates that the node is allowed to vote.
	Valid State = protocol.StateValid
	// Epoch indicates that the node has an epoch that is not valid for this client.
	Epoch State = protocol.StateEpoch
	// Keys indicates that the node has no epoch but contains keys that could be locks.
	Keys State = protocol.StateKeys
	// Evicted indicates that the node has no epoch, and may have evicted the epoch along with locks.
	Evicted State = protocol.StateEvicted
	// Replica indicates that the node is not a master.
	Replica State = protocol.StateReplica
	// More indicates that there are more keys to read. Repeat the request with Value set to the reply's Key.
	More State = protocol.StateMore
)

// Listener is a Node that can notify clients waiting for a key. It must support [Pass], as well as either [Poll] or
// both [Enter] and [Leave]. These operations are optional for other Nodes.
//
// If the first Poll shows that a Listener does not support the operation, the Locker falls back to sending Enter or
// Leave for each waiter, or [Slots] or [LeaveSlots] for a semaphore. In this fallback mode, the Locker sends Pass only
// for locks and always specifies the waiter in Next, and the Listener may ignore the Standing, Suffix and Held fields.
// Waiters are still served in order, but more slowly: each handoff requires an additional [Resume], and semaphore
// permits are acquired one at a time.
type Listener interface {
	Node
	// Listen subscribes to messages for the Locker with the given ID, which prefixes all of that Locker's values. It
	// calls onMessage for each message, and onStateChange whenever the subscription starts or stops working. The
	// callbacks must not block. Calling stop cancels the subscription without waiting for it to close. ok is false if
	// the node cannot send messages.
	Listen(id string, onMessage func(Message), onStateChange func(working bool)) (stop func(), ok bool)
}

// Message is a notification from a node to a Locker about a key and one of the Locker's values. It has the following
// fields:
//
//	At        uint64      the node's time in µs when the message was sent; delivery may be much later
//	Kind      MessageKind the event type
//	Key       string      the key of the lock or slot
//	Value     string      the value that the message refers to
//	Token     uint64      the fencing token that the node issued for a grant
//	Next      string      the Waiter field of the first queue entry; empty if the queue is empty or the key is
//	                      a semaphore slot
//	Rival     uint64      after a Pass with a Suffix, the ticket of the first waiter from another Locker, or 0
//	FreeSlots int         for Idle and LongIdle, the number of free slots; a lock has one slot
type Message = protocol.Message

// MessageKind is a string that identifies the event reported by a [Message].
// Nodes also publish kinds that have no constant here, so a node that wraps another should forward every message.
type MessageKind = protocol.MessageKind

const (
	// Granted reports that the key was handed off and now contains Value.
	Granted MessageKind = protocol.MessageGranted
	// Free notifies the first waiter that the key was released. Value is the waiter's value, and Next is the waiter's
	// name in the queue ([QueueEntry].Waiter).
	Free MessageKind = protocol.MessageFree
	// Waits notifies a lock's holder that the key has a waiter. Value is the holder's value, and Next identifies the
	// waiter.
	Waits MessageKind = protocol.MessageWaits
	// Idle notifies a multi-lock waiter that an earlier multi-lock waiter has reserved the lock or permits for the
	// maximum time allowed without acquiring them. Value is the notified waiter's value.
	Idle MessageKind = protocol.MessageIdle
	// LongIdle is like Idle, but is sent after a longer period, at which point even a Fair multi-lock yields.
	LongIdle MessageKind = protocol.MessageLongIdle
	// Forced reports that a Force request deleted the key, which contained Value.
	Forced MessageKind = protocol.MessageForced
)
