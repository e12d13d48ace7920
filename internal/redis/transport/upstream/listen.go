package upstream

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// minResubscribeDelay is the first pause before subscribing again.
	minResubscribeDelay = 250 * time.Millisecond
	// maxResubscribeDelay is the longest pause between two subscriptions. The pause doubles up to it.
	maxResubscribeDelay = 2 * time.Second
	// minSubscriptionSilence keeps a short node timeout from causing many heartbeats.
	minSubscriptionSilence = 250 * time.Millisecond
)

// listener keeps a Locker subscribed to the messages of one node (R13). It passes messages on only while its
// subscription is known to lead to the server that gets the node's requests.
type listener struct {
	*common
	address  *address
	lockerID string
	// onMessage and onStateChange are the arguments of Listen.
	onMessage     func(protocol.Message)
	onStateChange func(working bool)
}

// Listen subscribes to the messages for the Locker with this ID, and subscribes again after every
// break. It calls onStateChange whenever the subscription starts or stops working. stop ends the
// subscription without waiting. ok is false if the node cannot subscribe.
func (s *Server) Listen(
	lockerID string, onMessage func(protocol.Message), onStateChange func(working bool),
) (stop func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Deaf || s.refusesMessages.Load() || s.hooksHideKeys() || s.Placement() != keyspace.OneServer || s.ctx.Err() != nil {
		return nil, false
	}
	l := &listener{
		common:        s.common,
		address:       &s.address,
		lockerID:      lockerID,
		onMessage:     onMessage,
		onStateChange: onStateChange,
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.options.Goroutines.Go(func() { l.run(ctx) })
	return cancel, true
}

// run subscribes again and again, with growing pauses after failures, until ctx ends.
func (l *listener) run(ctx context.Context) {
	for delay := minResubscribeDelay; ctx.Err() == nil; delay = min(2*delay, maxResubscribeDelay) {
		if worked := l.subscribe(ctx); worked {
			delay = minResubscribeDelay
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
func (l *listener) subscribe(ctx context.Context) (worked bool) {
	s := &subscription{listener: l, echoText: "echo " + rand.Text(), echoArrived: make(chan struct{})}
	s.counted = make(chan struct{}, 1)
	s.ctx, s.cancel = context.WithCancel(ctx)
	defer s.cancel()
	_, s.untilServerChanges = l.address.currentServer()
	stopWatchingServer := context.AfterFunc(s.untilServerChanges, s.cancel)
	defer stopWatchingServer()

	// A subscription ends after two such silences. It must outlast a stall as requests do, because the server may hand
	// off a key as soon as it resumes.
	maxSilence := max(l.options.Timeout, l.options.StallTimeout/2, minSubscriptionSilence)
	// If a handshake finds the prefix of a hook only later, the Echo misses this channel and ends the subscription.
	channel := l.space().Qualify(keyspace.Channel(l.lockerID))
	// Whatever error ends the subscription, run starts another.
	_ = l.client.Subscribe(s.ctx, channel, maxSilence, s.handleSubscribed, s.handlePublishedText)
	if s.reachesExpectedServer {
		l.onStateChange(false)
		l.options.Peers.Unbind(s.runID, l.member, false)
	}
	return s.reachesExpectedServer
}
