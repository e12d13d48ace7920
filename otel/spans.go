package redlockotel

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/quorumlock/redlock/redlock"
)

const (
	tokenKey  = attribute.Key("redlock.lock.token")
	roundsKey = attribute.Key("redlock.acquire.rounds")
)

// trace starts, updates or ends the span for a lock event.
func (o *observer) trace(ctx context.Context, e redlock.Event) {
	if e.Kind == redlock.AcquireStarted {
		_, span := o.tracer.Start(ctx, "redlock.acquire", trace.WithAttributes(nameKey.String(toValidUTF8(e.Name))))
		caller := copyTraceContext(ctx)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.known[e.ID] = &record{acquire: span, caller: caller}
		return
	}
	r := o.record(e)
	if r == nil { // A renewal can finish after its lock is no longer held.
		none := trace.SpanFromContext(context.Background())
		r = &record{acquire: none, wait: none}
	}
	switch e.Kind {
	case redlock.WaitStarted:
		_, r.wait = o.tracer.Start(trace.ContextWithSpan(ctx, r.acquire), "redlock.wait", trace.WithAttributes(nameKey.String(toValidUTF8(e.Name))))
	case redlock.WaitEnded:
		end(r.wait, e)
	case redlock.TokenWrittenBack:
		r.acquire.AddEvent("redlock.token.written_back", trace.WithAttributes(tokenKey.Int64(int64(e.Token))))
	case redlock.AcquireEnded:
		r.acquire.SetAttributes(roundsKey.Int(e.Rounds))
		end(r.acquire, e)
	case redlock.RenewEnded:
		o.recordFinishedSpan(ctx, "redlock.renew", e, r)
	case redlock.LockLost:
		o.recordFinishedSpan(ctx, "redlock.loss", e, r)
	case redlock.ReleaseEnded:
		o.recordFinishedSpan(ctx, "redlock.release", e, r)
	}
}

// record returns the record for an event, or nil. It deletes the record once the acquisition has finished and the lock
// is not held.
func (o *observer) record(e redlock.Event) *record {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := o.known[e.ID]
	if r == nil {
		return nil
	}
	switch e.Kind {
	case redlock.AcquireEnded:
		r.acquired = e.Err == nil
		r.ended = r.ended || e.Err != nil
	case redlock.LockLost, redlock.LockDetached, redlock.ReleaseEnded:
		r.ended = true
	}
	if r.ended && (r.acquired || e.Kind == redlock.AcquireEnded) {
		delete(o.known, e.ID)
	}
	return r
}

// recordFinishedSpan records a span for an operation that has just finished, and links it to the acquire span.
func (o *observer) recordFinishedSpan(ctx context.Context, name string, e redlock.Event, r *record) {
	now := time.Now()
	opts := []trace.SpanStartOption{
		trace.WithTimestamp(now.Add(-e.Duration)), trace.WithAttributes(nameKey.String(toValidUTF8(e.Name))),
	}
	if sc := r.acquire.SpanContext(); sc.IsValid() {
		opts = append(opts, trace.WithLinks(trace.Link{SpanContext: sc}))
	}
	_, span := o.tracer.Start(ctx, name, opts...)
	end(span, e, trace.WithTimestamp(now))
}

// end ends a span and records the event's result. Contention and cancellation do not set the error status.
func end(span trace.Span, e redlock.Event, opts ...trace.SpanEndOption) {
	if e.Token != 0 {
		span.SetAttributes(tokenKey.Int64(int64(e.Token)))
	}
	if e.Err != nil {
		class := errorType(e.Err)
		span.SetAttributes(errorKey.String(class))
		if class != "held" && class != "canceled" {
			span.SetStatus(codes.Error, toValidUTF8(e.Err.Error()))
		}
	}
	span.End(opts...)
}
