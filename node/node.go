// Package node talks to one Redis or Valkey master that votes on locks.
//
// A [Node] takes requests and answers each with a vote. It limits their time, notices when its
// server is down, and repeats releases that were not confirmed. It knows nothing of majorities.
//
// Most programs need only package redlock. This package is for three other uses:
//
//   - To use another client library than go-redis, implement [Client] and [Conn].
//   - To replace the server, as a simulation does, or to wrap a node, implement [Node], and
//     [Listener] if waiters are to be woken. The constants of type [Op] describe each request.
//   - To examine a single server, make a [Redis] with [New] or [NewClient].
//
// The plain data types are aliases of types that the library's internal packages share. The comment
// of each alias lists its fields and methods, all of which are covered by the version policy.
//
// Start with the types named above. The untyped constants, and most of the functions that build or
// parse keys and values, are deprecated.
package node

import "github.com/quorumlock/redlock/internal/protocol"

// Node is one master.
//
// Send sends a request, and returns without waiting for the reply. The node calls done exactly once,
// from any goroutine, possibly before Send returns. If its server is silent for the node's own
// time-out, the vote is Unknown. done must not block.
//
// A Release takes effect after any Acquire, Resume or repairing Extend of the same value that was
// sent before it. If one of these was not answered, the node repeats the Release by itself until the
// value cannot come back.
type Node interface {
	// Addr names the node in errors and logs. It must not contain a password.
	Addr() string
	Send(req Request, done func(Reply))
}

// Request is one request to one node. The comment of each [Op] says which fields it uses.
//
//	Op           Op              the operation
//	Key          string          the whole key, with its prefix; empty in requests about the node itself
//	Value        string          the holder's random value
//	TTL          time.Duration   the time to live to set, rounded up to milliseconds; in a release, the
//	                             longest time that the key may still live, for which it is repeated
//	Token        uint64          the proposed token, or the token of a held lock
//	Repair       bool            see Extend
//	Held         bool            see Leave
//	Other        string          the old value of a Resume, or a text that the Op describes
//	Next         string          who gets the key next, or a text that the Op describes
//	Live         time.Duration   how long a queue entry or a placeholder lasts
//	Quarantine   time.Duration   see Settle
//	All          []Entry         see AcquireAll
//	Slots        int             the number of slots of a semaphore; 0 for a lock
//	FirstSlot    int             the slot from which the free ones of more than 100 slots are listed
//	Standing     Standing        see Acquire
//	Suffix       string          see Pass
//	QueueEntries []QueueEntry    see Poll
//	Wake         bool            see Poll
//	Announce     MessageKind     see Poll
//	Decided      <-chan struct{} if set, is closed when the other nodes have decided the outcome; a node
//	                             that is slow may then reply Unknown without sending the request
//
// A holder's Value begins with the 11 bytes of its Locker's ID. If "~" follows the ID, the value is that
// of a reader, and the request is about that reader's share of the key: an Acquire joins the other
// readers, a Release leaves them, and a Resume can turn an exclusive lock into a shared one. The key of a
// semaphore's slot is the part that its slots share, ":", and the number of the slot.
//
// The method Prepare() of a *Request converts its arguments once, so that copies of the request for
// several nodes need not allocate. Calling it is optional.
type Request = protocol.Request

// Reply is the answer to a [Request]. Any reply may set these fields:
//
//	Vote      quorum.Vote   Granted, Refused or Unknown; any other value counts as Unknown
//	Err       error         why the vote is Unknown
//	Sent      bool          false if the request certainly did not leave, so that it needs no release
//	Permanent bool          a retry will fail too: a wrong password, a missing permission, a replica,
//	                        or a key of another type; once a node has worked, errors about a replica, the
//	                        login or TLS are not permanent
//	Repeated  bool          the request was sent twice, because a connection broke; the first copy may
//	                        still take effect, so the request needs a release even if it was refused
//	Behind    bool          the quarantine is over, but the node grants nothing until its catch-up, in
//	                        which a Settle gives it a token floor; the vote is Unknown
//	MaxTTL    time.Duration the node's MaxTTL, in reply to Mark, Survey and SetMaxTTL
//
// The comment of each [Op] says which of the other fields it sets:
//
//	Token        uint64        the node's counter; in a grant, the token that this node gives the lock
//	Holder       string        the value that the key holds
//	Left         time.Duration the remaining life of the key; negative if it never expires
//	Now          uint64        the node's time in µs
//	Free         []int         at most 128 free slots, in rising order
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

// Entry is a key together with the value for it. It has the string fields Key and Value.
type Entry = protocol.Entry

