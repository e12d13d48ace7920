package protocol

import "time"

// This file has the operations on the queues of waiters (R13, R14).

// Poll refreshes or removes the queue entries of one Locker, and reads what is free and who else
// waits; see [PollReply]. It is granted if the node may vote.
type Poll struct {
	// Key is the key of a lock, or the family of a semaphore.
	Key string
	// SlotCount is the number of slots of the semaphore, and 0 for a lock.
	SlotCount int
	// FirstSlot is the slot from which free slots are listed, if there are more than
	// MaxSlotsReadDirectly.
	FirstSlot int
	// LockerID identifies the Locker that owns the entries. It may be empty if all entries are
	// removed.
	LockerID string
	// Entries are the queue entries to refresh, or to remove if their Live is 0.
	Entries []QueueEntry
	// WakeOthers makes the node send other waiters a message about what is free for them.
	WakeOthers bool
}

// Request returns the Poll in its envelope.
func (p Poll) Request() Request {
	return Request{
		Op:           OpPoll,
		Key:          p.Key,
		Slots:        p.SlotCount,
		FirstSlot:    p.FirstSlot,
		Value:        p.LockerID,
		QueueEntries: p.Entries,
		Wake:         p.WakeOthers,
	}
}

// PollOf returns the Poll that an envelope carries.
func PollOf(req *Request) Poll {
	return Poll{
		Key:        req.Key,
		SlotCount:  req.Slots,
		FirstSlot:  req.FirstSlot,
		LockerID:   req.Value,
		Entries:    req.QueueEntries,
		WakeOthers: req.Wake,
	}
}

// Pass is a release that hands the key over to a waiter. It is granted if the key held the holder's
// value, whether or not a waiter got the key.
type Pass struct {
	// Key is the key of the lock, or of the semaphore's slot.
	Key string
	// Value is the holder's random value.
	Value string
	// Successor is the [WaiterName] of the waiter that gets the key. If it is empty, the first waiter
	// in the queue gets the key.
	Successor string
	// Suffix lets the node hand the key to the successor's Locker even if that waiter has just left.
	// The new value is the [Stem] of the waiter's value, then Suffix, then the waiter's metadata.
	Suffix string
	// SlotCount is the number of slots of the semaphore, and 0 for a lock.
	SlotCount int
	// ProposedToken is the token that the client suggests. The node answers with a higher one if its
	// counter is ahead (R10).
	ProposedToken uint64
	// RepeatFor is the longest time that the key may still live. An unconfirmed release is repeated
	// for that long (R5).
	RepeatFor time.Duration
}

// Request returns the Pass in its envelope.
func (p Pass) Request() Request {
	return Request{
		Op:     OpPass,
		Key:    p.Key,
		Value:  p.Value,
		Next:   p.Successor,
		Suffix: p.Suffix,
		Slots:  p.SlotCount,
		Token:  p.ProposedToken,
		TTL:    p.RepeatFor,
	}
}

// PassOf returns the Pass that an envelope carries.
func PassOf(req *Request) Pass {
	return Pass{
		Key:           req.Key,
		Value:         req.Value,
		Successor:     req.Next,
		Suffix:        req.Suffix,
		SlotCount:     req.Slots,
		ProposedToken: req.Token,
		RepeatFor:     req.TTL,
	}
}

// Enter adds one waiter to the queue of a lock, or refreshes its entry. It is granted if the key holds
// the value of the waiter.
type Enter struct {
	// Key is the key of the lock.
	Key string
	// Value is the waiter's random value.
	Value string
	// TTL is the TTL that the waiter wants for its lock. It is a part of the waiter's name in the
	// queue.
	TTL time.Duration
	// Ticket is the sort key of the queue entry. With 0 the request only reads, and adds no entry.
	Ticket uint64
	// EntryLifetime is how long the queue entry lasts unless the request is repeated.
	EntryLifetime time.Duration
}

// Request returns the Enter in its envelope.
func (e Enter) Request() Request {
	return Request{Op: OpEnter, Key: e.Key, Value: e.Value, TTL: e.TTL, Token: e.Ticket, Live: e.EntryLifetime}
}

