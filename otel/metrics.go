package redlockotel

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/quorumlock/redlock/redlock"
)

const (
	errorKey     = attribute.Key("error.type")
	nameKey      = attribute.Key("redlock.lock.name")
	endKey       = attribute.Key("redlock.lock.end")
	nodeKey      = attribute.Key("redlock.node.name")
	nodeEventKey = attribute.Key("redlock.node.event")
)

type meters struct {
	acquire, wait, renew, release, held metric.Float64Histogram
	acquiring, waiting, holding         metric.Int64UpDownCounter
	overloaded                          metric.Int64UpDownCounter
	lost, writtenBack                   metric.Int64Counter
	nodeEvents                          metric.Int64Counter
}

// These are the histogram bucket boundaries, in seconds. Wait and hold times use durationBuckets.
var (
	roundTripBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
	durationBuckets  = []float64{.001, .005, .01, .05, .1, .5, 1, 5, 10, 30, 60, 300, 1800, 7200}
)

func (m *meters) make(meter metric.Meter, reportNodesIn func(redlock.EventKind) metric.Int64Callback) error {
	var errs []error
	histogram := func(h *metric.Float64Histogram, name, description string, bounds []float64) {
		var err error
		*h, err = meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description), metric.WithExplicitBucketBoundaries(bounds...))
		errs = append(errs, err)
	}
	updown := func(c *metric.Int64UpDownCounter, name, unit, description string) {
		var err error
		*c, err = meter.Int64UpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = append(errs, err)
	}
	counter := func(c *metric.Int64Counter, name, unit, description string) {
		var err error
		*c, err = meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = append(errs, err)
	}
	nodeGauge := func(state redlock.EventKind, name, description string) {
		_, err := meter.Int64ObservableGauge(name, metric.WithInt64Callback(reportNodesIn(state)), metric.WithDescription(description))
		errs = append(errs, err)
	}
	histogram(&m.acquire, "redlock.acquire.duration", "Duration of lock acquisition calls, including time spent waiting.", durationBuckets)
	histogram(&m.wait, "redlock.wait.duration", "Time spent waiting for a lock.", durationBuckets)
	histogram(&m.renew, "redlock.renew.duration", "Duration of attempts to renew or extend a lock.", roundTripBuckets)
	histogram(&m.release, "redlock.release.duration", "Duration of Unlock calls.", roundTripBuckets)
	histogram(&m.held, "redlock.lock.duration", "Time from acquisition until a lock is released, lost or detached.", durationBuckets)
	updown(&m.acquiring, "redlock.acquire.active", "{call}", "Number of lock acquisition calls in progress.")
	updown(&m.waiting, "redlock.wait.active", "{call}", "Number of calls waiting for a lock.")
	updown(&m.holding, "redlock.lock.active", "{lock}", "Number of locks currently held.")
	updown(&m.overloaded, "redlock.locker.overloaded", "{locker}", "Number of Lockers rejecting new locks because renewals are behind schedule.")
	counter(&m.lost, "redlock.lock.lost", "{lock}", "Number of locks lost before they were released.")
	counter(&m.writtenBack, "redlock.token.written_back", "{token}", "Number of fencing tokens that required a second round trip.")
	counter(&m.nodeEvents, "redlock.node.events", "{event}", "Number of node health events.")
	nodeGauge(redlock.NodeUp, "redlock.node.up", "1 if the node is voting, 0 if it is down or quarantined.")
	nodeGauge(redlock.NodeQuarantined, "redlock.node.quarantined", "1 if the node is quarantined, 0 if it is voting or down.")
	return errors.Join(errs...)
}

// labels returns the attributes shared by all metrics of a lock.
func (o *observer) labels(e redlock.Event) []attribute.KeyValue {
	if o.names == nil {
		return nil
	}
	return []attribute.KeyValue{nameKey.String(toValidUTF8(o.names(e.Name)))}
}

