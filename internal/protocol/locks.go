package protocol

import "time"

// This file has the operations that take, extend, release and read locks.

// Acquire sets a free key to a value. It is also granted if the key holds that value already, so a
// client can repeat it after a lost reply (R6).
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
	// Standing says whether a free key is left to the waiters in its queue.
	Standing Standing
}

// Request returns the Acquire in its envelope.
func (a Acquire) Request() Request {
	return Request{
		Op:       OpAcquire,
		Key:      a.Key,
		Value:    a.Value,
		TTL:      a.TTL,
		Token:    a.ProposedToken,
		Standing: a.Standing,
	}
}

// AcquireOf returns the Acquire that an envelope carries.
func AcquireOf(req *Request) Acquire {
	return Acquire{
		Key:           req.Key,
		Value:         req.Value,
		TTL:           req.TTL,
		ProposedToken: req.Token,
		Standing:      req.Standing,
	}
}

// AcquireAll acquires several keys with one common token, or changes nothing if another client has any
// of them. Afterwards each key is extended and released by itself.
type AcquireAll struct {
	// Entries lists the keys, each with its value. No key may appear twice.
	Entries []Entry
	// TTL is the time to live that every key gets.
	TTL time.Duration
	// ProposedToken is the token that the client suggests. The node answers with a higher one if its
	// counter is ahead (R10).
	ProposedToken uint64
	// Standing says whether a free key is left to the waiters in its queue.
	Standing Standing
}

// Request returns the AcquireAll in its envelope.
func (a AcquireAll) Request() Request {
	return Request{Op: OpAcquireAll, All: a.Entries, TTL: a.TTL, Token: a.ProposedToken, Standing: a.Standing}
}

// AcquireAllOf returns the AcquireAll that an envelope carries.
func AcquireAllOf(req *Request) AcquireAll {
	return AcquireAll{Entries: req.All, TTL: req.TTL, ProposedToken: req.Token, Standing: req.Standing}
}

// Extend prolongs the life of a key that holds a value. It never shortens that life.
type Extend struct {
	// Key is the key of the lock.
	Key string
	// Value is the holder's random value.
	Value string
	// TTL is how long the key must live at least, from now on.
	TTL time.Duration
	// Token is the lock's token, to which the node raises its counter.
	Token uint64
	// Repair lets a node that may vote set a missing value again. The reply is then Repaired instead
	// of Granted (R12).
	Repair bool
}

// Request returns the Extend in its envelope.
func (e Extend) Request() Request {
	return Request{Op: OpExtend, Key: e.Key, Value: e.Value, TTL: e.TTL, Token: e.Token, Repair: e.Repair}
}

// ExtendOf returns the Extend that an envelope carries.
func ExtendOf(req *Request) Extend {
	return Extend{Key: req.Key, Value: req.Value, TTL: req.TTL, Token: req.Token, Repair: req.Repair}
}

// Release deletes a key if it holds a value. It is refused if the key does not hold the value.
type Release struct {
	// Key is the key of the lock.
	Key string
	// Value is the holder's random value.
	Value string
	// RestoreValue is set to undo a failed Resume. The key then gets this old value back, unless that
	// was released since.
	RestoreValue string
	// RepeatFor is the longest time that the key may still live. An unconfirmed release is repeated
	// for that long (R5).
	RepeatFor time.Duration
}

// Request returns the Release in its envelope.
func (r Release) Request() Request {
	return Request{Op: OpRelease, Key: r.Key, Value: r.Value, Other: r.RestoreValue, TTL: r.RepeatFor}
}

// ReleaseOf returns the Release that an envelope carries.
func ReleaseOf(req *Request) Release {
	return Release{Key: req.Key, Value: req.Value, RestoreValue: req.Other, RepeatFor: req.TTL}
}

// Resume replaces the value in a key by a new value, with a full TTL.
type Resume struct {
	// Key is the key of the lock.
	Key string
	// Value is the new value.
	Value string
	// OldValue is the value that the key must hold.
	OldValue string
	// TTL is the time to live that the key gets.
	TTL time.Duration
	// ProposedToken is the token that the client suggests. The node answers with a higher one if its
	// counter is ahead (R10).
	ProposedToken uint64
}

// Request returns the Resume in its envelope.
func (r Resume) Request() Request {
	return Request{
		Op:    OpResume,
		Key:   r.Key,
		Value: r.Value,
		Other: r.OldValue,
		TTL:   r.TTL,
		Token: r.ProposedToken,
	}
}

// ResumeOf returns the Resume that an envelope carries.
func ResumeOf(req *Request) Resume {
	return Resume{Key: req.Key, Value: req.Value, OldValue: req.Other, TTL: req.TTL, ProposedToken: req.Token}
}

// Fence raises the counter of a key to the lock's token, if the key holds the value (R10).
type Fence struct {
	// Key is the key of the lock.
	Key string
	// Value is the holder's random value.
	Value string
	// Token is the token that the majority has agreed on.
	Token uint64
}

// Request returns the Fence in its envelope.
func (f Fence) Request() Request {
	return Request{Op: OpFence, Key: f.Key, Value: f.Value, Token: f.Token}
}

// FenceOf returns the Fence that an envelope carries.
func FenceOf(req *Request) Fence {
	return Fence{Key: req.Key, Value: req.Value, Token: req.Token}
}

// Expire is a release that keeps the name taken for the rest of a MinHold (R11).
type Expire struct {
	// Key is the key of the lock.
	Key string
	// Value is the holder's random value.
	Value string
	// Placeholder is the value, held by nobody, that replaces the holder's value.
	Placeholder string
	// PlaceholderTTL is the time after which the placeholder expires.
	PlaceholderTTL time.Duration
	// RepeatFor is the longest time that the key may still live. An unconfirmed release is repeated
	// for that long (R5).
	RepeatFor time.Duration
}

// Request returns the Expire in its envelope.
func (e Expire) Request() Request {
	return Request{
		Op:    OpExpire,
		Key:   e.Key,
		Value: e.Value,
		Next:  e.Placeholder,
		Live:  e.PlaceholderTTL,
		TTL:   e.RepeatFor,
	}
}

// ExpireOf returns the Expire that an envelope carries.
func ExpireOf(req *Request) Expire {
	return Expire{
		Key:            req.Key,
		Value:          req.Value,
		Placeholder:    req.Next,
		PlaceholderTTL: req.Live,
		RepeatFor:      req.TTL,
	}
}

// Inspect reads who holds a key. It is granted if the key exists.
type Inspect struct {
	// Key is the key of the lock.
	Key string
}

// Request returns the Inspect in its envelope.
func (i Inspect) Request() Request {
	return Request{Op: OpInspect, Key: i.Key}
}

// Force deletes a key, whatever value it holds. It is granted if there was a key. A key of another
// type than a lock stays.
type Force struct {
	// Key is the key of the lock.
	Key string
}

// Request returns the Force in its envelope.
func (f Force) Request() Request {
	return Request{Op: OpForce, Key: f.Key}
}

// Scan lists one page of the keys that hold locks; see [ScanReply].
type Scan struct {
	// Pattern is the glob pattern that the keys must match.
	Pattern string
	// Cursor is empty for the first page, and then the Cursor of the previous reply.
	Cursor string
}

// Request returns the Scan in its envelope.
func (s Scan) Request() Request {
	return Request{Op: OpScan, Other: s.Pattern, Value: s.Cursor}
}

// ScanOf returns the Scan that an envelope carries.
func ScanOf(req *Request) Scan {
	return Scan{Pattern: req.Other, Cursor: req.Value}
}
