// Package redlockotel records OpenTelemetry metrics and spans for a [redlock.Locker].
//
//	observe, err := redlockotel.Observer()
//	…
//	locker, err := redlock.Open(urls, append(options, redlock.WithObserver(observe))...)
//
// If the Locker uses a go-redis client that is instrumented with redisotel, add [redlock.WithoutHooks]. Otherwise,
// every pipeline that the Locker sends starts a separate trace, regardless of whether the request is sampled.
//
//	locker, err := redlock.NewUniversal(client, append(options, redlock.WithoutHooks(), redlock.WithObserver(observe))...)
//
// # Metrics
//
// Durations are in seconds.
//
//	Name                        Type       Description                           Attributes
//	redlock.acquire.duration    histogram  latency of Lock, TryLock and similar  error.type
//	redlock.acquire.active      up-down    acquisitions in progress
//	redlock.wait.duration       histogram  time spent waiting for a lock         error.type
//	redlock.wait.active         up-down    calls waiting for a lock
//	redlock.renew.duration      histogram  latency of renewals and Extend        error.type
//	redlock.release.duration    histogram  latency of Unlock                     error.type
//	redlock.lock.duration       histogram  how long locks were held              redlock.lock.end
//	redlock.lock.active         up-down    locks currently held
//	redlock.lock.lost           counter    locks lost before their release
//	redlock.token.written_back  counter    tokens needing a second round trip
//	redlock.locker.overloaded   up-down    Lockers rejecting new locks
//	redlock.node.up             gauge      1 if the node is voting, otherwise 0  redlock.node.name
//	redlock.node.quarantined    gauge      1 if reachable but quarantined        redlock.node.name
//	redlock.node.events         counter    node events (down, up, quarantined…)  redlock.node.name, redlock.node.event
//
// The error.type attribute is set only on failure. Its value is held, no_quorum, overloaded, lost, closed, canceled,
// timeout or _OTHER. The redlock.lock.end attribute is released, lost or detached. A lock that Close leaves to expire
// counts as detached. By default, lock names are not used as metric attributes because their cardinality is unbounded.
// See [WithNames].
//
// # Spans
//
// Each acquisition creates a redlock.acquire span, with a redlock.wait child span if the call has to wait. The
// redlock.renew, redlock.release and redlock.loss spans link to the redlock.acquire span of the same lock.
//
// A span's parent comes from the context passed to the call. Renewal and loss spans use the context passed to Lock.
// Spans include the lock name and fencing token, but never the lock's secret value.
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

// Option configures the observer returned by [Observer].
type Option func(*observer)

// WithTracerProvider sets the tracer provider. The default is [otel.GetTracerProvider].
func WithTracerProvider(p trace.TracerProvider) Option { return func(o *observer) { o.tracers = p } }

// WithMeterProvider sets the meter provider. The default is [otel.GetMeterProvider].
func WithMeterProvider(p metric.MeterProvider) Option { return func(o *observer) { o.provider = p } }

// WithNames adds the redlock.lock.name attribute to the lock metrics. The function f maps a lock name to an attribute
// value, for example "order/42" to "order". Keep the number of distinct values small.
func WithNames(f func(lock string) string) Option { return func(o *observer) { o.names = f } }

// observer converts events to metrics and spans. Between events, it keeps one entry per pending acquisition or held
// lock, and one per node.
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

// node is the last reported state of a node.
type node struct {
	lockers int               // the number of Lockers that use the node
	state   redlock.EventKind // NodeUp, NodeDown or NodeQuarantined
}

// record is the tracing state of an acquisition and the resulting lock.
type record struct {
	acquire, wait trace.Span      // wait is nil until the call starts waiting
	caller        context.Context // has the span and the baggage of the call, but no reference to its ctx
	acquired      bool
	ended         bool // the call failed or the lock is no longer held; a loss can precede AcquireEnded
}

// Observer returns a function to pass to [redlock.WithObserver]. Multiple Lockers can share the same function.
// Observer returns an error if a metric instrument cannot be created.
func Observer(opts ...Option) (func(context.Context, redlock.Event), error) {
	o := &observer{tracers: otel.GetTracerProvider(), provider: otel.GetMeterProvider()}
	for _, opt := range opts {
		opt(o)
	}
	o.tracer = o.tracers.Tracer(scope)
	o.known = map[uint64]*record{}
	o.nodes = map[string]*node{}
	if err := o.meters.make(o.provider.Meter(scope), o.reportNodesIn); err != nil {
		return nil, err
	}
	return o.observe, nil
}

func (o *observer) observe(ctx context.Context, e redlock.Event) {
	switch e.Kind {
	case redlock.NodeAdded, redlock.NodeRemoved, redlock.NodeDown, redlock.NodeUp, redlock.NodeQuarantined, redlock.NodeSettled,
		redlock.NodeMayEvict, redlock.NodeGuardBypassed, redlock.NodeHasReplicas, redlock.ReleaseAbandoned:
		e.Node = toValidUTF8(e.Node)
		o.updateNode(e)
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

// toValidUTF8 replaces invalid UTF-8, which would make an OTLP exporter drop the whole batch.
func toValidUTF8(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// errorType returns the error.type attribute for err. The most informative class comes first, because an error can
// match several: a cancelled wait also matches the reason for waiting, such as ErrHeld.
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
