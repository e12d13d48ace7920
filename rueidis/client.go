// Package redlockrueidis uses rueidis instead of go-redis to connect a Locker to its nodes.
//
//	locker, err := redlockrueidis.New([]rueidis.ClientOption{
//		{InitAddress: []string{"a:6379"}}, {InitAddress: []string{"b:6379"}}, {InitAddress: []string{"c:6379"}},
//	}, redlock.WithKeyPrefix("lock:")) // Do not add or change the prefix of locks that are already in use.
//
// Each ClientOption describes one independent master and has a single InitAddress. For a master managed by Sentinel,
// InitAddress lists the Sentinels instead, and the Redis user on the master also needs the +role and +config|get ACL
// permissions. In all other respects, the Locker behaves as described for [redlock.New]. To use existing clients, see
// [FromClients], which needs additional client settings with Sentinel. Redis Cluster is not supported.
package redlockrueidis

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// New creates a Locker that connects to the given masters with rueidis. It uses only the connection and authentication
// settings of each ClientOption. The Locker manages its own connections and sends requests only to masters, so
// Standalone, SendToReplicas, ReplicaOnly, ConnLifetime, and the pipelining and pool options are ignored.
func New(masters []rueidis.ClientOption, opts ...redlock.Option) (*redlock.Locker, error) {
	clients := make([]node.Client, len(masters))
	for i, o := range masters {
		c := newClient(o)
		if c.optionErr != nil {
			return nil, c.optionErr
		}
		clients[i] = c
	}
	return redlock.NewClients(clients, opts...)
}

// Client returns a [node.Client] for a single master, for use with [redlock.NewClients]. It connects on first use.
func Client(o rueidis.ClientOption) node.Client { return newClient(o) }

func newClient(o rueidis.ClientOption) *client {
	o = cloneStrings(o)
	target := node.Target{Name: strings.Join(o.InitAddress, ","), DB: o.SelectDB, TLS: o.TLSConfig != nil}
	target.Failover = o.Sentinel.MasterSet != ""
	if target.Failover {
		target.Name = "sentinel " + o.Sentinel.MasterSet
	}
	c := &client{option: dedicatedOption(o), target: target, providerTurn: make(chan struct{}, 1)}
	c.untilClosed, c.signalClosed = context.WithCancel(context.Background())
	if n := len(o.InitAddress); n != 1 && !target.Failover { // rueidis would use the first
		c.optionErr = fmt.Errorf("%w: a ClientOption has %d addresses (%.200s):"+
			" use a separate ClientOption with one InitAddress for each master, or set Sentinel.MasterSet if these are Sentinels", redlock.ErrConfig, n, target.Name)
	}
	return c
}

type client struct {
	option rueidis.ClientOption
	target node.Target
	// optionErr is the validation error for option, or nil.
	optionErr error
	// untilClosed is cancelled when the client is closed.
	untilClosed  context.Context
	signalClosed context.CancelFunc
	// lateSetup is a setup that outlasted its request and is kept for the next request, or nil.
	lateSetup atomic.Pointer[setup]
	// providerTurn holds a value while AuthCredentialsFn is being called.
	providerTurn chan struct{}
	// firstSentinel is the index in InitAddress of the Sentinel to try first: the last to respond or, after a failure,
	// the next in the list. Otherwise an unresponsive first Sentinel would delay every connection.
	firstSentinel atomic.Int32
}

func (c *client) Target() node.Target { return c.target }
func (c *client) Closed() bool        { return false } // There is no application-owned client that could be closed.

func (c *client) Close() {
	c.signalClosed()
	c.discardLateSetup()
}

func (c *client) checkUsable() error {
	if c.untilClosed.Err() != nil {
		return node.ErrClosed
	}
	return c.optionErr
}

func (c *client) Connect() node.Conn { return &duplexConn{owner: c} }

// withActiveDeadline returns a context that is cancelled at the deadline of ctx. The node's context reports a deadline,
// but is not cancelled when it passes.
func withActiveDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, _ := ctx.Deadline()
	return context.WithDeadline(ctx, deadline)
}

func buildBatch(c rueidis.CoreClient, commands [][]any) []rueidis.Completed {
	batch := make([]rueidis.Completed, len(commands))
	for i, words := range commands {
		text := make([]string, len(words))
		for j, word := range words {
			text[j] = wordToText(word)
		}
		batch[i] = c.B().Arbitrary(text...).Build()
	}
	return batch
}

// wordToText formats a command argument, which is a string or a number. Most are strings, which need no copy.
func wordToText(word any) string {
	if text, isText := word.(string); isText {
		return text
	}
	return fmt.Sprint(word)
}

func (c *client) Subscribe(ctx context.Context, channel string, silenceLimit time.Duration, up func(), onMessage func(string)) error {
	if err := c.checkUsable(); err != nil {
		return err
	}
	s := c.startSetup(silenceLimit, true)
	defer s.discard()
	select {
	case <-s.finished:
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.err != nil {
		return s.err
	}
	stopWatching := context.AfterFunc(ctx, s.cancel) // Receive makes the second connection.
	defer stopWatching()
	return receive(ctx, s.client, channel, up, onMessage)
}

func receive(ctx context.Context, c rueidis.CoreClient, channel string, up func(), onMessage func(string)) error {
	ctx = rueidis.WithOnSubscriptionHook(ctx, func(rueidis.PubSubSubscription) { up() })
	return c.Receive(ctx, c.B().Subscribe().Channel(channel).Build(), func(m rueidis.PubSubMessage) { onMessage(m.Message) })
}
