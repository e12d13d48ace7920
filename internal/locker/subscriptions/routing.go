package subscriptions

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Receiver takes messages from the nodes.
type Receiver interface {
	// HandleMessage gets a message from node i, and reports whether it had a use for the message.
	HandleMessage(i int, message protocol.Message) (used bool)
}

// Register routes the messages about a value to a receiver, until Unregister.
func (m *Manager) Register(value string, receiver Receiver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.receiversByLockValue[value] = receiver
}

// Unregister stops routing the messages about a lock value. If a node later hands a key off under that value, the
// Manager releases the key.
func (m *Manager) Unregister(value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.receiversByLockValue, value)
}

// dispatch delivers a message from node i, to the waiting calls first and to a registered receiver second. A lock
// value moves only from a waiting call to a receiver, so in this order a message cannot miss both.
func (m *Manager) dispatch(i int, message protocol.Message) {
	switch message.Kind {
	case protocol.MessageLast:
		m.stopAwaitingLastMessage(i)
		return
	case protocol.MessageRelay:
		m.releaseRelayed(message)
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
// about another key. It releases a key that was handed off, or removes the queue entry of a waiter that has left.
func (m *Manager) cleanUpAfterUnwantedMessage(i int, message protocol.Message) {
	switch message.Kind {
	case protocol.MessageGranted:
		release := protocol.Release{Key: message.Key, Value: message.Value, RepeatFor: m.group.MaxTTL()}
		m.sendCleanUp(i, release.Request(), func() {})
	case protocol.MessageFree:
		m.removeDepartedWaiter(i, message)
	}
}

// entryOnNode names a queue entry on one node.
type entryOnNode struct {
	node        int
	key, waiter string
}

// removeDepartedWaiter removes the queue entry to which node i has offered a key, and wakes the next waiters.
//
// Those may have departed too, and each removal makes the node offer free slots to several of them. So an entry has only
// one removal under way, or the requests would multiply with each round trip.
func (m *Manager) removeDepartedWaiter(i int, offer protocol.Message) {
	poll := protocol.Poll{
		Key:        offer.Key,
		SlotCount:  protocol.SlotCount(offer.Value),
		Entries:    []protocol.QueueEntry{{Waiter: offer.Next}},
		WakeOthers: true,
	}
	if poll.SlotCount > 0 {
		poll.Key = keyspace.Family(offer.Key)
	}
	entry := entryOnNode{node: i, key: poll.Key, waiter: offer.Next}
	if m.beginRemoval(entry) {
		m.sendCleanUp(i, poll.Request(), func() { m.endRemoval(entry) })
	}
}

// beginRemoval notes that an entry is being removed, and returns false if it already is.
func (m *Manager) beginRemoval(entry entryOnNode) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.removalsUnderWay[entry] {
		return false
	}
	m.removalsUnderWay[entry] = true
	return true
}

func (m *Manager) endRemoval(entry entryOnNode) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.removalsUnderWay, entry)
}
