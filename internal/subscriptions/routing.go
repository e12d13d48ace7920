package subscriptions

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// Receiver takes messages from the nodes.
type Receiver interface {
	// HandleMessage gets a message from node i, and reports whether it had a use for the message.
	HandleMessage(i int, message node.Message) (used bool)
}

// Register routes the messages about a value to a receiver, until Unregister.
func (m *Manager) Register(value string, receiver Receiver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.receiversByLockValue[value] = receiver
}

// Unregister stops routing the messages about a lock value. If a node later hands a key over under that value, the
// Manager releases the key.
func (m *Manager) Unregister(value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.receiversByLockValue, value)
}

// dispatch delivers a message from node i, to the waiting calls first and to a registered receiver second. A lock
// value moves only from a waiting call to a receiver, so in this order a message cannot miss both.
func (m *Manager) dispatch(i int, message node.Message) {
	if message.Kind == protocol.MessageLast {
		m.stopAwaitingLastMessage(i)
		return
	}
	if m.waiters.HandleMessage(i, message) {
		return
	}
	m.mu.Lock()
	receiver := m.receiversByLockValue[message.Value]
	m.mu.Unlock()
	if receiver != nil && receiver.HandleMessage(i, message) {
		return
	}
	m.cleanUpAfterUnwantedMessage(i, message)
}

// cleanUpAfterUnwantedMessage cleans up after a message from node i that nobody wants, because it came too late or is
// about another key. It releases a key that was handed over, or removes the queue entry of a waiter that has left.
func (m *Manager) cleanUpAfterUnwantedMessage(i int, message node.Message) {
	var req node.Request
	switch message.Kind {
	case node.Granted:
		req = protocol.Release{Key: message.Key, Value: message.Value, RepeatFor: m.group.MaxTTL()}.Request()
	case node.Free:
		// This poll removes the queue entry of the waiter that has gone, and wakes the next waiter.
		poll := protocol.Poll{
			Key:        message.Key,
			SlotCount:  protocol.SlotCount(message.Value),
			Entries:    []protocol.QueueEntry{{Waiter: message.Next}},
			WakeOthers: true,
		}
		if poll.SlotCount > 0 {
			poll.Key = keyspace.Family(message.Key)
		}
		req = poll.Request()
	default:
		return
	}
	m.sendCleanUp(i, req)
}
