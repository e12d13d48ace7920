package benchcmd

import (
	"io"
	"slices"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// lockers holds the Locker of each group, and the Redis clients that they use.
type lockers struct {
	*groups.Groups
	makers []*nodeMaker
}

// lockerOptions returns the options that the flags and URLs select, with the keys of a private fleet.
func (c *Command) lockerOptions(keys keyspace.Space) []redlock.Option {
	opts := append(c.TTLOptions(), redlock.WithNamespace(string(keys.Namespace)), redlock.WithKeyPrefix(keys.Prefix))
	if c.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(c.NodeTimeout))
	}
	if c.IsGuardOff() {
		opts = append(opts, redlock.WithoutRestartGuard())
	}
	if c.IsBestEffort() {
		opts = append(opts, redlock.WithBestEffort())
	}
	return opts
}

// openLockers is groups.Open for parsed addresses. The URLs cannot be used, because they may fix the namespace, the
// number of groups and the voters of a cluster.
func openLockers(nodesByGroup []connect.Fleet, opts []redlock.Option) (*lockers, error) {
	l := &lockers{}
	var err error
	l.Groups, err = groups.New(len(nodesByGroup), func(group int, inGroup redlock.Option) (*redlock.Locker, error) {
		var clients []node.Client
		for _, n := range nodesByGroup[group] {
			maker := &nodeMaker{address: n.Address}
			l.makers = append(l.makers, maker)
			clients = append(clients, maker)
		}
		return redlock.NewClients(clients, append(slices.Clip(opts), inGroup)...)
	})
	if err != nil {
		l.closeClients()
		return nil, err
	}
	return l, nil
}

func (l *lockers) close() {
	_ = l.Groups.Close() // The cleanup deletes unreleased locks.
	l.closeClients()
}

func (l *lockers) closeClients() {
	for _, maker := range l.makers {
		if maker.redisClient != nil {
			_ = maker.redisClient.Close()
		}
	}
}

// nodeMaker makes redlock.NewClients connect to an address in the same way as redlock.Open.
type nodeMaker struct {
	// Client is nil, because NewClients calls only NewNode.
	node.Client
	address *address.Address
	// redisClient is nil until NewNode has been called.
	redisClient io.Closer
}

// NewNode is called by redlock.NewClients.
func (m *nodeMaker) NewNode(options nodeapi.Options) nodeapi.Node {
	n, client := redisnode.At(m.address, options)
	m.redisClient = client
	return n
}
