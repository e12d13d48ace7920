package redlockprometheus

import "github.com/quorumlock/redlock/redlock"

var nodeEvents = map[redlock.EventKind]string{
	redlock.NodeUp: "up", redlock.NodeDown: "down", redlock.NodeQuarantined: "quarantined", redlock.NodeSettled: "settled",
	redlock.NodeMayEvict: "may_evict", redlock.NodeGuardBypassed: "guard_bypassed", redlock.NodeHasReplicas: "has_replicas",
	redlock.ReleaseAbandoned: "release_abandoned",
}

const settledByClock = "settled_by_clock"

// observeNode updates the metrics for a node event. The node's gauges are exported as long as any Locker uses the node.
func (m *Metrics) observeNode(name string, e redlock.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case e.Kind == redlock.NodeAdded:
		m.lockers[name]++
		if m.lockers[name] == 1 {
			m.nodeUp.WithLabelValues(name).Set(1)
			m.quarantined.WithLabelValues(name).Set(0)
		}
		for _, what := range nodeEvents {
			m.nodeEvents.WithLabelValues(name, what)
		}
		m.nodeEvents.WithLabelValues(name, settledByClock)
	case m.lockers[name] == 0: // A late event from a closed Locker must not recreate the gauges.
	case e.Kind == redlock.NodeRemoved:
		m.lockers[name]--
		if m.lockers[name] == 0 {
			delete(m.lockers, name)
			m.nodeUp.DeleteLabelValues(name)
			m.quarantined.DeleteLabelValues(name)
		}
	case e.Kind == redlock.NodeUp:
		m.nodeUp.WithLabelValues(name).Set(1)
		m.quarantined.WithLabelValues(name).Set(0)
	case e.Kind == redlock.NodeDown:
		m.nodeUp.WithLabelValues(name).Set(0)
		m.quarantined.WithLabelValues(name).Set(0)
	case e.Kind == redlock.NodeQuarantined:
		m.nodeUp.WithLabelValues(name).Set(0)
		m.quarantined.WithLabelValues(name).Set(1)
	}
	what := nodeEvents[e.Kind]
	if e.Kind == redlock.NodeSettled && e.Err != nil {
		what = settledByClock
	}
	if what != "" {
		m.nodeEvents.WithLabelValues(name, what).Inc()
	}
}
