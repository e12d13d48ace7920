package subscriptions

import (
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// In a partition, Lockers may reach different majorities. A value that one side has given up then stays on nodes that
// only the other side reaches, and keeps that side out for a TTL. But two majorities share a node. Through it, the Locker
// relays its release to the other waiters (R13).

const (
	// relayRepeats is how often a relay is repeated, a heartbeat apart, for the waiters that come later.
	relayRepeats = 9

	// maxRelaysUnderWay limits the releases that are being relayed, since a node may fail under thousands of locks.
	maxRelaysUnderWay = 256

	// maxPermitRelays is a stricter limit for semaphores, and also the first slot to which it applies. Each relay
	// reads the whole queue, so relays for hundreds of permits would make busy nodes miss further releases.
	maxPermitRelays = 16
)

// RelayIfStranded relays a release if it has failed on a node for which mayHaveValue is true. All nodes must have answered
// the release, or have failed to.
func (m *Manager) RelayIfStranded(release *broadcast.Broadcast, mayHaveValue func(i int) bool) {
	if _, slot, _ := keyspace.ParseSlot(release.Request.Key); slot >= maxPermitRelays && m.relaysUnderWay.Load() >= maxPermitRelays {
		return
	}
	votes := release.Tally().Votes
	isStranded := false
	var reachable []nodeapi.Node
	for i, vote := range votes {
		if vote != quorum.Unknown {
			reachable = append(reachable, m.group.Nodes[i])
		} else if mayHaveValue(i) {
			isStranded = true
		}
	}
	if !isStranded || len(reachable) == 0 || m.relaysUnderWay.Load() >= maxRelaysUnderWay {
		return
	}
	m.relaysUnderWay.Add(1)
	m.sendRelay(protocol.Relay{Key: release.Request.Key, Value: release.Request.Value}, reachable, relayRepeats)
}

func (m *Manager) sendRelay(relay protocol.Relay, through []nodeapi.Node, repeats int) {
	for _, n := range through {
		n.Send(relay.Request(), func(protocol.Reply) {})
	}
	time.AfterFunc(m.group.Settings.Heartbeat(), func() {
		if repeats == 0 || m.group.Closed() {
			m.relaysUnderWay.Add(-1)
			return
		}
		m.sendRelay(relay, through, repeats-1)
	})
}

// releaseRelayed releases a value of another Locker on all nodes. Close does not wait for that.
func (m *Manager) releaseRelayed(message protocol.Message) {
	if isFirst := m.recordRelayed(message.Value); !isFirst {
		return
	}
	release := protocol.Release{Key: message.Key, Value: message.Value, RepeatFor: m.group.MaxTTL()}
	for _, n := range m.group.Nodes {
		n.Send(release.Request(), func(protocol.Reply) {})
	}
}

// recordRelayed remembers a value for as long as its relay is repeated. Each repetition comes from several nodes.
func (m *Manager) recordRelayed(value string) (isFirst bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.relayedValues[value] {
		return false
	}
	m.relayedValues[value] = true
	time.AfterFunc((relayRepeats+1)*m.group.Settings.Heartbeat(), func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.relayedValues, value)
	})
	return true
}
