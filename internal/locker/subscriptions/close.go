package subscriptions

import (
	"context"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Close ends the subscriptions permanently, once no key that was handed off to this Locker can be left behind, or when
// ctx is done.
//
// After the last Release the waiters have left the queues, and no node hands them a key any more. The message about an
// earlier handoff may still be on its way, since messages take another connection than replies. But a node's messages
// arrive in order. So Close has each node publish one more, and waits for it.
func (m *Manager) Close(ctx context.Context) {
	m.mu.Lock()
	m.closed = true
	if m.idleTimer != nil {
		m.idleTimer.Stop()
	}
	m.mu.Unlock()

	m.await(ctx, m.isIdleLocked)
	m.awaitLastMessages(ctx)
	m.await(ctx, m.isIdleLocked)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.unsubscribeLocked()
}

func (m *Manager) isIdleLocked() bool { return m.retainCount == 0 && m.cleanUpsUnderWay == 0 }

// awaitLastMessages asks each node with a working subscription for a last message, and waits until those have
// arrived. A message can be lost although its node answers. So the wait ends a node timeout after the last Release,
// and a Locker that has been idle for that long asks for nothing.
func (m *Manager) awaitLastMessages(ctx context.Context) {
	m.mu.Lock()
	deadline := m.lastReleaseAt.Add(m.group.Settings.NodeTimeout)
	m.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if ctx.Err() != nil {
		return
	}
	echo := protocol.Echo{LockerID: m.lockerID, Text: protocol.LastMessageText}
	for _, i := range m.startAwaitingLastMessages() {
		m.group.Nodes[i].Send(echo.Request(), func(reply protocol.Reply) {
			if reply.Vote != quorum.Granted {
				m.stopAwaitingLastMessage(i)
			}
		})
	}
	m.await(ctx, func() bool { return len(m.awaitsLastMessageByNode) == 0 })
}

// startAwaitingLastMessages returns the nodes whose subscriptions work, and notes that Close waits for them.
func (m *Manager) startAwaitingLastMessages() (nodes []int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unsubscribeFuncs == nil {
		return nil
	}
	for i, isSubscribed := range m.isSubscribedByNode {
		if isSubscribed {
			m.awaitsLastMessageByNode[i] = true
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (m *Manager) stopAwaitingLastMessage(i int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.awaitsLastMessageByNode, i)
	m.signalProgress()
}

// sendCleanUp sends node i a request that Close waits for. It does not use Retain, which would subscribe again.
func (m *Manager) sendCleanUp(i int, req protocol.Request, onReply func()) {
	m.addCleanUps(1)
	m.group.Nodes[i].Send(req, func(protocol.Reply) {
		onReply()
		m.addCleanUps(-1)
	})
}

func (m *Manager) addCleanUps(delta int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cleanUpsUnderWay += delta
	m.signalProgress()
}

func (m *Manager) signalProgress() {
	select {
	case m.progress <- struct{}{}:
	default: // An earlier signal is still unread, or Close has not begun.
	}
}

// await waits until the condition holds, or until ctx ends. It calls the condition under the mutex.
func (m *Manager) await(ctx context.Context, condition func() bool) {
	for {
		m.mu.Lock()
		holds := condition()
		m.mu.Unlock()
		if holds {
			return
		}
		select {
		case <-m.progress:
		case <-ctx.Done():
			return
		}
	}
}
