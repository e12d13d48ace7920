package address

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// LockerClient is the client for one node of a Locker. It also keeps the clients that find the master behind Sentinel or
// in a cluster, which the Close of the embedded client would leave open.
type LockerClient struct {
	*redis.Client
	// HashSlot is nil unless the node is a hash slot.
	HashSlot *driver.HashSlot
	// finder is nil unless the node is behind Sentinel.
	finder *masterFinder
	// voter is nil unless the node is a hash slot of a cluster. It contains the embedded client.
	voter *cluster.Client
}

// NewLockerClient is [Address.NewClient] for the node of a Locker. Its dials may take as long as the option
// dial_timeout allows. No request waits that long: package goredis lets a slow DNS lookup, or the several round
// trips to a Sentinel, finish in the background.
func (a *Address) NewLockerClient(timeout time.Duration) *LockerClient {
	dialTimeout := a.lockerDialTimeout(timeout)
	if a.Topology == Cluster {
		voter, slot := a.cluster(timeout, dialTimeout).NewVoter(*a.HashSlot)
		return &LockerClient{Client: voter.Client, HashSlot: slot, voter: voter}
	}
	if a.Topology != Sentinel {
		return &LockerClient{Client: a.newClient(timeout, dialTimeout), HashSlot: a.HashSlot}
	}
	options := a.tunedOptions(timeout, dialTimeout)
	d := &dialer{address: a, options: options}
	finder := newMasterFinder(d)
	return &LockerClient{Client: a.newClientOfMaster(options, d, finder.find), finder: finder}
}

// Close closes all connections.
func (c *LockerClient) Close() error {
	if c.voter != nil {
		return c.voter.Close()
	}
	if c.finder != nil {
		c.finder.Close()
	}
	return c.Client.Close()
}
