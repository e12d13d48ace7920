package node

import "github.com/quorumlock/redlock/internal/protocol"

// Op is a small integer that identifies the operation of a [Request]. Its String() method returns the operation name
// used in errors. In the documentation of each operation, names such as Key, Other and Live refer to fields of
// [Request] or [Reply].
//
// A Node replies to an unsupported operation with an Unknown vote and Permanent set.
type Op = protocol.Op

// These operations acquire, extend, release and inspect locks.
const (
	// Acquire sets Key to Value with the given TTL, provided that the key is free and Standing does not require the
	// caller to yield to a waiter. It is also granted if the key already contains Value, so a client can retry after a
	// lost reply. Token is the proposed fencing token. The reply includes Token if the request is granted, or Holder
	// and Left if it is refused.
	Acquire Op = protocol.OpAcquire
	// AcquireAll atomically acquires all keys in All, which must not contain duplicates. If the request is granted, the
	// keys share one Token and are subsequently extended and released individually. If it is refused, nothing is
	// changed, and the reply's Key identifies a key held by another client.
	AcquireAll Op = protocol.OpAcquireAll
	// Extend raises the remaining lifetime of Key to at least TTL, provided that the key contains Value. It never
	// shortens the lifetime. Token is the lock's fencing token. If the request is refused, the reply includes Holder
	// and Left, and its State is Blank if the node has lost its data.
	//
	// If Repair is set, a missing key is recreated. In that case the reply has Repaired set and an Unknown vote, and
	// the node does not count toward the quorum until the next renewal.
	Extend Op = protocol.OpExtend
	// Release deletes Key if it contains Value, and is refused otherwise. The Other field is used only to roll back a
	// failed Resume, and specifies the value that the Resume replaced. That value is restored unless it has been
	// released in the meantime.
	Release Op = protocol.OpRelease
	// Expire is like Release, but prevents other clients from acquiring Key for the duration specified by Live. During
	// this time the key contains Next, a placeholder value with no owner. The operation is required only for MinHold.
	Expire Op = protocol.OpExpire
	// Resume changes the value of Key from Other to Value and sets the TTL. The reply is the same as for Acquire.
	Resume Op = protocol.OpResume
	// Fence raises the fencing token counter of Key to Token, provided that the key contains Value.
	Fence Op = protocol.OpFence
	// Inspect reads Key and is granted if the key exists. The reply includes Holder and Left. For a shared lock,
	// Readers lists the values of up to 100 readers, or of all readers if Held is set.
	Inspect Op = protocol.OpInspect
	// Force removes from Key the holders whose values the All field lists for Key, and is granted if it has removed any.
	// It must leave any other value in place, which may belong to a later holder or be application data.
	Force Op = protocol.OpForce
	// Scan lists the lock keys that match the pattern in Other, and returns them in Keys. If the reply's State is More,
	// repeat the request with Value set to the reply's Key.
	Scan Op = protocol.OpScan
)

