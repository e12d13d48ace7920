package transport

import (
	"context"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/listener"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Listen subscribes to the messages for the Locker with this ID, and subscribes again after every
// break. It calls onStateChange whenever the subscription starts or stops working. stop ends the
// subscription without waiting. ok is false if the node cannot subscribe.
func (n *Node) Listen(
	lockerID string, onMessage func(protocol.Message), onStateChange func(working bool),
) (stop func(), ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.target.Deaf || n.refusesMessages.Load() || n.Placement() != keyspace.OneServer || n.closed {
		return nil, false
	}
	onMessageOfNode := func(message protocol.Message) {
		message.Key = n.space().FromNode(message.Key)
		onMessage(message)
	}
	l := &listener.Listener{
		Client:        n.client,
		Channel:       n.space().Qualify(keyspace.Channel(lockerID)),
		Member:        n.member,
		Group:         n.options.Peers,
		Send:          n.Send,
		CurrentServer: n.currentServer,
		OnMessage:     onMessageOfNode,
		OnStateChange: onStateChange,
	}
	ctx, cancel := context.WithCancel(n.ctx)
	n.goroutines.Go(func() { l.Run(ctx) })
	return cancel, true
}

// currentServer returns the run_id of the server that gets the node's requests, and a context that
// ends when they go to another server.
func (n *Node) currentServer() (runID string, sameServer context.Context) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.address.runID, n.address.untilServerChanges
}
