package protocol

// This file has the operations that leave the placeholder of a MinHold, and copy it to a restarted node.

import "time"

// Expire is a request that releases a lock, but keeps others from taking it until its MinHold time is
// over. The key holds a placeholder value meanwhile (R11).
type Expire struct {
	Key   string
	Value string
	// Placeholder is the value, held by nobody, that replaces the holder's value.
	Placeholder string
	// PlaceholderTTL is the time after which the placeholder expires.
	PlaceholderTTL time.Duration
	RepeatFor      time.Duration
}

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

func ExpireOf(req *Request) Expire {
	return Expire{
		Key:            req.Key,
		Value:          req.Value,
		Placeholder:    req.Next,
		PlaceholderTTL: req.Live,
		RepeatFor:      req.TTL,
	}
}

// CopyPlaceholders is a request that sets and lists placeholders on a node, whether or not it votes. It leaves out those
// whose keys are taken. The vote is Refused if it is another copy's turn, but the placeholders are set regardless.
// A node that is likely to evict keys because of the copy sets nothing, and replies with an error.
type CopyPlaceholders struct {
	// Copier is a random text that is the same in all requests of one copy.
	Copier string
	// Turn is for how long this copy has the turn from now on. With 0 the request ends the turn.
	Turn time.Duration
	// Placeholders are the placeholders to set. Each must have time left.
	Placeholders []LongLock
}

func (c CopyPlaceholders) Request() Request { return Request{Op: OpCopyPlaceholders, Parameters: c} }
