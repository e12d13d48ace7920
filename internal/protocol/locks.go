package protocol

import "time"

// This file has the operations that take, extend and release locks.

// Acquire is a request that sets a free key to a value. The node also grants it if the key holds that
// value already, so a client can repeat it after a lost reply (R6).
type Acquire struct {
	// Key is the key of the lock.
	Key string
	// Value is the holder's random value.
	Value string
	// TTL is the time to live that the key gets.
	TTL time.Duration
	// ProposedToken is the token that the client suggests. The node answers with a higher one if its
	// counter is ahead (R10).
	ProposedToken uint64
	// Standing says whether the request must give way to queued waiters, even if a key is free.
	Standing Standing
	// SlotCount is the size of the semaphore if Key is a slot that the client has guessed, and otherwise 0. A node that
	// refuses a guess usually lists the free slots in Reply.Listing, which saves a separate request (R15).
	SlotCount int
}

func (a Acquire) Request() Request {
	return Request{
		Op:       OpAcquire,
		Key:      a.Key,
		Value:    a.Value,
		TTL:      a.TTL,
		Token:    a.ProposedToken,
		Standing: a.Standing,
		Slots:    a.SlotCount,
	}
}

// Extend is a request that prolongs the life of Key, if the key holds Value. It never shortens that life.
type Extend struct {
	Key   string
	Value string
	// TTL is how long the key must live at least, from now on.
	TTL time.Duration
	// Token is the lock's token, to which the node raises its counter.
	Token uint64
	// Repair asks the node to set the key again if it is missing. Only a node that may vote does so. Its
	// reply then has Repaired set, and does not count as a grant (R12).
	Repair bool
	// Check says that TTL only reaches the end that the lock has already. A node that may not extend or repair a long
	// lock then refuses if it lacks the lock. Otherwise it moves the key's expiry to that end, but does not vote (R19).
	Check bool
	// Placeholder says that Value is the placeholder of a MinHold, and that TTL only reaches the end that it has already.
	// The node lists the placeholder if TTL exceeds the MaxTTL (R11). It must not be combined with Repair or Check.
	Placeholder bool
}

func (e Extend) Request() Request {
	return Request{
		Op: OpExtend, Key: e.Key, Value: e.Value, TTL: e.TTL, Token: e.Token,
		Repair: e.Repair, Check: e.Check, Placeholder: e.Placeholder,
	}
}

// Release is a request that deletes Key if the key holds Value. Otherwise the node refuses.
type Release struct {
	Key   string
	Value string
	// RestoreValue is set only to undo a failed Resume, and is the value that the Resume replaced. The key
	// gets this value back instead of being deleted, unless the value was released meanwhile.
	RestoreValue string
	// RepeatFor is the longest time that the key may still live. An unconfirmed release is repeated
	// for that long (R5).
	RepeatFor time.Duration
}

func (r Release) Request() Request {
	return Request{Op: OpRelease, Key: r.Key, Value: r.Value, OldValue: r.RestoreValue, TTL: r.RepeatFor}
}

// Resume is a request that takes over a lock. It replaces OldValue in the key by Value, and restarts the
// TTL.
type Resume struct {
	Key string
	// Value is the new value.
	Value string
	// OldValue is the value that the key must hold.
	OldValue      string
	TTL           time.Duration
	ProposedToken uint64
}

func (r Resume) Request() Request {
	return Request{
		Op:       OpResume,
		Key:      r.Key,
		Value:    r.Value,
		OldValue: r.OldValue,
		TTL:      r.TTL,
		Token:    r.ProposedToken,
	}
}

// Fence is a request that stores a lock's fencing token on a node. If Key holds Value, the node raises the
// key's token counter to Token (R10).
type Fence struct {
	Key   string
	Value string
	// Token is the token that the majority has agreed on.
	Token uint64
}

func (f Fence) Request() Request {
	return Request{Op: OpFence, Key: f.Key, Value: f.Value, Token: f.Token}
}

// CheckHolder is a request that asks whether a value holds a lock, alone or as one of its readers. The vote is Granted if
// it does. Otherwise Reply.Holder is the value of the key.
type CheckHolder struct{ Key, Value string }

func (c CheckHolder) Request() Request { return Request{Op: OpCheckHolder, Key: c.Key, Value: c.Value} }
