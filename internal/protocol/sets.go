package protocol

// This file has the operation that takes several names at once.

import "time"

// AcquireAll is a request that acquires several keys with one common token. It changes nothing if another
// client holds any of them. Afterwards each key is extended and released separately.
type AcquireAll struct {
	// Entries lists the keys, each with its value. No key may appear twice.
	Entries []Entry
	// TTL is the time to live that every key gets.
	TTL           time.Duration
	ProposedToken uint64
	Standing      Standing
	// SlotCount has the same meaning as in [Acquire].
	SlotCount int
}

func (a AcquireAll) Request() Request {
	return Request{Op: OpAcquireAll, All: a.Entries, TTL: a.TTL, Token: a.ProposedToken, Standing: a.Standing, Slots: a.SlotCount}
}
