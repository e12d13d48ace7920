// Package redlockotel makes OpenTelemetry metrics and spans of what a
// [redlock.Locker] does:
//
//	observe, err := redlockotel.Observer()
//	…
//	locker, err := redlock.Open(urls, redlock.WithObserver(observe))
//
// If the Locker's go-redis client has the hook of redisotel, add [redlock.WithoutHooks]. Each
// pipeline of the Locker would otherwise start a trace of its own, whatever the sampling of the
// request:
//
//	locker, err := redlock.NewUniversal(client, redlock.WithoutHooks(), redlock.WithObserver(observe))
//
// Metrics (durations in seconds; error.type is there only where it failed):
//
//	redlock.acquire.duration    histogram   Lock, TryLock and the like    error.type
//	redlock.acquire.active      up-down     such calls in progress
//	redlock.wait.duration       histogram   the part that was waiting     error.type
//	redlock.wait.active         up-down     calls that wait
//	redlock.renew.duration      histogram   rounds of renewal, Extend     error.type
//	redlock.release.duration    histogram   Unlock                        error.type
//	redlock.lock.duration       histogram   from acquired to the end      redlock.lock.end
//	redlock.lock.active         up-down     locks that are held
//	redlock.lock.lost           counter     locks that were lost
//	redlock.lock.forgotten      counter     handles dropped without Unlock
//	redlock.token.written_back  counter     second round trips for a token
//	redlock.locker.overloaded   up-down     Lockers that take no new locks
//	redlock.node.up             gauge       1: answers and votes, 0: not  redlock.node.name
//	redlock.node.events         counter     down, up, quarantined, …      redlock.node.name, redlock.node.event
//
// error.type is held, no_quorum, overloaded, lost, closed, canceled, timeout or _OTHER;
// redlock.lock.end is released, lost or detached. Names of locks are not among
// the attributes, since their number has no bound: see [WithNames].
//
// Spans are redlock.acquire, with redlock.wait inside, and redlock.renew,
// redlock.release and redlock.loss, each linked to the redlock.acquire of its
// lock. Parent is the span in the ctx of the call: for renewal and loss that of
// Lock. They have the name of the lock and its token; never its value.
package redlockotel

import (
	"context"
	"errors"
	"strings"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/quorumlock/redlock/redlock"
)

const scope = "github.com/quorumlock/redlock/otel"

// Option is an option of an Observer.
type Option func(*observer)

// WithTracerProvider sets where spans go: default [otel.GetTracerProvider].
func WithTracerProvider(p trace.TracerProvider) Option { return func(o *observer) { o.tracers = p } }

// WithMeterProvider sets where metrics go: default [otel.GetMeterProvider].
func WithMeterProvider(p metric.MeterProvider) Option { return func(o *observer) { o.provider = p } }

// WithNames adds the attribute redlock.lock.name to the metrics of locks: what f
// makes of a lock's name. There should be few of them: "order" for "order/42".
func WithNames(f func(lock string) string) Option { return func(o *observer) { o.names = f } }

// observer tells of locks and nodes. The state between events is small: one
// record for each acquisition and lock that is not over, one for each node.
type observer struct {
	tracers  trace.TracerProvider
	provider metric.MeterProvider
	names    func(lock string) string

	tracer trace.Tracer
	meters

	mu    sync.Mutex
	known map[uint64]*record // by Event.ID
	nodes map[string]*node
}

// node is what was last told of one.
type node struct {
	lockers int   // that have it
	up      int64 // 1 or 0
}

// record is an acquisition, and then its lock.
type record struct {
	acquire, wait trace.Span      // wait is nil while there is none
	caller        context.Context // has the span and the baggage of the call, but no reference to its ctx
	acquired      bool
	over          bool // told before it was acquired: it was lost in between
}

// Observer makes what is given to [redlock.WithObserver]. One may serve several
// Lockers. The error is that of an instrument which could not be made.
func Observer(opts ...Option) (func(context.Context, redlock.Event), error) {
	o := &observer{tracers: otel.GetTracerProvider(), provider: otel.GetMeterProvider()}
	for _, opt := range opts {
		opt(o)
	}
	o.tracer = o.tracers.Tracer(scope)
	o.known = map[uint64]*record{}
	o.nodes = map[string]*node{}
	if err := o.meters.make(o.provider.Meter(scope), o.report); err != nil {
		return nil, err
	}
	return o.observe, nil
}

func (o *observer) observe(ctx context.Context, e redlock.Event) {
	switch e.Kind {
	case redlock.NodeAdded, redlock.NodeRemoved, redlock.NodeDown, redlock.NodeUp, redlock.NodeQuarantined, redlock.NodeSettled,
		redlock.NodeMayEvict, redlock.NodeGuardBypassed, redlock.NodeHasReplicas, redlock.ReleaseAbandoned:
		e.Node = valid(e.Node)
		o.hear(e)
		o.countNode(ctx, e)
	case redlock.OverloadStarted:
		o.overloaded.Add(ctx, 1)
	case redlock.OverloadEnded:
		o.overloaded.Add(ctx, -1)
	default:
		ctx, hasParent := o.readableContext(ctx, e)
		if hasParent {
			o.trace(ctx, e)
		}
		o.count(ctx, e, o.labels(e))
	}
}

// valid is text as OTLP takes it: for any other an exporter drops the whole batch.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// errorType puts errors into a few classes, the more telling first: a wait that
// ended with its ctx matches what it waited for, too.
func errorType(err error) string {
	for _, class := range []struct {
		is   error
		name string
	}{
		{context.Canceled, "canceled"},
		{context.DeadlineExceeded, "timeout"},
		{redlock.ErrClosed, "closed"},
		{redlock.ErrLost, "lost"},
		{redlock.ErrOverloaded, "overloaded"},
		{redlock.ErrNoQuorum, "no_quorum"},
		{redlock.ErrHeld, "held"},
	} {
		if errors.Is(err, class.is) {
			return class.name
		}
	}
	return "_OTHER"
}
