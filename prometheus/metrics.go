// Package redlockprometheus exports Prometheus metrics for a [redlock.Locker].
//
//	metrics := redlockprometheus.New()
//	prometheus.MustRegister(metrics)
//	locker, err := redlock.Open(urls, append(options, redlock.WithObserver(metrics.Observe))...)
//
// The package directory also contains a Grafana dashboard (dashboard.json) and alerting rules (alerts.yml).
//
// # Metrics
//
//	Name                        Type       Description                           Labels
//	redlock_acquire_seconds     histogram  latency of Lock, TryLock and similar  outcome
//	redlock_waiters             gauge      calls waiting for a lock
//	redlock_locks_held          gauge      locks currently held
//	redlock_hold_seconds        histogram  how long locks were held
//	redlock_locks_lost_total    counter    locks lost before their release
//	redlock_renewals_total      counter    renewal and Extend attempts           outcome
//	redlock_lockers_overloaded  gauge      Lockers rejecting new locks
//	redlock_node_up             gauge      1 if the node is voting, otherwise 0  node
//	redlock_node_quarantined    gauge      1 if reachable but quarantined        node
//	redlock_node_events_total   counter    node health events                    node, event
//
// # Labels
//
// The outcome label is ok, held, no_quorum, overloaded, lost or other. A call that is cancelled or times out while
// waiting reports the outcome of its last attempt.
//
// The event label has the following values:
//
//   - up, down, quarantined: the node entered that state.
//   - settled: the node caught up with the other nodes after a quarantine.
//   - settled_by_clock: the node caught up, but too few other nodes were both reachable and known to have kept their
//     fencing tokens, so token order temporarily depends on the [nodes' clocks].
//   - may_evict: the node has an eviction policy.
//   - has_replicas: the node has replicas but is not addressed through Sentinel or Redis Cluster, so the conditions
//     for [one endpoint] apply to its failovers.
//   - guard_bypassed: a Locker without the restart guard shares the node with clients that use the guard.
//   - release_abandoned: the Locker stopped trying to delete lock keys that may outlive MaxTTL.
//
// By default, lock names are not used as labels because their cardinality is unbounded. See [WithNames].
//
// [nodes' clocks]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#clocks
// [one endpoint]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#failover-behind-one-endpoint
package redlockprometheus

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumlock/redlock/redlock"
)

// Option configures the [Metrics] returned by [New].
type Option func(*Metrics)

// WithNames adds a "lock" label to the lock metrics. The function f maps a lock name to a label value, for example
// "order/42" to "order". Keep the number of distinct values small, because each creates about 140 series.
func WithNames(f func(lock string) string) Option { return func(m *Metrics) { m.names = f } }

// Metrics is a [prometheus.Collector] for lock and node metrics. Register it once. It can observe multiple Lockers.
type Metrics struct {
	names func(string) string
	known sync.Map // the lock label values whose series have been initialized

	mu      sync.Mutex
	lockers map[string]int // the number of Lockers that use each node

	acquired    *prometheus.HistogramVec
	waiting     *prometheus.GaugeVec
	held        *prometheus.GaugeVec
	holds       *prometheus.HistogramVec
	lost        *prometheus.CounterVec
	renewals    *prometheus.CounterVec
	overloaded  prometheus.Gauge
	nodeUp      *prometheus.GaugeVec
	quarantined *prometheus.GaugeVec
	nodeEvents  *prometheus.CounterVec
}

// New creates a collector. The caller must register it with a Prometheus registry.
func New(opts ...Option) *Metrics {
	m := &Metrics{lockers: map[string]int{}}
	for _, opt := range opts {
		opt(m)
	}
	var labels []string
	if m.names != nil {
		labels = []string{"lock"}
	}
	outcome := append([]string{"outcome"}, labels...)
	gauge := func(name, help string, labels []string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
	}
	counter := func(name, help string, labels []string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	m.acquired = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "redlock_acquire_seconds", Help: "Duration of lock acquisition calls, including time spent waiting.",
		Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}}, outcome)
	m.holds = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "redlock_hold_seconds", Help: "Time from acquisition until a lock is released, lost or detached.",
		Buckets: []float64{.001, .005, .01, .05, .1, .5, 1, 5, 10, 30, 60, 300, 1800, 7200}}, labels)
	m.waiting = gauge("redlock_waiters", "Number of calls waiting for a lock.", labels)
	m.held = gauge("redlock_locks_held", "Number of locks currently held.", labels)
	m.lost = counter("redlock_locks_lost_total", "Number of locks lost before they were released.", labels)
	m.renewals = counter("redlock_renewals_total", "Number of attempts to renew or extend a lock.", outcome)
	m.overloaded = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "redlock_lockers_overloaded", Help: "Number of Lockers rejecting new locks because renewals are behind schedule."})
	m.nodeUp = gauge("redlock_node_up", "1 if the node is voting, 0 if it is down or quarantined.", []string{"node"})
	m.quarantined = gauge("redlock_node_quarantined", "1 if the node is quarantined, 0 if it is voting or down.", []string{"node"})
	m.nodeEvents = counter("redlock_node_events_total", "Number of node health events.", []string{"node", "event"})
	if m.names == nil {
		m.initSeries()
	}
	return m
}

