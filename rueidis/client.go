// Package redlockrueidis has rueidis speak to the nodes, in place of go-redis.
//
//	locker, err := redlockrueidis.New([]rueidis.ClientOption{
//		{InitAddress: []string{"a:6379"}}, {InitAddress: []string{"b:6379"}}, {InitAddress: []string{"c:6379"}},
//	})
//
// Each option is one independent master with one InitAddress, or one that Sentinel names: then
// InitAddress lists the Sentinels, and the user of the master needs the rights +role and
// +config|get too. All else is as with [redlock.New]. If you have clients already, see [FromClients].
package redlockrueidis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// New makes a Locker of masters that are reached with rueidis. Of each option it uses
// what leads to the server and logs in there: the connections are the Locker's own, and
// lead only to the master. So Standalone and SendToReplicas are ignored.
func New(masters []rueidis.ClientOption, opts ...redlock.Option) (*redlock.Locker, error) {
	clients := make([]node.Client, len(masters))
	for i, o := range masters {
		c := newClient(o)
		if c.wrong != nil {
			return nil, c.wrong
		}
		clients[i] = c
	}
	return redlock.NewClients(clients, opts...)
}

// Client is one master, for [redlock.NewClients]. It connects when it is used.
func Client(o rueidis.ClientOption) node.Client { return newClient(o) }

func newClient(o rueidis.ClientOption) *client {
	target := node.Target{Name: strings.Join(o.InitAddress, ","), DB: o.SelectDB, TLS: o.TLSConfig != nil}
	if target.Failover = o.Sentinel.MasterSet != ""; target.Failover {
		target.Name = "sentinel " + o.Sentinel.MasterSet
	}
	o.ForceSingleClient = !target.Failover
	// These would send requests to other servers than the one that the node has checked.
	o.Standalone = rueidis.StandaloneOption{}
	o.SendToReplicas = nil
	o.DisableRetry = true // what is sent again may overtake the release of what it takes
	o.DisableCache, o.AlwaysRESP2 = true, true
	o.ClientSetInfo = rueidis.DisableClientSetInfo // it needs a permission that few give
	o.PipelineMultiplex = -1                       // one connection: what is sent later is executed later
	// With either, another goroutine writes, and may tell of that only after the answer.
	o.AlwaysPipelining, o.OnInvalidations = false, nil
	c := &client{option: o, target: target, wrote: func() {}}
	if n := len(o.InitAddress); n != 1 && !target.Failover { // rueidis would use the first
		c.wrong = fmt.Errorf("%w: an option with %d addresses (%s): give each master a ClientOption of its own with one InitAddress, or set Sentinel.MasterSet if these are Sentinels", redlock.ErrConfig, n, target.Name)
	}
	return c
}

type client struct {
	option rueidis.ClientOption
	target node.Target
	closed atomic.Bool
	wrong  error // with the option
	wrote  func()
}

func (c *client) Target() node.Target { return c.target }
func (c *client) Closed() bool        { return false } // nobody else has it
func (c *client) Close()              { c.closed.Store(true) }
func (c *client) Tell(wrote func())   { c.wrote = wrote }

func (c *client) Connect() node.Conn {
	made := new(conn)
	made.dial = func(ctx context.Context) (rueidis.CoreClient, error) {
		ends, _ := ctx.Deadline()
		return c.dial(ctx, max(time.Until(ends), time.Millisecond), false, func() {
			if !made.closed.Load() { // the last words of Close would pass for the requests on the next connection
				c.wrote()
			}
		})
	}
	return made
}

