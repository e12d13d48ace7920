package redlockprometheus

import "github.com/quorumlock/redlock/redlock"

var nodeEvents = map[redlock.EventKind]string{
	redlock.NodeUp: "up", redlock.NodeDown: "down", redlock.NodeQuarantined: "quarantined", redlock.NodeSettled: "settled",
	redlock.NodeMayEvict: "may_evict", redlock.NodeGuardBypassed: "guard_bypassed", redlock.NodeHasReplicas: "has_replicas",
	redlock.ReleaseAbandoned: "release_abandoned",
}

const settledByClock = "settled_by_clock"

// observeNode updates the metrics for a node event. redlock_node_up is exported as long as any Locker uses the node.
func (m *Metrics) observeNode(name string, e redlock.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case e.Kind == redlock.NodeAdded:
		m.lockers[name]++
		if m.lockers[name] == 1 {
			m.nodeUp.WithLabelValues(name).Set(1)
		}
		for _, what := range nodeEvents {
			m.nodeEvents.WithLabelValues(name, what)
		}
		m.nodeEvents.WithLabelValues(name, settledByClock)
	case m.lockers[name] == 0: // A late event from a closed Locker must not recreate the gauge.
	case e.Kind == redlock.NodeRemoved:
		m.lockers[name]--
		if m.lockers[name] == 0 {
			delete(m.lockers, name)
			m.nodeUp.DeleteLabelValues(name)
		}
	case e.Kind == redlock.NodeUp:
		m.nodeUp.WithLabelValues(name).Set(1)
	case e.Kind == redlock.NodeDown, e.Kind == redlock.NodeQuarantined:
		m.nodeUp.WithLabelValues(name).Set(0)
	}
	what := nodeEvents[e.Kind]
	if e.Kind == redlock.NodeSettled && e.Err != nil {
		what = settledByClock
	}
	if what != "" {
		m.nodeEvents.WithLabelValues(name, what).Inc()
	}
}
