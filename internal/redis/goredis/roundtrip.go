package goredis

import (
	"context"
	"time"
)

// roundTripLimit is a context whose deadline is never more than timeout away. go-redis asks for the deadline before
// each read and write, so each round trip of a login gets that time anew.
type roundTripLimit struct {
	context.Context
	timeout time.Duration
}

func (c roundTripLimit) Deadline() (time.Time, bool) {
	limit := time.Now().Add(c.timeout)
	if deadline, ok := c.Context.Deadline(); ok && deadline.Before(limit) {
		return deadline, true
	}
	return limit, true
}

// overallContextKey is the key under which a roundTripLimit has its parent.
type overallContextKey struct{}

func (c roundTripLimit) Value(key any) any {
	if key == (overallContextKey{}) {
		return c.Context
	}
	return c.Context.Value(key)
}

// overallDeadline returns the deadline of ctx for a step that is no round trip.
func overallDeadline(ctx context.Context) (time.Time, bool) {
	if overall, ok := ctx.Value(overallContextKey{}).(context.Context); ok {
		return overall.Deadline()
	}
	return ctx.Deadline()
}
