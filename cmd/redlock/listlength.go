package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// refusal says why a command must not report what the Locker of look has found, or is nil if it
// may. lookErr is the error of that Locker. ErrNoQuorum there is no refusal: the command shows
// the answers that came, and fails by itself.
//
// A majority of a part of the fleet says nothing about a lock. A Locker with the restart guard
// would notice such a list, but it would also begin the quarantine of a restarted node. So the
// command reads the number of nodes from the epochs. As in redlock.New, one node that has recorded
// another number is enough, since the others may have been emptied.
func (f *fleetFlags) refusal(lookErr error) error {
	if lookErr != nil && !errors.Is(lookErr, redlock.ErrNoQuorum) {
		return lookErr
	}
	// The library gives a node two node timeouts to connect, since TLS takes several round trips.
	relaxed := *f
	relaxed.NodeTimeout *= 2
	sizes, err := each(&relaxed, patient, readFleetSize)
	if err != nil {
		return err
	}
	answered := 0
	var failure error
	for _, size := range sizes {
		switch {
		case size.err != nil:
			failure = fmt.Errorf("node %s: %w", size.node, size.err)
		case size.n == 0, size.n == len(f.Nodes):
			answered++
		default:
			return fmt.Errorf("%w: node %s: its other clients list %s, this command lists %d: give --nodes or REDLOCK_NODES "+
				"the same list, with the nodes that are down; to change the number, stop all clients and delete the key %s on every node",
				redlock.ErrConfig, size.node, some(size.n, "node"), len(f.Nodes), node.EpochKey)
		}
	}
	if lookErr == nil && answered < quorum.Majority(len(f.Nodes)) {
		return fmt.Errorf("%w: too few nodes answered to tell whether the list of nodes is complete; %v", redlock.ErrNoQuorum, failure)
	}
	return nil
}

// fleetSize is the number of nodes that one node has recorded in its epoch.
type fleetSize struct {
	node string
	n    int   // 0 if it has no epoch: it is new or emptied, or is used without the restart guard
	err  error // it did not answer
}

// keyWithheld are the beginnings of the errors of a node that will never show its epoch to this
// user: the user has no right to the key, the key is on another server of a Redis Cluster, or it
// holds other data. The restart guard cannot work there, so these mean the same as no epoch.
var keyWithheld = []string{"NOPERM", "MOVED", "ASK", "WRONGTYPE"}

func readFleetSize(client *redis.Client) fleetSize {
	size := fleetSize{node: client.Options().Addr}
	text, err := client.Get(context.Background(), node.EpochKey).Result()
	for _, prefix := range keyWithheld {
		if redis.HasErrorPrefix(err, prefix) {
			return size
		}
	}
	if err != nil && !errors.Is(err, redis.Nil) {
		size.err = err
		return size
	}
	epoch, _ := node.ParseEpoch(text)
	size.n = epoch.N
	return size
}
