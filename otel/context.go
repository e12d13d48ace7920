package redlockotel

import (
	"context"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/trace"

	"github.com/quorumlock/redlock/redlock"
)

// lateContext marks the context of an event that may occur after the acquiring call has returned. It must not be read,
// because a framework such as Gin may have reused that call's context for another request.
type lateContext interface{ OutlivesCall() }

// readableContext replaces a lateContext by the copy that was made during the call. hasParent is false if that copy is
// gone because the lock is no longer held. A span would then start a separate trace.
func (o *observer) readableContext(ctx context.Context, e redlock.Event) (readable context.Context, hasParent bool) {
	if _, isLate := ctx.(lateContext); !isLate {
		return ctx, true
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if r := o.known[e.ID]; r != nil {
		return r.caller, true
	}
	return context.Background(), false
}

// copyTraceContext returns a context with the span and the baggage of ctx, which does not refer to ctx.
func copyTraceContext(ctx context.Context) context.Context {
	withSpan := trace.ContextWithSpan(context.Background(), trace.SpanFromContext(ctx))
	return baggage.ContextWithBaggage(withSpan, baggage.FromContext(ctx))
}
