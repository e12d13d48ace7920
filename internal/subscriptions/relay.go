package subscriptions

import (
	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// In a partition, Lockers may reach different majorities. A value that one side has given up then stays on nodes that
// only the other side reaches, and keeps that side out for a TTL. But two majorities share a node. Through it, the Locker
// relays its release to the other waiters (R13).

// RelayIfStranded relays a release if it has failed on a node for which mayHaveValue is true. All nodes must have answered
// the release, or have failed to.
func (m *Manager) RelayIfStranded(release *broadcast.Broadcast, mayHaveValue func(i int) bool) {
	votes := release.Tally().Votes
	isStranded := false
	for i, vote := range votes {
		if vote == quorum.Unknown && mayHaveValue(i) {
			isStranded = true
		}
	}
	if !isStranded {
		return
	}
	relay := protocol.Relay{Key: release.Request.Key, Value: release.Request.Value}
	for i, vote := range votes {
		if vote != quorum.Unknown {
			m.group.Nodes[i].Send(relay.Request(), func(node.Reply) {})
		}
	}
}

// releaseRelayed releases a value of another Locker on all nodes. Close does not wait for that.
func (m *Manager) releaseRelayed(message node.Message) {
	m.mu.Lock()
	isRepetition := m.lastRelayedValue == message.Value // Several nodes send the same message.
	m.lastRelayedValue = message.Value
	m.mu.Unlock()
	if isRepetition {
		return
	}
	release := protocol.Release{Key: message.Key, Value: message.Value, RepeatFor: m.group.MaxTTL()}
	for _, n := range m.group.Nodes {
		n.Send(release.Request(), func(node.Reply) {})
	}
}
