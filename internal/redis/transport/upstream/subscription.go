package upstream

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// echoInterval is the pause between two test messages.
const echoInterval = 250 * time.Millisecond

// subscription is one connection of a listener.
//
// A message can count as a vote (R13), so it must come from the server that gets the node's requests (R8). To
// prove that, the listener publishes a test message, the Echo, over the connection for requests. Other messages
// are ignored until the Echo has arrived here.
type subscription struct {
	*listener
	// ctx ends when the subscription is to end.
	ctx    context.Context
	cancel context.CancelFunc
	// untilServerChanges is cancelled when the node's requests start going to a different server.
	untilServerChanges context.Context
	// echoText is the random text of the test message that verifies this subscription.
	echoText string
	// echoArrived is closed when echoText has arrived.
	echoArrived chan struct{}
	// counted receives a signal when the node's server has reported a subscriber.
	counted chan struct{}
	// reachesExpectedServer says that the subscription is known to lead to the node's server.
	reachesExpectedServer bool
	// runID identifies the server for which the subscription has called Group.Bind.
	runID string
}

// handleSubscribed is called when the server has confirmed the subscription.
func (s *subscription) handleSubscribed() {
	if s.options.Peers != nil {
		go s.sendEchoes()
		return
	}
	// Without Peers nobody checks which server votes.
	s.reachesExpectedServer = true
	s.onStateChange(true)
}

// handlePublishedText is called for everything that is published on the channel.
func (s *subscription) handlePublishedText(text string) {
	if s.reachesExpectedServer {
		if message, ok := protocol.ParseMessage(text); ok {
			message.Key = s.space().FromNode(message.Key)
			s.onMessage(message)
		}
	} else if text == s.echoText {
		s.handleEcho()
	}
}

// handleEcho is called when the test message has arrived. It waits for the server's count of subscribers, and marks
// the subscription as verified. It ends the subscription instead if the node's server has changed or belongs to
// another node, or if a handshake has meanwhile found that messages are of no use.
func (s *subscription) handleEcho() {
	select {
	case <-s.counted:
	case <-s.ctx.Done():
		return
	}
	s.runID, _ = s.address.currentServer()
	if s.untilServerChanges.Err() != nil || s.hooksHideKeys() {
		s.cancel()
		return
	}
	if _, err := s.options.Peers.Bind(s.runID, s.member); err != nil {
		s.cancel()
		return
	}
	s.reachesExpectedServer = true
	close(s.echoArrived)
	s.onStateChange(true)
}

// handleEchoReply ends the subscription if the node's server has no subscriber. The test message may arrive all the
// same, because servers pass messages on to their replicas and within a cluster. But a server hands off no lock
// unless it counts a subscriber itself, so its messages about handoffs would be false.
func (s *subscription) handleEchoReply(reply protocol.Reply) {
	switch reply.Vote {
	case quorum.Refused:
		s.cancel()
	case quorum.Granted:
		select {
		case s.counted <- struct{}{}:
		default: // An earlier reply has given the signal.
		}
	}
}

// sendEchoes publishes the test message until it arrives, since a request can get lost. If it does not arrive in
// time, the subscription is assumed to lead to the wrong server, and is ended.
func (s *subscription) sendEchoes() {
	ticker := time.NewTicker(echoInterval)
	defer ticker.Stop()
	deadline := time.Now().Add(max(2*s.options.Timeout, 3*echoInterval))
	for time.Now().Before(deadline) {
		s.transport.Send(protocol.Echo{LockerID: s.lockerID, Text: s.echoText}.Request(), s.handleEchoReply)
		select {
		case <-ticker.C:
		case <-s.echoArrived:
			return
		case <-s.ctx.Done():
			return
		}
	}
	s.cancel()
}