// QueueEntry is the entry of one waiter in a queue on a node.
//
//	Waiter string        the TTL that the waiter wants in milliseconds, "|", and the waiter's value
//	Ticket uint64        the sort key; lower tickets come first
//	Live   time.Duration the time until the entry lapses; a Poll removes an entry whose Live is 0
//
// Its method Value() returns the waiter's value, and
// Before(other) reports whether it stands before another entry.
//
// A Ticket of 4e15 or more marks a watcher: a set that has given way to later waiters. A watcher keeps
// nobody waiting, and gets a [Free] message for each release. A node may instead treat it as the last
// waiter in the queue; the set then notices a release later.
type QueueEntry = protocol.QueueEntry

// Standing is a string that says whether an acquire must give way to queued waiters, even if the key is
// free. With the zero Standing, a writer never gives way, and a reader only to a writer that is first in
// the queue.
type Standing = protocol.Standing

const (
	// Newcomer is the Standing of a caller whose turn has not come. It is refused once the first waiter
	// has waited for 50 ms.
	Newcomer Standing = protocol.Newcomer
	// Trying is like Newcomer, with one exception: it may overtake a waiter that needs several locks at
	// once, until that waiter has waited for 2 s.
	Trying Standing = protocol.Trying
	// InTurn is the Standing of a waiter whose turn has come. It never gives way to other waiters.
	InTurn Standing = protocol.InTurn
)

// State is a string that says what a [Survey] has found on a node. [EpochRecord] says what an epoch is.
type State = protocol.State

const (
	// Blank means that the node has no epoch and no keys that may be locks.
	Blank State = protocol.StateBlank
	// Valid means that the node may vote.
	Valid State = protocol.StateValid
	// Epoch means that the node has an epoch that is not valid for this client.
	Epoch State = protocol.StateEpoch
	// Keys means that the node has no epoch, but keys that may be locks.
	Keys State = protocol.StateKeys
	// Evicted means that the node has no epoch, but may have evicted it together with locks.
	Evicted State = protocol.StateEvicted
	// Replica means that the node is not a master.
	Replica State = protocol.StateReplica
	// More means that keys remain to be read. Repeat the request with the reply's Key as its Value.
	More State = protocol.StateMore
)

// Listener is a Node that sends messages to the clients that wait for a key. Its [Pass] must work, and
// so must either [Poll], or [Enter] and [Leave]. Other Nodes need not support these operations.
//
// If a Listener lacks Poll, a Locker sends it an Enter or a Leave for each waiter instead, and for a
// semaphore [Slots] or [LeaveSlots]. The Locker finds that out with its first Poll. From then on, it sends
// the Listener a Pass only for a lock, and always names the waiter in Next. Such a Listener may ignore the
// fields Standing, Suffix and Held. Waiters keep their order, but are served more slowly: a key that was
// handed over costs a [Resume], and permits are taken one at a time.
type Listener interface {
	Node
	// Listen subscribes to the messages for the Locker with this ID. All values of that Locker begin with
	// the ID. Listen calls onMessage for each message, and onStateChange whenever the subscription starts
	// or stops working. Neither function may block. stop ends the subscription, and does not wait. ok is
	// false if this node cannot send messages.
	Listen(id string, onMessage func(Message), onStateChange func(working bool)) (stop func(), ok bool)
}

// Message is what a node sends to a Locker about a key and one of the Locker's values.
//
//	At        uint64      the node's time in µs when it sent the message, which may arrive much later
//	Kind      MessageKind what has happened
//	Key       string      the key of the lock or slot
//	Value     string      the value that the message is about
//	Token     uint64      the token that the node gives a grant
//	Next      string      the Waiter of the first queue entry; empty if there is none, and for a permit
//	Rival     uint64      after a Pass with a Suffix, the ticket of the first waiter of another Locker, or 0
//	FreeSlots int         in Idle and LongIdle, the number of free slots; a lock has one slot
type Message = protocol.Message

// MessageKind is a string that says which event a [Message] reports.
type MessageKind = protocol.MessageKind

const (
	// Granted reports that the key was handed over and now holds Value.
	Granted MessageKind = protocol.MessageGranted
	// Free reports to the first waiter that the key was released. Value is that waiter's value, and Next
	// is its name in the queue ([QueueEntry].Waiter).
	Free MessageKind = protocol.MessageFree
	// Waits reports to a lock's holder that somebody waits for the key. Value is the holder's value, and
	// Next names the waiter.
	Waits MessageKind = protocol.MessageWaits
	// Idle reports to a waiting set that an earlier set has kept the lock or permits unused for as long as
	// it may. Value is the waiter's value.
	Idle MessageKind = protocol.MessageIdle
	// LongIdle is Idle after so long a time that even a Fair set gives way.
	LongIdle MessageKind = protocol.MessageLongIdle
	// Forced reports that a Force has deleted the key, which held Value.
	Forced MessageKind = protocol.MessageForced
)