// These operations manage wait queues and handoffs.
const (
	// Poll refreshes or removes the QueueEntries of the Locker whose ID is Value. Key is a lock key or, if Slots is
	// set, the common key prefix of a semaphore's slots. If Wake is set, the node also notifies other waiters of the
	// keys that they can now acquire. If Announce is [Idle] or [LongIdle], the node also sends that message to the
	// multi-lock waiters of other Lockers. A node may ignore Announce, in which case these waiters yield one at a time.
	//
	// Poll is granted if the node is allowed to vote. The reply includes:
	//
	//	Now          the node's time
	//	Holder       for a lock, the value stored in the key
	//	Free         the free slots; a free lock is reported as slot 0
	//	Left         the time until the next held key may expire
	//	QueueEntries the first queue entries of other Lockers
	//	Handed       the keys handed off to waiters listed in the request, and possibly other keys that belong
	//	             to the Locker
	//	Token        for a semaphore, an upper bound on the tokens of its permits on this node
	//
	// A [Listener] may support Enter and Leave instead of Poll. If it supports none of them, waiters fall back to
	// retrying after a delay.
	Poll Op = protocol.OpPoll
	// Pass is the handoff request. It releases Key and hands it off to the waiter identified by Next, or to the first
	// waiter in the queue if Next is empty. Token is the proposed fencing token. If Slots is set, Key is a semaphore
	// slot. The TTL of a key that is handed off never exceeds the node's MaxTTL.
	//
	// If Suffix is set, the key is handed off to the Locker of the waiter identified by Next, even if that waiter has
	// just left the queue. The new value then consists of the first 30 bytes of the waiter's value, Suffix, and the
	// waiter's metadata. If that Locker has no remaining waiters, a lock may be handed off to the first waiter instead.
	Pass Op = protocol.OpHandoff
	// Enter adds Value to the wait queue of Key for the duration specified by Live. Token is the ticket that determines
	// the position in the queue; if it is 0, the request is read-only. TTL is the lock TTL requested by the waiter (see
	// [QueueEntry]).
	//
	// Enter is granted if the key contains Value. The reply includes Holder, Left and Now. Its First field reports
	// whether the waiter is at the head of the queue. A reader is considered first if no writer holds the key or is
	// queued ahead of it.
	Enter Op = protocol.OpEnter
	// Leave removes Value from the wait queue of Key. Unless Held is set, it also releases the key if the key contains
	// Value. TTL is the same as in the corresponding Enter. The next waiter receives a [Free] message if it can now
	// acquire the key.
	Leave Op = protocol.OpLeave
	// Slots returns the free slots of a semaphore in Free, and is granted if at least one is available. Key is the
	// common key prefix of the slots. If Token contains a ticket, Slots also adds Value to the queue, as Enter does.
	// Otherwise, First is set if there are no waiters or more slots are free than the waiters need.
	Slots Op = protocol.OpSlots
	// LeaveSlots removes Value from the wait queue of a semaphore. If a slot is free, the next waiter receives a [Free]
	// message.
	LeaveSlots Op = protocol.OpLeaveSlots
	// Echo publishes the string Next on the channel Other. [Redis] uses it to determine which server a subscription is
	// connected to.
	//
	// When a Locker closes, it sends an Echo with its ID in Value and leaves Other empty. A [Listener] responds by
	// sending a Message of kind "last" after all earlier messages. If the Listener does not grant this request, a key
	// that was handed off just before Close remains until it expires. Other Nodes do not need to support Echo.
	Echo Op = protocol.OpEcho
)

// These operations control whether a node is allowed to vote.
const (
	// Mark reads the state that another node needs in order to resume voting after a quarantine. It is granted if this
	// node has caught up, meaning that it has a token floor. The reply includes Now and MaxTTL. Its Token is the node's
	// highest token counter, and Left is the longest possible TTL of any lock on the node.
	Mark Op = protocol.OpMark
	// Settle is the catch-up request. It lifts the node's quarantine and ensures that its future fencing tokens are
	// greater than Token. When a node replies with Behind set, send it a Survey, query the other nodes, and then send
	// Settle. The following Request fields have special meanings:
	//
	//	Other      the Now value from the Survey reply; the quarantine must have elapsed by that time
	//	Next       optional; the MaxTTL in ms from the Survey reply; the node refuses the request if its
	//	           MaxTTL has changed
	//	Value      optional; the client's Unix time in ms
	//	TTL        optional; the node's new MaxTTL
	//	Quarantine if TTL is set, the minimum duration of the node's quarantine
	//	Live       the minimum time that must have passed since the quarantine elapsed; 0 unless too few other
	//	           nodes are voting
	//
	// Before sending Settle, a Locker uses unexported operations to copy long locks (locks with a TTL above the MaxTTL)
	// to the node. An application that sends Settle directly must instead wait for these locks to expire, by setting
	// Quarantine to the largest Left reported by any Mark.
	Settle Op = protocol.OpCatchUp
	// Survey inspects a node before Bootstrap. Other is the pattern that matches lock keys. The reply includes State,
	// Identity, Now and MaxTTL.
	Survey Op = protocol.OpSurvey
	// Vouch allows a new node to vote without a quarantine, issuing fencing tokens greater than Token. Other is the
	// Identity reported by a Survey. The request is refused if the node's Identity has changed or the node already has
	// an epoch (see [EpochRecord]).
	//
	// Value, if set, is the request's deadline in µs on the node's clock. TTL, if set, becomes the node's MaxTTL
	// instead of the value in [Rules]. If Held is set, the node also replaces an existing epoch that does not allow
	// it to vote, and retains its existing MaxTTL if that is longer.
	Vouch Op = protocol.OpVouch
	// SetMaxTTL sets the node's MaxTTL to TTL and replies with the previous MaxTTL. It is refused if the node has no
	// epoch.
	SetMaxTTL Op = protocol.OpSetMaxTTL
)
