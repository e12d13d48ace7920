// Package node talks to one Redis or Valkey master that votes on locks.
//
// A Node takes requests and answers each with a vote. It limits their time, notices when
// its server is down, and repeats releases that were not confirmed. It knows nothing of
// other nodes or of majorities. Redis is the Node for a real server. Simulations and
// other implementations of Node are possible.
package node

import (
	"strconv"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// Op is what a Request asks for.
type Op uint8

const (
	// Acquire sets the key to the value, with the TTL, if the key is free. It is also
	// granted if the key already holds the value, so a client can repeat it after a lost
	// reply.
	Acquire Op = iota
	// Extend makes the key live for at least the TTL from now on, if it holds the value.
	// It never shortens that time. With Repair it sets a missing value again; the reply
	// is then Repaired instead of Granted.
	Extend
	// Release deletes the key if it holds the value. If Other is set, the key gets that
	// value instead, unless it was released since the Resume that replaced it. Granted: it
	// was done. Refused: the key did not hold the value.
	Release
	// Resume replaces the value Other by Value, with the TTL.
	Resume
	// Fence raises the counter of the key to Token, if the key holds the value.
	Fence
	// Inspect reads the key. Granted: the key exists.
	Inspect
	// Force deletes the key, whatever value it holds. A key of another type than a lock
	// stays. Granted: there was a key.
	Force
	// Mark reads the highest counter of the node, its MaxTTL, and as Left the longest TTL
	// that a lock there may have. Granted: the node has caught up.
	Mark
	// Settle lets a node that is Behind grant again, with tokens above Token. Other is
	// the time (Now) of a Survey of this node that was made before the other nodes were
	// read. With a TTL, that becomes the node's MaxTTL first, and its quarantine lasts for
	// at least Quarantine. Live is set if too few of the others vote. Next, if set, is the
	// MaxTTL of that Survey in ms: the node must still have it.
	Settle
	// Survey examines a node before Bootstrap. Other is the pattern of lock keys. The
	// result is in State.
	Survey
	// Vouch lets a node vote without quarantine, with tokens above Token. It is refused
	// if the identity of the node is not Other any more, or if the node has an epoch.
	// Value, if set, is its deadline, in µs on the node's clock.
	Vouch
	// Enter puts the value into the queue of the key, in the order of the tickets
	// (Token). With a Token of 0 it only looks. Granted: the key holds the value.
	// Refused: it does not; Holder is the value that it holds, if any.
	Enter
	// Leave takes the value out of the queue, and releases the key if it holds the value,
	// unless Held is set.
	Leave
	// Pass is a Release that hands the key over to the waiter Next, or without one to the first
	// in the queue. Token is the proposal for its token. With Slots the key is a permit.
	Pass
	// AcquireAll acquires every key in All, or none. Granted: all keys hold their values,
	// and share one token. Refused: another client has one of them, and nothing was
	// changed. Afterwards each key is extended and released by itself. A Node without
	// this operation answers Unknown, with a Permanent fault.
	AcquireAll
	// Slots checks which slots of a semaphore are free. Key is the Family of the slots.
	// Slots also puts the value into the queue for a permit, in the order of the tickets
	// (Token). With a Token of 0 it only looks. Granted: at least one slot is free. A
	// Node without this operation answers Unknown, with a Permanent fault.
	Slots
	// LeaveSlots takes the value out of the queue for a permit.
	LeaveSlots
	// Echo sends the text Next to the channel Other. Redis uses it to find out which
	// server a subscription leads to. Other Nodes do not need it.
	Echo
	// SetMaxTTL makes TTL the MaxTTL of the node. The reply has the old one. Refused: the
	// node has no epoch.
	SetMaxTTL
	// Expire is a Release that leaves the key taken: it gets the value Next, which nobody
	// holds, and expires after Live. Only MinHold needs it.
	Expire
	// Scan finds the keys of locks that match the pattern Other. If State is More, there are
	// others: ask again with the Key of the reply as Value.
	Scan
	// Poll keeps or removes the QueueEntries of the Locker named Value in a queue, and reads what is
	// free and who else waits. Key is that of a lock, or with Slots the Family of a semaphore.
	// Granted: the node may vote. A Node without this operation answers Unknown, with a
	// Permanent fault, and waiters then poll.
	Poll

	// Redis sends the following operations by itself, to learn whether its server may vote.
	watch         // see watch.lua
	admit         // see admit.lua
	readPolicy    // reads the eviction policy
	readEvictions // reads how many keys were evicted
)

// Request is one question to one node.
type Request struct {
	Op    Op
	Key   string // the whole key, with its prefix; empty for requests about the node itself
	Value string // the holder's random value
	// TTL is the time to live that Acquire, Extend and Resume set. It is rounded up to
	// milliseconds. For a Release it is the longest time that the key may still live: the
	// release is repeated for that long.
	TTL time.Duration
	// Token is the proposal of an Acquire or Resume, and the lock's token in an Extend or
	// Fence.
	Token  uint64
	Repair bool
	Held   bool // of a Leave: the value is that of a lock, which stays
	// Other is the old value, for Resume and Release. SurveyFor, SettleAbove and VouchFor
	// set it for operations that have another use for it.
	Other string
	// Next is the Waiter that gets the key from a Pass. Live is how long a waiter stays
	// in the queue after its last Enter.
	Next       string
	Live       time.Duration
	Quarantine time.Duration // of a Settle
	All        []Entry       // of an AcquireAll, instead of Key and Value; no key twice
	// Slots is the number of slots of a semaphore.
	Slots int
	// FirstSlot is where a Slots or Poll begins to list the free ones of more than MaxSlots slots.
	FirstSlot int
	Standing  Standing // of an Acquire or AcquireAll
	// Suffix lets a Pass hand the key to the Locker of Next even if that waiter has just left.
	// The new value is the Stem of the waiter's value, then Suffix, then the holder's text.
	Suffix string
	// QueueEntries are those that a Poll keeps or removes. With Wake it also tells other waiters what
	// is free for them.
	QueueEntries []QueueEntry
	Wake         bool
	// Decided, if set, is closed when the other nodes have decided the matter. A Node that has
	// fallen behind may then answer Unknown without sending the request.
	Decided <-chan struct{}

	words *words // see Prepare
}

// Standing says whether an acquire leaves a free key to those who wait for it. With the zero
// Standing, only a reader does: to a writer that is the first in the queue.
type Standing string

const (
	// Newcomer is refused once the first waiter has waited for 50 ms.
	Newcomer Standing = "new"
	// Trying is like Newcomer, but overtakes a set until that has waited for 2 s.
	Trying Standing = "try"
	// InTurn is a waiter whose turn has come. The queue never keeps it out.
	InTurn Standing = "turn"
)

// Entry is a key, and the value for it.
type Entry struct{ Key, Value string }

// SurveyFor makes a Survey. pattern is that of lock keys.
func SurveyFor(pattern string) Request { return Request{Op: Survey, Other: pattern} }

// SettleAbove makes a Settle. surveyed is the time (Now) of the node's Survey, which was
// made before the other nodes were read.
func SettleAbove(floor, surveyed uint64) Request {
	return Request{Op: Settle, Token: floor, Other: strconv.FormatUint(surveyed, 10), Value: strconv.FormatInt(time.Now().UnixMilli(), 10)}
}

// VouchFor makes a Vouch for a node with this identity, to be done by the time latest.
func VouchFor(identity string, floor, latest uint64) Request {
	return Request{Op: Vouch, Token: floor, Other: identity, Value: strconv.FormatUint(latest, 10)}
}

// Reply is the answer to a Request.
type Reply struct {
	Vote quorum.Vote
	// Sent is false if the request surely did not leave for the node. It needs no release
	// then.
	Sent bool
	// Permanent says that waiting does not help: a wrong password, a missing permission,
	// a replica, or a key of another type.
	Permanent bool
	// Repaired says that the value was missing and was set again. The vote is Unknown,
	// since a repair does not count in the round in which it happens.
	Repaired bool
	// Behind says that the quarantine is over, but the node grants nothing until a Settle
	// gives it a floor for its tokens. The vote is Unknown.
	Behind bool
	// First says that the value is the first in the queue, for Enter and Slots. If Slots
	// only looks, First says that nobody waits, or that more slots are free than they need.
	First bool
	// Err says why the vote is Unknown.
	Err error
	// Holder is the value that the key holds, and Left the time that it still has. They
	// are set if an Acquire or Extend was refused, and if an Inspect found a key. Left is
	// negative for a key that never expires.
	Holder string
	Left   time.Duration
	// MaxTTL is that of the node, in answer to Mark, Survey and SetMaxTTL. In other answers it is set
	// if the request's TTL exceeded it.
	MaxTTL time.Duration
	// Readers are the values of the readers that share the key, at most a hundred. They
	// are set if an Inspect finds that Holder is ReadersHold.
	Readers []string
	// Key is the key that another client has, if an AcquireAll was refused.
	// For a Survey and a Scan it is where to go on.
	Key string
	// Keys are those that a Scan has found.
	Keys []string
	// Token is the node's counter for the key. For a grant, it is the token that this
	// node gives the lock. For a Poll at a semaphore, no permit there has had a higher one.
	Token uint64
	// State, Identity and Now answer a Survey. Now is in µs, on the node's clock; Mark,
	// Enter, Slots and Poll set it too. If an Extend is refused by a node that has lost its
	// data, State is Blank.
	State    State
	Identity string
	Now      uint64
	// Free are the numbers of free slots in rising order, at most MaxFree. To a Poll, a free
	// name is slot 0. Left is then the time until another slot may expire; it is negative if
	// none will.
	Free []int
	// QueueEntries are the first places of others that a Poll has found, in their order.
	QueueEntries []QueueEntry
	// Handed are the keys that a Poll has found handed over to one of its QueueEntries.
	Handed []Entry
}

// State is the result of a Survey.
type State string

// The states of a node before Bootstrap.
const (
	Blank   State = "blank"   // no epoch and no lock keys
	Valid   State = "valid"   // the node may vote
	Epoch   State = "epoch"   // an epoch that is not valid for this client
	Keys    State = "keys"    // no epoch, but keys that may be locks
	Replica State = "replica" // not a master
	More    State = "more"    // no epoch; look at the other keys with the Key of the reply as Value
)

// Node is one master.
//
// Send sends a request, and returns without waiting for the answer. The node calls done
// exactly once, from any goroutine, possibly before Send returns. If its server is
// silent for the node's own time-out, the vote is Unknown. done must not block.
//
// A Release takes effect after any Acquire, Resume or repairing Extend of the same value
// that was sent before it. If one of these was not answered, the node repeats the Release
// by itself until the value cannot come back.
type Node interface {
	// Addr names the node in errors and logs. It must not contain a password.
	Addr() string
	Send(req Request, done func(Reply))
}
