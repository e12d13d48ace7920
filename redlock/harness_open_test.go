package redlock_test

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// This file creates the Lockers of a test.

// linkWrapper returns what a Locker sends to in place of its link to node i.
type linkWrapper func(i int, n *link) fakenode.Sender

func plainLink(_ int, n *link) fakenode.Sender { return n }

// newClient creates another Locker on the same nodes, with its own links.
func (f *fleet) newClient(opts ...redlock.Option) *client {
	c := &client{fleet: f, links: f.newLinks()}
	return c.mustOpen(c.open(plainLink, c.withEventRecorder(opts)))
}

// newWrappedClient is like newClient, but wraps each link. Its events are not recorded.
func (f *fleet) newWrappedClient(wrap linkWrapper, opts ...redlock.Option) *client {
	c := &client{fleet: f, links: f.newLinks()}
	return c.mustOpen(c.open(wrap, opts))
}

// newLinks returns links that are not connected yet. An embedded server has its own latency.
func (f *fleet) newLinks() (links []*link) {
	for i := range f.servers {
		var latency time.Duration
		if f.embedded == nil {
			latency = time.Duration(i+1) * ms
		}
		links = append(links, &link{route: newRoute(latency)})
	}
	return links
}

// open creates a Locker on the links of c. On embedded servers its nodes are the real ones, with the Locker's options and
// periodic checks.
func (c *client) open(wrap linkWrapper, opts []redlock.Option) (*redlock.Locker, error) {
	var clients []node.Client
	for i, n := range c.links {
		clients = append(clients, fakenode.Client(func(options nodeapi.Options) nodeapi.Node {
			if c.embedded == nil {
				n.backend = c.models[i]
				return fakenode.New(wrap(i, n), options)
			}
			n.redis = redisnode.New(c.embedded.Clients()[i], options)
			n.backend = n.redis
			if c.connectsLazily {
				return fakenode.Intercept(uncheckedNode{n.redis}, wrap(i, n), options)
			}
			return fakenode.Intercept(n.redis, wrap(i, n), options)
		}))
	}
	suspensions := settings.WithSuspensions[redlock.Option](c.links[0].suspendedFor)
	return redlock.NewClients(clients, append([]redlock.Option{suspensions}, opts...)...)
}

// uncheckedNode connects with its first request or periodic check, instead of in the Locker's constructor.
type uncheckedNode struct{ nodeapi.Node }

func (uncheckedNode) Check(context.Context) error { return nil }
func (uncheckedNode) Rejoin(context.Context) bool { return false }

// newDirectClient creates a Locker with [redlock.New], as applications do. It has no links, so link faults and request
// counters do not apply to it.
func (f *fleet) newDirectClient(opts ...redlock.Option) *client {
	c := &client{fleet: f}
	return c.mustOpen(redlock.New(f.embedded.Clients(), c.withEventRecorder(opts)...))
}

// withWrappedLinks creates a Locker that shares the faults and request counters of c, with each link wrapped by wrap. Its
// events are not recorded.
func (c *client) withWrappedLinks(wrap linkWrapper, opts ...redlock.Option) *client {
	other := c.onSameRoutes()
	return other.mustOpen(other.open(wrap, opts))
}

// onSameRoutes returns a client that has no Locker yet.
func (c *client) onSameRoutes() *client {
	other := &client{fleet: c.fleet}
	for _, n := range c.links {
		other.links = append(other.links, &link{route: n.route})
	}
	return other
}

// modelClients returns the argument of NewClients for a Locker that uses the models without links.
func (f *fleet) modelClients() []node.Client { return fakenode.Clients(f.models...) }

// mustOpen calls adopt with the result of a constructor.
func (c *client) mustOpen(locker *redlock.Locker, err error) *client {
	if err != nil {
		c.Fatal(err)
	}
	return c.adopt(locker)
}

// adopt stores a Locker in c, and closes it when the test ends.
func (c *client) adopt(locker *redlock.Locker) *client {
	c.Locker = locker
	c.clients = append(c.clients, c)
	c.Cleanup(func() { _ = locker.Close() })
	return c
}
