package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/redlocktest"
)

// Begin waits for any earlier fault to finish and then injects f into a node. Nodes are numbered from 1.
func (t *Target) Begin(ctx context.Context, f fault.Fault, node int) error {
	// On a busy machine, the cluster may have marked a master as failed since the last fault.
	err := t.turns.await(f, t.cluster.AwaitHealthy)
	if err == nil {
		err = t.begin(f.Kind, node)
	}
	if f.Kind.Instant() {
		err = errors.Join(err, t.End(ctx, f, node))
	}
	return err
}

// End heals a node, waits until the cluster is healthy, and then allows the next fault to start.
func (t *Target) End(_ context.Context, _ fault.Fault, node int) error {
	defer t.turns.done()
	t.mu.Lock()
	heal := t.heals[node]
	delete(t.heals, node)
	t.mu.Unlock()
	if heal == nil {
		return nil // Begin has failed.
	}
	return errors.Join(heal(), t.cluster.AwaitHealthy())
}

func (t *Target) begin(kind fault.Kind, node int) error {
	master, err := t.masterOf(node)
	if err != nil {
		return err
	}
	return t.beginOn(master, kind, node)
}

// beginOn injects a fault into the master of a node, and stores the function that heals it.
func (t *Target) beginOn(master *redlocktest.ClusterServer, kind fault.Kind, node int) error {
	injector, found := injectors[kind]
	if !found {
		return nemesis.ErrUnsupported
	}
	heal, err := injector.begin(site{target: t, node: node, master: master})
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heals[node] = heal
	return err
}

// killReplica kills the replica of a master, and returns the function that starts it again.
func (t *Target) killReplica(master *redlocktest.ClusterServer) (restart func() error, err error) {
	replica, err := t.replicaOf(master)
	if err != nil {
		return nil, err
	}
	replica.Kill()
	return replica.Restart, nil
}

// prepareFailover returns the function that lets the replica of a master take over. With force, that replica gets no
// writes until then.
func (t *Target) prepareFailover(master *redlocktest.ClusterServer, force bool) (finish func() error, err error) {
	replica, err := t.replicaOf(master)
	if err != nil {
		return nil, err
	}
	failover := replica.Failover
	if force {
		failover = replica.ForceFailover
		err = replica.CutReplication()
	}
	return func() error {
		t.failoverMu.Lock()
		defer t.failoverMu.Unlock()
		var err error
		// On a busy machine the replica may have taken over by itself meanwhile.
		if !slices.Contains(t.cluster.ReplicasOf(replica), master) {
			err = failover()
		}
		return errors.Join(err, replica.MendReplication())
	}, err
}

// beginMove moves the first half of a node's keys to the spare master, and returns the function that ends the move.
//
// Most keys of the suite's locks sort before the library's own keys. So if there are several locks, their keys move
// while the epoch stays. That is the worst case: if the move is aborted, the node votes immediately unless a client has
// noticed the move.
func (t *Target) beginMove(node int, abort bool) (end func() error, err error) {
	spare, err := t.spareMaster()
	if err != nil {
		return nil, err
	}
	move, err := t.cluster.BeginMove(t.hashSlots[node-1], spare)
	if err != nil {
		return nil, err
	}
	end = move.Finish
	if abort {
		end = move.CallOff
	}
	keys, err := move.Keys()
	if err != nil {
		return end, err
	}
	return end, move.MoveKeys(keys[:len(keys)/2]...)
}
