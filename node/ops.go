package node

import "github.com/quorumlock/redlock/internal/protocol"

// Op is a small integer that identifies the operation of a [Request]. Its method String() returns
// the name of the operation in errors.
//
// A Node that lacks an operation replies Unknown, with Permanent set.
type Op = protocol.Op

// These operations take, extend, release and read locks.
const (
	// Acquire sets Key to Value with the TTL, if the key is free and Standing does not leave it to a
	// waiter. It is also granted if the key holds Value already, so a client can repeat it after a
	// lost reply. Token is the proposed token. A grant has the Token, and a refusal Holder and Left.
	Acquire Op = protocol.OpAcquire
	// AcquireAll acquires every key in All, or none. No key may appear twice. If it is granted, all
	// keys share one Token. If it is refused, nothing was changed, and the reply's Key is one that
	// another client holds. Afterwards each key is extended and released by itself.
	AcquireAll Op = protocol.OpAcquireAll
	// Extend makes Key live for at least the TTL from now on, if it holds Value. It never shortens that
	// time. Token is the lock's token. With Repair a missing value is set again: the reply is then
	// Repaired, and its vote is Unknown, since a repair does not count in its own round. A refusal has
	// Holder and Left, and the State Blank if the node has lost its data.
	Extend Op = protocol.OpExtend
	// Release deletes Key if it holds Value, and is refused otherwise. If Other is set, the key gets
	// that value back instead, unless it was released since the Resume that replaced it.
	Release Op = protocol.OpRelease
	// Expire is a Release that leaves Key taken: it gets the placeholder Next, which nobody holds, and
	// expires after Live. Only MinHold needs it.
	Expire Op = protocol.OpExpire
	// Resume replaces the value Other in Key by Value, with the TTL. It replies as Acquire does.
	Resume Op = protocol.OpResume
	// Fence raises the counter of Key to Token, if the key holds Value.
	Fence Op = protocol.OpFence
	// Inspect reads Key, and is granted if the key exists. The reply has Holder and Left. If readers
	// share the key, Readers has the values of at most 100 of them.
	Inspect Op = protocol.OpInspect
	// Force deletes Key, whatever value it holds, and is granted if there was a key. A key of another
	// type than a lock stays.
	Force Op = protocol.OpForce
	// Scan finds the Keys of locks that match the pattern Other. If the reply's State is More, repeat
	// the request with the reply's Key as Value.
	Scan Op = protocol.OpScan
)

// These operations serve waiters.
const (
	// Poll refreshes or removes the QueueEntries of the Locker whose ID is Value. Key is that of a lock,
	// or with Slots the part that the keys of a semaphore's slots share. With Wake the node also sends
	// other waiters a message about what is free for them.
	//
	// Poll is granted if the node may vote. The reply has Now, the Holder of a lock, the Free slots (a
	// free lock is slot 0), as Left the time until another may expire, the first QueueEntries of others,
	// and as Handed the keys that were handed over to one of the request's entries. For a semaphore, no
	// permit on the node has had a token above Token. If a Node lacks Poll, waiters retry after pauses.
	Poll Op = protocol.OpPoll
	// Pass is a Release that hands Key over to the waiter Next, or without one to the first in the
	// queue. Token is the proposed token. With Slots the key is that of a permit. With a Suffix the
	// Locker of Next gets the key even if that waiter has just left: the new value is the first 30 bytes
	// of the waiter's value, then Suffix, then the waiter's metadata.
	Pass Op = protocol.OpPass
	// Enter puts Value into the queue of Key for the time Live, with the ticket Token. With a Token of 0
	// it only reads. It is granted if the key holds Value. The reply has Holder, Left and Now, and First
	// says that the waiter is first in the queue.
	Enter Op = protocol.OpEnter
	// Leave takes Value out of the queue of Key. Unless Held is set, it also releases the key if that
	// holds Value.
	Leave Op = protocol.OpLeave
	// Slots lists the Free slots of a semaphore, and is granted if there is one. Key is the part that
	// the keys of the slots share. With a ticket in Token, it also puts Value into the queue as Enter
	// does. Without one, First says that nobody waits, or that more slots are free than the waiters need.
	Slots Op = protocol.OpSlots
	// LeaveSlots takes Value out of the queue of a semaphore.
	LeaveSlots Op = protocol.OpLeaveSlots
	// Echo publishes the text Next on the channel Other. [Redis] uses it to find out to which server a
	// subscription leads. Other Nodes do not need it.
	Echo Op = protocol.OpEcho
)

// These operations decide whether a node may vote.
const (
	// Mark is granted if the node has caught up. The reply has Now, the node's highest counter as Token,
	// its MaxTTL, and as Left the longest TTL that a lock on the node may have.
	Mark Op = protocol.OpMark
	// Settle lets a node that is Behind grant again, with tokens above Token. The request also has:
	//
	//	Other      the time (Now) of a Survey of this node that was made before the other nodes were read
	//	Next       if set, the MaxTTL of that Survey in ms, which the node must still have
	//	Value      if set, the client's Unix time in ms
	//	TTL        if set, the MaxTTL that the node adopts first
	//	Quarantine together with a TTL, the shortest length of the node's quarantine
	//	Live       how long the quarantine must have been over; 0 unless too few other nodes vote
	Settle Op = protocol.OpSettle
	// Survey examines a node before Bootstrap. Other is the pattern of lock keys. The reply has State,
	// Identity, Now and MaxTTL.
	Survey Op = protocol.OpSurvey
	// Vouch lets a node vote without quarantine, with tokens above Token. It is refused if the node's
	// Identity is not Other any more, or if the node has an epoch. Value, if set, is its deadline in µs
	// on the node's clock.
	Vouch Op = protocol.OpVouch
	// SetMaxTTL makes TTL the MaxTTL of the node, and replies with the old MaxTTL. It is refused if the
	// node has no epoch.
	SetMaxTTL Op = protocol.OpSetMaxTTL
)