// dial connects until ctx ends, with so much time for each step. rueidis connects again by
// itself when a connection is broken, and nobody would know to which server: so it can make
// only one, and one more to listen.
func (c *client) dial(ctx context.Context, step time.Duration, listens bool, wrote func()) (rueidis.Client, error) {
	if c.closed.Load() {
		return nil, node.ErrClosed
	}
	if c.wrong != nil {
		return nil, c.wrong
	}
	o, connections := c.option, int32(1)
	o.Dialer.Timeout, o.ConnWriteTimeout = step, -1 // this one is for life, and each request has its own
	if listens {
		connections = 2
		o.Dialer.KeepAlive, o.ConnWriteTimeout = step, step // how often it looks whether the server answers
	}
	making, giveUp := context.WithCancel(context.Background())
	o.DialCtxFn = func(_ context.Context, addr string, d *net.Dialer, t *tls.Config) (net.Conn, error) {
		asksSentinel := c.target.Failover && slices.Contains(o.InitAddress, addr)
		if !asksSentinel && atomic.AddInt32(&connections, -1) < 0 {
			return nil, errBroken
		}
		conn, err := c.connect(making, addr, d, t)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(making, func() { _ = conn.Close() })
		return node.Telling(conn, wrote), nil
	}
	defer context.AfterFunc(ctx, giveUp)()
	made, err := rueidis.NewClient(o)
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return made, translate(err)
}

var errBroken = errors.New("the connection is broken")

// connect does what rueidis does with these options.
func (c *client) connect(ctx context.Context, addr string, d *net.Dialer, t *tls.Config) (net.Conn, error) {
	switch o := c.option; {
	case o.DialCtxFn != nil:
		return o.DialCtxFn(ctx, addr, d, t)
	case o.DialFn != nil:
		return o.DialFn(addr, d, t)
	case t != nil:
		return (&tls.Dialer{NetDialer: d, Config: t}).DialContext(ctx, "tcp", addr)
	}
	return d.DialContext(ctx, "tcp", addr)
}

// conn is a client of rueidis that has one connection.
type conn struct {
	dial   func(context.Context) (rueidis.CoreClient, error)
	client rueidis.CoreClient // nil until it is used
	closed atomic.Bool
}

func (c *conn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	ends, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(ctx, ends) // the node's does not end by itself
	defer cancel()
	if c.client == nil {
		made, err := c.dial(ctx)
		if err != nil {
			return err
		}
		c.client = made
	}
	batch := make([]rueidis.Completed, len(commands))
	for i, words := range commands {
		text := make([]string, len(words))
		for j, word := range words {
			text[j] = fmt.Sprint(word)
		}
		batch[i] = c.client.B().Arbitrary(text...).Build()
	}
	var broken error
	for i, answer := range c.client.DoMulti(ctx, batch...) {
		value, err := answer.ToAny()
		results[i] = node.Result{Value: plain(value), Err: translate(err)}
		if err := results[i].Err; err != nil && !errors.As(err, new(node.ServerError)) {
			broken = err
		}
	}
	return broken
}

// Close does not wait: rueidis asks a server that may hang whether it is done.
func (c *conn) Close(bool) {
	c.closed.Store(true)
	if c.client != nil {
		go c.client.Close()
	}
}

func (c *client) Subscribe(ctx context.Context, channel string, silent time.Duration, up func(), hear func(string)) error {
	made, err := c.dial(ctx, silent, true, func() {})
	if err != nil {
		return err
	}
	defer made.Close()
	return receive(ctx, made, channel, up, hear)
}

func receive(ctx context.Context, c rueidis.CoreClient, channel string, up func(), hear func(string)) error {
	ctx = rueidis.WithOnSubscriptionHook(ctx, func(rueidis.PubSubSubscription) { up() })
	return c.Receive(ctx, c.B().Subscribe().Channel(channel).Build(), func(m rueidis.PubSubMessage) { hear(m.Message) })
}

// plain translates the errors within a list. A map of RESP3 becomes a list, as in RESP2.
func plain(value any) any {
	if pairs, ok := value.(map[string]any); ok {
		var list []any
		for name, v := range pairs {
			list = append(list, name, v)
		}
		value = list
	}
	if list, ok := value.([]any); ok {
		for i, v := range list {
			if err, ok := v.(error); ok {
				list[i] = translate(err)
			} else {
				list[i] = plain(v)
			}
		}
	}
	return value
}

// translate marks what the server has said.
func translate(err error) error {
	if said, ok := rueidis.IsRedisErr(err); ok {
		return serverError{said}
	}
	return err
}

type serverError struct{ said *rueidis.RedisError }

func (e serverError) Error() string { return e.said.Error() }
func (serverError) RedisError()     {}