// EnterOf returns the Enter that an envelope carries.
func EnterOf(req *Request) Enter {
	return Enter{Key: req.Key, Value: req.Value, TTL: req.TTL, Ticket: req.Token, EntryLifetime: req.Live}
}

// Leave removes one waiter from the queue of a lock, and releases the key if it was handed over to
// that waiter. It is granted if the waiter was in the queue.
type Leave struct {
	// Key is the key of the lock.
	Key string
	// Value is the waiter's random value.
	Value string
	// TTL is the TTL that the waiter wants for its lock. It is a part of the waiter's name in the
	// queue.
	TTL time.Duration
	// KeepLock says that the waiter has taken the lock, so that the key must not be released.
	KeepLock bool
}

// Request returns the Leave in its envelope.
func (l Leave) Request() Request {
	return Request{Op: OpLeave, Key: l.Key, Value: l.Value, TTL: l.TTL, Held: l.KeepLock}
}

// LeaveOf returns the Leave that an envelope carries.
func LeaveOf(req *Request) Leave {
	return Leave{Key: req.Key, Value: req.Value, TTL: req.TTL, KeepLock: req.Held}
}

// Slots lists the free slots of a semaphore, and can add one waiter to its queue. It is granted if a
// slot is free.
type Slots struct {
	// Family is the part that the keys of the semaphore's slots share.
	Family string
	// SlotCount is the number of slots of the semaphore.
	SlotCount int
	// FirstSlot is the slot from which free slots are listed, if there are more than
	// MaxSlotsReadDirectly.
	FirstSlot int
	// Value is the waiter's random value.
	Value string
	// TTL is the TTL that the waiter wants for its lock. It is a part of the waiter's name in the
	// queue.
	TTL time.Duration
	// Ticket is the sort key of the queue entry. With 0 the request only reads, and adds no entry.
	Ticket uint64
	// EntryLifetime is how long the queue entry lasts unless the request is repeated.
	EntryLifetime time.Duration
}

// Request returns the Slots in its envelope.
func (s Slots) Request() Request {
	return Request{
		Op:        OpSlots,
		Key:       s.Family,
		Slots:     s.SlotCount,
		FirstSlot: s.FirstSlot,
		Value:     s.Value,
		TTL:       s.TTL,
		Token:     s.Ticket,
		Live:      s.EntryLifetime,
	}
}

// SlotsOf returns the Slots that an envelope carries.
func SlotsOf(req *Request) Slots {
	return Slots{
		Family:        req.Key,
		SlotCount:     req.Slots,
		FirstSlot:     req.FirstSlot,
		Value:         req.Value,
		TTL:           req.TTL,
		Ticket:        req.Token,
		EntryLifetime: req.Live,
	}
}

// LeaveSlots removes one waiter from the queue of a semaphore. It is granted if the waiter was in the
// queue.
type LeaveSlots struct {
	// Family is the part that the keys of the semaphore's slots share.
	Family string
	// SlotCount is the number of slots of the semaphore.
	SlotCount int
	// Value is the waiter's random value.
	Value string
	// TTL is the TTL that the waiter wants for its lock. It is a part of the waiter's name in the
	// queue.
	TTL time.Duration
}

// Request returns the LeaveSlots in its envelope.
func (l LeaveSlots) Request() Request {
	return Request{Op: OpLeaveSlots, Key: l.Family, Slots: l.SlotCount, Value: l.Value, TTL: l.TTL}
}

// LeaveSlotsOf returns the LeaveSlots that an envelope carries.
func LeaveSlotsOf(req *Request) LeaveSlots {
	return LeaveSlots{Family: req.Key, SlotCount: req.Slots, Value: req.Value, TTL: req.TTL}
}

// Echo publishes a text. Its arrival proves that a subscription leads to the server that gets the
// requests (R8).
type Echo struct {
	// Channel is the channel on which the node publishes.
	Channel string
	// Text is the message that the node publishes.
	Text string
}

// Request returns the Echo in its envelope.
func (e Echo) Request() Request {
	return Request{Op: OpEcho, Other: e.Channel, Next: e.Text}
}

// EchoOf returns the Echo that an envelope carries.
func EchoOf(req *Request) Echo {
	return Echo{Channel: req.Other, Text: req.Next}
}