// initSeries initializes the series for a lock label value to 0, so that the first event shows as an increase.
func (m *Metrics) initSeries(lock ...string) {
	for _, outcome := range outcomes {
		m.acquired.WithLabelValues(append([]string{outcome}, lock...)...)
		m.renewals.WithLabelValues(append([]string{outcome}, lock...)...)
	}
	m.acquired.WithLabelValues(append([]string{outcomeOverloaded}, lock...)...)
	m.waiting.WithLabelValues(lock...)
	m.held.WithLabelValues(lock...)
	m.holds.WithLabelValues(lock...)
	m.lost.WithLabelValues(lock...)
}

// toValidUTF8 replaces invalid UTF-8, which makes the Prometheus client panic if it appears in a label.
func toValidUTF8(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

func (m *Metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.acquired, m.waiting, m.held, m.holds, m.lost, m.renewals, m.overloaded,
		m.nodeUp, m.quarantined, m.nodeEvents,
	}
}

// Describe implements [prometheus.Collector].
func (m *Metrics) Describe(to chan<- *prometheus.Desc) {
	for _, c := range m.collectors() {
		c.Describe(to)
	}
}

// Collect implements [prometheus.Collector].
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.collectors() {
		c.Collect(to)
	}
}

// Observe updates the metrics for an event. Pass this method to [redlock.WithObserver].
func (m *Metrics) Observe(_ context.Context, e redlock.Event) {
	switch {
	case e.Node != "":
		m.observeNode(toValidUTF8(e.Node), e)
	case e.Kind == redlock.OverloadStarted:
		m.overloaded.Inc()
	case e.Kind == redlock.OverloadEnded:
		m.overloaded.Dec()
	default:
		m.observeLock(e)
	}
}

// observeLock updates the metrics for a lock or acquisition event.
func (m *Metrics) observeLock(e redlock.Event) {
	var lock []string
	if m.names != nil {
		lock = []string{toValidUTF8(m.names(e.Name))}
		if _, known := m.known.LoadOrStore(lock[0], true); !known {
			m.initSeries(lock...)
		}
	}
	switch e.Kind {
	case redlock.AcquireEnded:
		m.acquired.WithLabelValues(append([]string{outcome(e.Err)}, lock...)...).Observe(e.Duration.Seconds())
		if e.Err == nil {
			m.held.WithLabelValues(lock...).Inc()
		}
	case redlock.WaitStarted:
		m.waiting.WithLabelValues(lock...).Inc()
	case redlock.WaitEnded:
		m.waiting.WithLabelValues(lock...).Dec()
	case redlock.RenewEnded:
		m.renewals.WithLabelValues(append([]string{outcome(e.Err)}, lock...)...).Inc()
	case redlock.LockLost:
		m.lost.WithLabelValues(lock...).Inc()
		m.observeLockEnd(e, lock)
	case redlock.LockDetached, redlock.ReleaseEnded:
		m.observeLockEnd(e, lock)
	}
}

// observeLockEnd records that a lock was released, lost or detached. Exactly one of these events occurs for each lock.
func (m *Metrics) observeLockEnd(e redlock.Event, lock []string) {
	m.held.WithLabelValues(lock...).Dec()
	m.holds.WithLabelValues(lock...).Observe(e.Held.Seconds())
}

// outcomeOverloaded is not among the outcomes below, because it does not apply to renewals.
const outcomeOverloaded = "overloaded"

var outcomes = []string{"ok", "held", "no_quorum", "lost", "other"}

func outcome(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, redlock.ErrOverloaded): // Such an error matches ErrNoQuorum or ErrHeld too.
		return outcomeOverloaded
	case errors.Is(err, redlock.ErrNoQuorum):
		return "no_quorum"
	case errors.Is(err, redlock.ErrHeld):
		return "held"
	case errors.Is(err, redlock.ErrLost):
		return "lost"
	}
	return "other"
}
