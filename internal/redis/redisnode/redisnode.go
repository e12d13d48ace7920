// Package redisnode creates nodes that use go-redis. No function connects to a server.
package redisnode

import (
	"cmp"
	"io"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/transport"
)

// New returns the node for an application's client, which stays open when the node is closed.
func New(client redis.UniversalClient, options nodeapi.Options) *transport.Router {
	return transport.NewRouter(goredis.New(client, options.Timeout, options.Number), options)
}

// WithoutHooks is like New, but the node does not run the client's hooks.
func WithoutHooks(client *redis.Client, options nodeapi.Options) *transport.Router {
	return transport.NewRouter(goredis.NewWithoutHooks(client, options.Timeout, options.Number), options)
}

// InSlot returns the node for one hash slot of a Redis Cluster, or for a whole server if slot is nil.
func InSlot(client *redis.Client, slot *driver.HashSlot, options nodeapi.Options) *transport.Router {
	return transport.NewRouter(goredis.NewInSlot(client, slot, options.Timeout), options)
}

// At returns the node at an address, and the client that the caller must close after the node.
func At(a *address.Address, options nodeapi.Options) (*transport.Router, io.Closer) {
	options.Name = cmp.Or(options.Name, a.Name())
	options.Witness = options.Witness || a.Guard == address.GuardWitness
	if a.IsWholeCluster() {
		client := a.NewClusterClient(options.Timeout)
		return New(client, options), client
	}
	client := a.NewLockerClient(options.Timeout)
	return InSlot(client.Client, client.HashSlot, options), client
}
