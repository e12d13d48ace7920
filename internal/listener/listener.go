// Package listener keeps a Locker subscribed to the messages of one node (R13).
//
// A [Listener] subscribes again after every break. It passes messages on only while its
// subscription is known to lead to the server that gets the node's requests.
package listener

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/peers"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

const (
	// minRetryDelay is the first pause before subscribing again. It is also the pause between two test messages.
	minRetryDelay = 250 * time.Millisecond
	// maxRetryDelay is the longest pause between two subscriptions. The pause doubles up to it.
	maxRetryDelay = 2 * time.Second
)

// Listener keeps one channel of a node subscribed. Fill in all fields, then call Run.
type Listener struct {
	Client  driver.Client
	Channel string
	// Member identifies the node in Group. Its Timeout is the node timeout.
	Member *peers.Member
	// Group ensures that no other node uses the subscription's server. If Group is nil, any server is trusted.
	Group *peers.Group
	// Send sends a request to the node.
	Send func(protocol.Request, func(protocol.Reply))
	// CurrentServer returns the run_id of the server that gets the node's requests, and a context that
	// ends when they go to another server.
	CurrentServer func() (runID string, sameServer context.Context)
	// OnMessage is called for each message.
	OnMessage func(protocol.Message)
	// OnStateChange is called whenever the subscription starts or stops working.
	OnStateChange func(working bool)
}

// Run subscribes again and again, with growing pauses after failures, until ctx ends.
func (l *Listener) Run(ctx context.Context) {
	for delay := minRetryDelay; ctx.Err() == nil; delay = min(2*delay, maxRetryDelay) {
		if worked := l.subscribe(ctx); worked {
			delay = minRetryDelay
		}
		pause := time.NewTimer(delay)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
		}
	}
}

// subscribe runs one subscription until its connection breaks, and reports whether it ever worked.
func (l *Listener) subscribe(ctx context.Context) (worked bool) {
	s := &subscription{Listener: l, echoText: "echo " + rand.Text(), echoArrived: make(chan struct{})}
	s.counted = make(chan struct{}, 1)
	s.ctx, s.cancel = context.WithCancel(ctx)
	defer s.cancel()
	_, s.untilServerChanges = l.CurrentServer()
	stopWatchingServer := context.AfterFunc(s.untilServerChanges, s.cancel)
	defer stopWatchingServer()

	// Whatever error ends the subscription, Run starts another.
	_ = l.Client.Subscribe(s.ctx, l.Channel, max(l.Member.Timeout, minRetryDelay), s.handleSubscribed, s.handlePublishedText)
	if s.reachesExpectedServer {
		l.OnStateChange(false)
		l.Group.Unbind(s.runID, l.Member, false)
	}
	return s.reachesExpectedServer
}

// subscription is one connection of a Listener.
//
// A message can count as a vote (R13), so it must come from the server that gets the node's requests (R8). To
// prove that, the Listener publishes a test message, the Echo, over the connection for requests. Other messages
// are ignored until the Echo has arrived here.
type subscription struct {
	*Listener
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
	if s.Group != nil {
		go s.sendEchoes()
		return
	}
	// Without a Group nobody checks which server votes.
	s.reachesExpectedServer = true
	s.OnStateChange(true)
}

// handlePublishedText is called for everything that is published on the channel.
func (s *subscription) handlePublishedText(text string) {
	if s.reachesExpectedServer {
		if message, ok := protocol.ParseMessage(text); ok {
			s.OnMessage(message)
		}
	} else if text == s.echoText {
		s.handleEcho()
	}
}

// handleEcho is called when the test message has arrived. It waits for the server's count of subscribers, and marks
// the subscription as verified. It ends the subscription instead if the node's server has changed, or belongs to
// another node.
func (s *subscription) handleEcho() {
	select {
	case <-s.counted:
	case <-s.ctx.Done():
		return
	}
	s.runID, _ = s.CurrentServer()
	if s.untilServerChanges.Err() != nil {
		s.cancel()
		return
	}
	if _, err := s.Group.Bind(s.runID, s.Member); err != nil {
		s.cancel()
		return
	}
	s.reachesExpectedServer = true
	close(s.echoArrived)
	s.OnStateChange(true)
}

// handleEchoReply ends the subscription if the node's server has no subscriber. The test message may arrive all the
// same, because servers pass messages on to their replicas and within a cluster. But a server hands no lock over
// unless it counts a subscriber itself, so its messages about hand-overs would be false.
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
	ticker := time.NewTicker(minRetryDelay)
	defer ticker.Stop()
	deadline := time.Now().Add(max(2*s.Member.Timeout, 3*minRetryDelay))
	for time.Now().Before(deadline) {
		s.Send(protocol.Echo{Channel: s.Channel, Text: s.echoText}.Request(), s.handleEchoReply)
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
