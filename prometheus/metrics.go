// Package redlockprometheus makes Prometheus metrics of what a [redlock.Locker]
// does:
//
//	metrics := redlockprometheus.New()
//	prometheus.MustRegister(metrics)
//	locker, err := redlock.Open(urls, redlock.WithObserver(metrics.Observe))
//
//	redlock_acquire_seconds         histogram  Lock, TryLock and the like          outcome
//	redlock_waiters                 gauge      such calls that wait
//	redlock_locks_held              gauge      locks that are held
//	redlock_hold_seconds            histogram  for how long they were
//	redlock_locks_lost_total        counter    that ended before they were released
//	redlock_locks_forgotten_total   counter    whose handle was dropped without Unlock
//	redlock_renewals_total          counter    rounds of renewal, and Extend       outcome
//	redlock_lockers_overloaded      gauge      Lockers that take no new locks
//	redlock_node_up                 gauge      1: answers and votes, 0: not        node
//	redlock_node_events_total       counter    changes in a node's health          node, event
//
// The outcome is ok, held, no_quorum, overloaded, lost or other. A wait that ended with its
// context has that of its last round. The event is up, down, quarantined, settled,
// settled_by_clock where too few other nodes are sure to have kept their tokens,
// may_evict where a node has an eviction policy, has_replicas where a plain address leads to a master with replicas,
// guard_bypassed where a Locker without the restart guard shares a node with clients that have it, or
// release_abandoned where keys that may outlive the MaxTTL are left on a node.
//
// Names of locks are no label, since their number has no bound: see [WithNames].
//
// The file dashboard.json beside this package is a Grafana dashboard of these
// metrics.
package redlockprometheus

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumlock/redlock/redlock"
)

// Option is an option of New.
type Option func(*Metrics)

// WithNames adds the label lock to the metrics of locks: what f makes of a lock's
// name. There should be few of them, since each has about 140 series: "order" for "order/42".
func WithNames(f func(lock string) string) Option { return func(m *Metrics) { m.names = f } }

// Metrics is a prometheus.Collector, to be registered once. It may observe several
// Lockers.
type Metrics struct {
	names func(string) string
	known sync.Map // labels that names has made

	mu      sync.Mutex
	lockers map[string]int // how many have a node

	acquired   *prometheus.HistogramVec
	waiting    *prometheus.GaugeVec
	held       *prometheus.GaugeVec
	holds      *prometheus.HistogramVec
	lost       *prometheus.CounterVec
	forgotten  *prometheus.CounterVec
	renewals   *prometheus.CounterVec
	overloaded prometheus.Gauge
	nodeUp     *prometheus.GaugeVec
	nodeEvents *prometheus.CounterVec
}

// New makes the Metrics. Nothing is registered.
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
		Name: "redlock_acquire_seconds", Help: "Time that calls took which acquire a lock, waiting included.",
		Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}}, outcome)
	m.holds = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "redlock_hold_seconds", Help: "Time for which locks were held.",
		Buckets: []float64{.001, .005, .01, .05, .1, .5, 1, 5, 10, 30, 60, 300, 1800, 7200}}, labels)
	m.waiting = gauge("redlock_waiters", "Calls that wait for a lock.", labels)
	m.held = gauge("redlock_locks_held", "Locks that are held.", labels)
	m.lost = counter("redlock_locks_lost_total", "Locks that were lost: somebody else may have held them.", labels)
	m.forgotten = counter("redlock_locks_forgotten_total", "Locks whose handle was dropped without Unlock.", labels)
	m.renewals = counter("redlock_renewals_total", "Rounds in which the nodes were asked for more time.", outcome)
	m.overloaded = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "redlock_lockers_overloaded", Help: "Lockers that take no new locks, because their renewals are late."})
	m.nodeUp = gauge("redlock_node_up", "1 if the node answers and votes, 0 if it is left out or in quarantine.", []string{"node"})
	m.nodeEvents = counter("redlock_node_events_total", "Changes in the health of a node.", []string{"node", "event"})
	if m.names == nil {
		m.begin()
	}
	return m
}

// begin makes the series of a lock's label, so that the first of a kind is a rise.
func (m *Metrics) begin(lock ...string) {
	for _, outcome := range outcomes {
		m.acquired.WithLabelValues(append([]string{outcome}, lock...)...)
		m.renewals.WithLabelValues(append([]string{outcome}, lock...)...)
	}
	m.acquired.WithLabelValues(append([]string{outcomeOverloaded}, lock...)...)
	m.waiting.WithLabelValues(lock...)
	m.held.WithLabelValues(lock...)
	m.holds.WithLabelValues(lock...)
	m.lost.WithLabelValues(lock...)
	m.forgotten.WithLabelValues(lock...)
}

// valid is text as a label takes it: any other makes the client library panic.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

func (m *Metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.acquired, m.waiting, m.held, m.holds, m.lost, m.forgotten, m.renewals, m.overloaded, m.nodeUp, m.nodeEvents}
}

// Describe is for the registry.
func (m *Metrics) Describe(to chan<- *prometheus.Desc) {
	for _, c := range m.collectors() {
		c.Describe(to)
	}
}

// Collect is for the registry.
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.collectors() {
		c.Collect(to)
	}
}

// Observe is for [redlock.WithObserver].
func (m *Metrics) Observe(_ context.Context, e redlock.Event) {
	switch {
	case e.Node != "":
		m.observeNode(valid(e.Node), e)
	case e.Kind == redlock.OverloadStarted:
		m.overloaded.Inc()
	case e.Kind == redlock.OverloadEnded:
		m.overloaded.Dec()
	default:
		m.observeLock(e)
	}
}

// observeLock counts an event of a lock, or of a call that takes one.
func (m *Metrics) observeLock(e redlock.Event) {
	var lock []string
	if m.names != nil {
		lock = []string{valid(m.names(e.Name))}
		if _, known := m.known.LoadOrStore(lock[0], true); !known {
			m.begin(lock...)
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
	case redlock.LockForgotten:
		m.forgotten.WithLabelValues(lock...).Inc()
	case redlock.LockLost:
		m.lost.WithLabelValues(lock...).Inc()
		m.over(e, lock)
	case redlock.LockDetached, redlock.ReleaseEnded:
		m.over(e, lock)
	}
}

// over counts the end of a lock: each has one.
func (m *Metrics) over(e redlock.Event, lock []string) {
	m.held.WithLabelValues(lock...).Dec()
	m.holds.WithLabelValues(lock...).Observe(e.Held.Seconds())
}

// outcomeOverloaded is not among the outcomes below, because no renewal has it.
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
