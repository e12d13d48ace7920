package connect

import (
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/address"
)

// Node is one node that the flags select: a master, a voter of a Redis Cluster, or with best effort a whole cluster.
type Node struct {
	*address.Address
	// Layout is the node's place among the others, as its epoch should record it.
	Layout protocol.Layout
	// Space maps the keys of the fleet to those on this node. The two differ on a voter.
	Space keyspace.NodeSpace
}

// IsVoter reports whether the node is a hash slot of a Redis Cluster.
func (n Node) IsVoter() bool { return n.HashSlot != nil }

// Fleet holds the nodes of one group, in the order in which its Locker has them.
type Fleet []Node

// Fleets returns the nodes of each group. Without ?groups= there is one group. There may be more nodes than URLs,
// because a cluster URL can stand for several voters.
//
// If a URL is not valid, Fleets returns one fleet without nodes, and leaves the error to [Flags.Open].
func (f *Flags) Fleets() []Fleet {
	addressesByGroup := address.Fleets(f.addresses())
	namespace := f.Keys().Namespace
	fleets := make([]Fleet, len(addressesByGroup))
	for group, members := range addressesByGroup {
		for _, a := range members {
			n := Node{
				Address: a,
				Layout:  protocol.Layout{N: len(members), Groups: len(fleets), Group: group},
				Space:   keyspace.NodeSpace{Namespace: namespace},
			}
			if n.IsVoter() {
				n.Space.HashTag = keyspace.SlotTag(a.HashSlot.Number)
			}
			fleets[group] = append(fleets[group], n)
		}
	}
	return fleets
}

// FleetsOf returns the fleet of each group that has one of the locks or semaphores with these names.
func (f *Flags) FleetsOf(names ...string) []Fleet {
	fleets := f.Fleets()
	keys := f.Keys()
	hasName := make([]bool, len(fleets))
	for _, name := range names {
		hasName[keys.GroupOf(name, len(fleets))] = true
	}
	var selected []Fleet
	for group, fleet := range fleets {
		if hasName[group] {
			selected = append(selected, fleet)
		}
	}
	return selected
}

// FleetOf returns the fleet that has the lock or semaphore with this name.
func (f *Flags) FleetOf(name string) Fleet { return f.FleetsOf(name)[0] }

// AllNodes returns the nodes of all groups, beginning with those of group 0.
func (f *Flags) AllNodes() []Node { return slices.Concat(f.Fleets()...) }

// Ask calls ask concurrently with a new client for each node, and returns the results in the order of the nodes.
// The clients never retry, and give up on a command after the timeout.
func Ask[T any](nodes []Node, timeout time.Duration, ask func(Node, redis.UniversalClient) T) []T {
	results := make([]T, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			client := n.NewPlainClient(timeout)
			defer client.Close()
			results[i] = ask(n, client)
		})
	}
	wg.Wait()
	return results
}