// count updates the metrics for a lock event.
func (m *meters) count(ctx context.Context, e redlock.Event, labels []attribute.KeyValue) {
	with := func(more ...attribute.KeyValue) metric.MeasurementOption {
		return metric.WithAttributes(append(more, labels...)...)
	}
	recordDuration := func(h metric.Float64Histogram, d time.Duration) {
		if e.Err != nil {
			h.Record(ctx, d.Seconds(), with(errorKey.String(errorType(e.Err))))
			return
		}
		h.Record(ctx, d.Seconds(), with())
	}
	recordLockEnd := func(how string) {
		m.holding.Add(ctx, -1, with())
		m.held.Record(ctx, e.Held.Seconds(), with(endKey.String(how)))
	}
	switch e.Kind {
	case redlock.AcquireStarted:
		m.acquiring.Add(ctx, 1, with())
		for _, c := range []metric.Int64Counter{m.lost, m.writtenBack} {
			c.Add(ctx, 0, with()) // Start the series at 0, so that the first event shows as an increase.
		}
	case redlock.AcquireEnded:
		m.acquiring.Add(ctx, -1, with())
		recordDuration(m.acquire, e.Duration)
		if e.Err == nil {
			m.holding.Add(ctx, 1, with())
		}
	case redlock.WaitStarted:
		m.waiting.Add(ctx, 1, with())
	case redlock.WaitEnded:
		m.waiting.Add(ctx, -1, with())
		recordDuration(m.wait, e.Duration)
	case redlock.TokenWrittenBack:
		m.writtenBack.Add(ctx, 1, with())
	case redlock.RenewEnded:
		recordDuration(m.renew, e.Duration)
	case redlock.LockLost:
		m.lost.Add(ctx, 1, with())
		recordLockEnd("lost")
	case redlock.LockDetached:
		recordLockEnd("detached")
	case redlock.ReleaseEnded:
		recordDuration(m.release, e.Duration)
		recordLockEnd("released")
	}
}

func (m *meters) countNode(ctx context.Context, e redlock.Event) {
	what := map[redlock.EventKind]string{
		redlock.NodeDown: "down", redlock.NodeUp: "up", redlock.NodeQuarantined: "quarantined", redlock.NodeSettled: "settled",
		redlock.NodeMayEvict: "may_evict", redlock.NodeGuardBypassed: "guard_bypassed", redlock.NodeHasReplicas: "has_replicas",
		redlock.ReleaseAbandoned: "release_abandoned",
	}[e.Kind]
	if e.Kind == redlock.NodeSettled && e.Err != nil {
		what = "settled_by_clock"
	}
	if what != "" {
		m.nodeEvents.Add(ctx, 1, metric.WithAttributes(nodeKey.String(e.Node), nodeEventKey.String(what)))
	}
}

// updateNode updates the recorded state of a node from an event.
func (o *observer) updateNode(e redlock.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.nodes[e.Node]
	switch {
	case e.Kind == redlock.NodeAdded && n == nil:
		o.nodes[e.Node] = &node{lockers: 1, state: redlock.NodeUp}
	case n == nil: // Ignore a late event from a closed Locker.
	case e.Kind == redlock.NodeAdded:
		n.lockers++
	case e.Kind == redlock.NodeRemoved:
		n.lockers--
		if n.lockers == 0 {
			delete(o.nodes, e.Node)
		}
	case e.Kind == redlock.NodeUp, e.Kind == redlock.NodeDown, e.Kind == redlock.NodeQuarantined:
		n.state = e.Kind
	}
}

// reportNodesIn returns the collection callback of a gauge that is 1 for nodes in the given state, otherwise 0.
func (o *observer) reportNodesIn(state redlock.EventKind) metric.Int64Callback {
	return func(_ context.Context, gauge metric.Int64Observer) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		for name, n := range o.nodes {
			var value int64
			if n.state == state {
				value = 1
			}
			gauge.Observe(value, metric.WithAttributes(nodeKey.String(name)))
		}
		return nil
	}
}
