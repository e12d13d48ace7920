// Package cluster injects the faults of a fault plan into a real Redis Cluster.
//
// Each node in the plan is a hash slot that the library uses as a voter. A node fault is applied to the server that is
// the master of that hash slot when the fault starts. The cluster has one shard per node plus a spare, and each shard
// has a master and a replica. Hash slots are only migrated to the spare shard, so two nodes never share a master and
// the checkers can determine which votes a fault affected.
//
// Faults are injected one at a time, because recovery time depends on Redis and on the machine, and a replica cannot be
// promoted until it is in sync. Each fault waits until the previous fault has been healed and the cluster is healthy
// again. The history records this wait as part of the fault. A fault does not wait for a quarantine caused by an
// earlier fault.
package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlocktest"
)

// Target is a running cluster dedicated to one plan. It implements [nemesis.Target].
type Target struct {
	cluster *redlocktest.Cluster
	// hashSlots holds the hash slot of each node.
	hashSlots []int
	turns     turns
	// failoverMu serializes failovers. Two replicas that ask for votes at once get the same epoch, and one of them
	// has to wait for seconds.
	failoverMu sync.Mutex

	// mu guards heals and traps.
	mu sync.Mutex
	// heals maps each node to the function that heals its active fault.
	heals map[int]func() error
	traps nemesis.Traps
}

// Start starts a cluster for p and places each node on a separate master. The caller must close the returned Target.
func Start(p fault.Plan) (*Target, error) {
	persistence := map[string]redlocktest.Persistence{"everysec": redlocktest.Everysec, "always": redlocktest.Always}
	cluster, err := redlocktest.StartCluster(p.Nodes+1, redlocktest.ClusterReplicas(1), redlocktest.Tapped(),
		redlocktest.ClusterNodeTimeout(p.ClusterTimeout), redlocktest.Persist(persistence[p.Persist]))
	if err != nil {
		return nil, err
	}
	return &Target{cluster: cluster, hashSlots: keyspace.VoterSlots(p.Nodes, 0, 1), heals: map[int]func() error{}}, nil
}

// URL returns the connection URL to pass to redlock.Open.
func (t *Target) URL() string { return fmt.Sprintf("%s&voters=%d", t.cluster.URL(), len(t.hashSlots)) }

// Close stops all servers.
func (t *Target) Close() { t.cluster.Close() }

// masterOf returns the current master of a node. Nodes are numbered from 1.
func (t *Target) masterOf(node int) (*redlocktest.ClusterServer, error) {
	master := t.cluster.MasterOf(t.hashSlots[node-1])
	if master == nil {
		return nil, fmt.Errorf("node %d has no master", node)
	}
	return master, nil
}

// replicaOf returns the replica of a master.
func (t *Target) replicaOf(master *redlocktest.ClusterServer) (*redlocktest.ClusterServer, error) {
	replicas := t.cluster.ReplicasOf(master)
	if len(replicas) == 0 {
		return nil, fmt.Errorf("master %s has no replica", master.Addr())
	}
	return replicas[0], nil
}

// masters returns the current master of each node. The entry is nil if no server knows that master.
func (t *Target) masters() []*redlocktest.ClusterServer {
	var masters []*redlocktest.ClusterServer
	for _, hashSlot := range t.hashSlots {
		masters = append(masters, t.cluster.MasterOf(hashSlot))
	}
	return masters
}

// spareMaster returns the master that has no node.
func (t *Target) spareMaster() (*redlocktest.ClusterServer, error) {
	taken := t.masters()
	for _, server := range t.cluster.Servers() {
		isMaster := len(t.cluster.ReplicasOf(server)) > 0
		if isMaster && !slices.Contains(taken, server) {
			return server, nil
		}
	}
	return nil, errors.New("no spare master is available: every master already hosts a node")
}
