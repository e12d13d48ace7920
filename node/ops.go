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
	// time. Token is the lock's token. With Repair, a missing key is set again. The reply then has
	// Repaired set and the vote Unknown: the node counts only from the next renewal on. A refusal has
	// Holder and Left, and the State Blank if the node has lost its data.
	Extend Op = protocol.OpExtend
	// Release deletes Key if it holds Value, and is refused otherwise. Other is set only to undo a failed
	// Resume, and is the value that the Resume replaced. The key then gets that value back, unless the
	// value was released meanwhile.
	Release Op = protocol.OpRelease
	// Expire is a Release that keeps others from taking Key for the time Live. Meanwhile the key holds the
	// placeholder value Next, which belongs to nobody. Only MinHold needs this operation.
	Expire Op = protocol.OpExpire
	// Resume replaces the value Other in Key by Value, with the TTL. It replies as Acquire does.
	Resume Op = protocol.OpResume
	// Fence raises the fencing token counter of Key to Token, if the key holds Value.
	Fence Op = protocol.OpFence
	// Inspect reads Key, and is granted if the key exists. The reply has Holder and Left. If readers
	// share the key, Readers has the values of at most 100 of them, or with Held of all.
	Inspect Op = protocol.OpInspect
	// Force deletes Key, whatever value it holds, and is granted if there was a key. A key whose Redis
	// type is not that of a lock is left alone. If All has values for Key, a node should delete only those,
	// so that a late request spares later holders.
	Force Op = protocol.OpForce
	// Scan finds the Keys of locks that match the pattern Other. If the reply's State is More, repeat
	// the request with the reply's Key as Value.
	Scan Op = protocol.OpScan
)

// These operations serve waiters.
const (
	// Poll refreshes or removes the QueueEntries of the Locker whose ID is Value. Key is the key of a
	// lock. If Slots is set, Key is the prefix that the keys of a semaphore's slots share. With Wake, the
	// node also notifies other waiters of the keys that they can now take. If Announce is [Idle] or [LongIdle],
	// it also sends that message to the waiting sets of other Lockers. A node may ignore Announce; those
	// sets then give way one after the other.
	//
	// A [Listener] may have Enter and Leave instead of Poll. If it lacks those too, waiters retry after
	// pauses.
	//
	// Poll is granted if the node may vote. The reply has:
	//
	//	Now          the node's time
	//	Holder       the value in the key of a lock
	//	Free         the free slots; a free lock is slot 0
	//	Left         the time until the next taken key may expire
	//	QueueEntries the first queue entries of other Lockers
	//	Handed       the keys that were handed over to one of the request's entries, and perhaps other keys of the Locker
	//	Token        for a semaphore, an upper bound for the tokens of its permits on this node
	Poll Op = protocol.OpPoll
	// Pass is a Release that hands Key over to the waiter Next. If Next is empty, the first waiter in the
	// queue gets the key. Token is the proposed token. If Slots is set, Key is a slot of a semaphore. Nothing
	// is handed over for longer than the node's MaxTTL.
	//
	// If Suffix is set, the Locker of Next gets the key even if that waiter has just left the queue. The
	// new value is then the first 30 bytes of the waiter's value, Suffix, and the waiter's metadata.
	// If that Locker has no waiter left, a lock may go to the first waiter instead.
	Pass Op = protocol.OpPass
	// Enter puts Value into the queue of Key for the time Live. Token is the ticket, by which the queue is
	// sorted. With a Token of 0, Enter only reads. It is granted if the key holds Value. The reply has
	// Holder, Left and Now, and First says that the waiter is first in the queue. A reader is first if no
	// writer holds the key or waits before it. TTL is the TTL that the waiter wants; see [QueueEntry].
	Enter Op = protocol.OpEnter
	// Leave takes Value out of the queue of Key. Unless Held is set, it also releases the key if that
	// holds Value. TTL is that of the Enter. If the next waiter can take the key, it gets a [Free] message.
	Leave Op = protocol.OpLeave
	// Slots lists the Free slots of a semaphore, and is granted if there is one. Key is the part that
	// the keys of the slots share. With a ticket in Token, it also puts Value into the queue as Enter
	// does. Without one, First says that nobody waits, or that more slots are free than the waiters need.
	Slots Op = protocol.OpSlots
	// LeaveSlots takes Value out of the queue of a semaphore. If a slot is free, the next waiter gets a
	// [Free] message.
	LeaveSlots Op = protocol.OpLeaveSlots
	// Echo publishes the text Next on the channel Other. [Redis] uses it to find out to which server a
	// subscription leads. A Locker that closes sets Value to its ID instead of Other. A [Listener] then sends
	// it a Message of the kind "last", after all earlier ones. If a Listener does not grant that, a key that was
	// handed over just before Close stays until it expires. Other Nodes do not need Echo.
	Echo Op = protocol.OpEcho
)

// These operations decide whether a node may vote.
const (
	// Mark reads what is needed from this node to let another node vote again after its quarantine. It is
	// granted if this node has caught up, that is, has a lower bound for its own tokens. The reply has Now
	// and MaxTTL. Its Token is the node's highest counter, and its Left is the longest TTL that a lock on
	// the node may have.
	Mark Op = protocol.OpMark
	// Settle completes a node's catch-up: it ends the quarantine, and keeps the node's fencing tokens above Token
	// from then on. Send it when a reply of the node has Behind set. First send a Survey to this node, and then
	// read the other nodes. Settle uses these fields of Request with special meanings:
	//
	//	Other      the Now of the reply to that Survey; the quarantine must have been over by then
	//	Next       if set, the MaxTTL in ms that the Survey reported; the node refuses if it has changed
	//	Value      if set, the client's Unix time in ms
	//	TTL        if set, the node's new MaxTTL
	//	Quarantine if TTL is set, the shortest length of the node's quarantine
	//	Live       the least time since the quarantine ended; 0 unless too few other nodes vote
	//
	// A Locker first copies the locks above the MaxTTL to the node, with operations that are not exported. A program
	// that sends Settle itself must wait those out: Quarantine must be the longest Left that a Mark has reported.
	Settle Op = protocol.OpSettle
	// Survey examines a node before Bootstrap. Other is the pattern of lock keys. The reply has State,
	// Identity, Now and MaxTTL.
	Survey Op = protocol.OpSurvey
	// Vouch lets a new node vote without quarantine, with tokens above Token. Other is the Identity that a
	// Survey has reported. The node refuses if its Identity has changed, or if it already has an epoch
	// (see [EpochRecord]). Value, if set, is the deadline of the request in µs on the node's clock.
	// TTL, if set, is the MaxTTL that the node gets instead of that of the [Rules]. With Repair the node also
	// replaces an epoch under which it does not vote, and keeps its MaxTTL if that is longer.
	Vouch Op = protocol.OpVouch
	// SetMaxTTL makes TTL the MaxTTL of the node, and replies with the old MaxTTL. It is refused if the
	// node has no epoch.
	SetMaxTTL Op = protocol.OpSetMaxTTL
)
