// Package fakenode turns a test's model of a server into a [nodeapi.Node], and lets a test intercept the requests to a
// real node. A Locker treats these nodes exactly as it treats those of an application.
package fakenode

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Sender is the part of a node that a test writes. It must reply to each request once.
type Sender interface {
	Addr() string
	Send(req protocol.Request, done func(protocol.Reply))
}

// Listener is implemented by a Sender that also delivers messages.
type Listener interface {
	Listen(lockerID string, onMessage func(protocol.Message), onStateChange func(bool)) (stop func(), ok bool)
}

// New returns a node whose server passes every check, and has the MaxTTL of the options. It makes no periodic checks, and
// leaves it to sender to retry releases.
func New(sender Sender, options nodeapi.Options) nodeapi.Node {
	return Intercept(unmonitored{sender: sender, options: options}, sender, options)
}

// WithMaxTTL is like New, for a test of one component of a Locker, which has no options to pass on.
func WithMaxTTL(sender Sender, maxTTL time.Duration) nodeapi.Node {
	return New(sender, nodeapi.Options{Rules: protocol.Rules{MaxTTL: maxTTL}})
}

// All returns a node for each sender. It is for a test of one component that does not use the MaxTTL.
func All[S Sender](senders ...S) (nodes []nodeapi.Node) {
	for _, sender := range senders {
		nodes = append(nodes, New(sender, nodeapi.Options{}))
	}
	return nodes
}

// Intercept returns a node whose requests and subscriptions go to sender, which may pass them on to base. All other calls
// go to base.
func Intercept(base nodeapi.Node, sender Sender, options nodeapi.Options) nodeapi.Node {
	return &intercepted{Node: base, sender: sender, timeout: options.Timeout}
}

type intercepted struct {
	nodeapi.Node
	sender  Sender
	timeout time.Duration

	// mu guards the fields below. They track the requests that sender has, because base does not see all of them.
	mu          sync.Mutex
	outstanding int
	silentSince time.Time
}

func (n *intercepted) Send(req protocol.Request, done func(protocol.Reply)) {
	n.addOutstanding(1)
	n.sender.Send(req, func(reply protocol.Reply) {
		n.addOutstanding(-1)
		done(reply)
	})
}

func (n *intercepted) SendShared(req *protocol.Request, _ time.Time, handler protocol.ReplyHandler, index int) {
	n.Send(*req, func(reply protocol.Reply) { handler.HandleReply(index, reply) })
}

func (n *intercepted) addOutstanding(delta int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if delta < 0 || n.outstanding == 0 {
		n.silentSince = time.Now()
	}
	n.outstanding += delta
}

func (n *intercepted) BusyUntil() time.Time {
	ofBase := n.Node.BusyUntil()
	n.mu.Lock()
	defer n.mu.Unlock()
	if own := n.silentSince.Add(n.timeout); n.outstanding > 0 && own.After(ofBase) {
		return own
	}
	return ofBase
}

func (n *intercepted) Listen(id string, onMessage func(protocol.Message), onStateChange func(bool)) (func(), bool) {
	listener, ok := n.sender.(Listener)
	if !ok {
		return nil, false
	}
	return listener.Listen(id, onMessage, onStateChange)
}

// unmonitored is a node with nothing to check, retry or close.
type unmonitored struct {
	// Node is nil, because an intercepted node has its own methods for sending and listening.
	nodeapi.Node
	sender  Sender
	options nodeapi.Options
}

func (n unmonitored) Addr() string                { return cmp.Or(n.options.Name, n.sender.Addr()) }
func (n unmonitored) Endpoint() (string, int)     { return n.sender.Addr(), 0 }
func (n unmonitored) MaxTTL() time.Duration       { return n.options.MaxTTL }
func (unmonitored) Server() string                { return "" }
func (unmonitored) HasOneServer() bool            { return true }
func (unmonitored) ExpectedLag() time.Duration    { return 0 }
func (unmonitored) NewFor() (time.Duration, bool) { return 0, false }
func (unmonitored) Check(context.Context) error   { return nil }
func (unmonitored) Rejoin(context.Context) bool   { return false }
func (unmonitored) ProbeUrgently()                {}
func (unmonitored) ReconnectNow()                 {}
func (unmonitored) AwaitReleaseWritten(string)    {}
func (unmonitored) HasPendingReleases() bool      { return false }
func (unmonitored) Flush(context.Context)         {}
func (unmonitored) BusyUntil() time.Time          { return time.Time{} }
func (unmonitored) ClientClosed() bool            { return false }
func (unmonitored) Rest(func()) bool              { return true }
func (unmonitored) Close()                        {}
