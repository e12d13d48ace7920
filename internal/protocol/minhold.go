package protocol

// This file has the operation that leaves the placeholder of a MinHold.

import "time"

// Expire is a request that releases a lock, but keeps others from taking it until its MinHold time is
// over. The key holds a placeholder value meanwhile (R11).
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

// Request converts the Expire to the generic Request that is sent to a node.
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

// ExpireOf reads the parameters of the Expire operation from a generic Request.
func ExpireOf(req *Request) Expire {
	return Expire{
		Key:            req.Key,
		Value:          req.Value,
		Placeholder:    req.Next,
		PlaceholderTTL: req.Live,
		RepeatFor:      req.TTL,
	}
}
