package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// restartDowntime is how long a server is down during a restart.
	restartDowntime = 3 * time.Second
	// replicaDowntime is how long a replica is down while its machine is replaced.
	replicaDowntime = 20 * time.Second
	// restartSpacing is the delay between one server becoming ready and the shutdown of the next.
	restartSpacing = 5 * time.Second
	// failoverSpacing is the delay between the end of one failover and the start of the next.
	failoverSpacing = 500 * time.Millisecond
	// shutdownCallTimeout limits how long go-redis redials a server that has exited after SHUTDOWN.
	shutdownCallTimeout = 100 * time.Millisecond
	// hangTimeout exists only to detect hangs.
	hangTimeout = time.Minute
)

// Restart shuts a server down cleanly, and starts it with its data 3 s later.
func Restart(server *redlocktest.Node) error {
	// The command is repeated, because a server refuses to exit while it writes its first append-only file.
	err := waitFor(server.Addr()+" shuts down", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), shutdownCallTimeout)
		defer cancel()
		_ = server.Client().Shutdown(ctx)
		return !server.Running()
	})
	if err != nil {
		return err
	}
	time.Sleep(restartDowntime)
	return server.Restart()
}

// FailOver lets the Sentinels promote a replica, and waits until the old master follows the new one.
func FailOver(group *sentineltest.Group) error {
	if _, err := group.FailOver(); err != nil {
		return err
	}
	return group.AwaitHealthy()
}

// StopReplicaTemporarily shuts a replica down, starts it with its data 20 s later, and waits until it follows its
// master.
func StopReplicaTemporarily(group *sentineltest.Group) error {
	replica := group.Replicas()[0]
	replica.Stop()
	time.Sleep(replicaDowntime)
	if err := replica.Start(); err != nil {
		return err
	}
	return group.AwaitHealthy()
}

// RestartInTurn restarts the servers from last to first, as a Kubernetes StatefulSet does. Each server is shut down 5 s
// after the previous one reports cluster_state:ok, which is what a readiness probe checks.
func RestartInTurn(cluster *redlocktest.Cluster) error {
	for i, server := range slices.Backward(cluster.Servers()) {
		if err := Restart(server.Node); err != nil {
			return err
		}
		err := waitFor(server.Addr()+" reports cluster_state:ok", func() bool {
			return strings.Contains(server.Client().ClusterInfo(context.Background()).Val(), "cluster_state:ok")
		})
		if err != nil {
			return err
		}
		if i > 0 {
			time.Sleep(restartSpacing)
		}
	}
	return cluster.AwaitHealthy()
}

// FailOverInTurn replaces each master by its first replica with CLUSTER FAILOVER, half a second apart.
func FailOverInTurn(cluster *redlocktest.Cluster) error {
	var successors []*redlocktest.ClusterServer
	for _, server := range cluster.Servers() {
		if replicas := cluster.ReplicasOf(server); len(replicas) > 0 {
			successors = append(successors, replicas[0])
		}
	}
	for _, successor := range successors {
		if err := successor.Failover(); err != nil {
			return err
		}
		time.Sleep(failoverSpacing)
	}
	return cluster.AwaitHealthy()
}

func waitFor(what string, done func() bool) error {
	deadline := time.Now().Add(hangTimeout)
	for !done() {
		if time.Now().After(deadline) {
			return fmt.Errorf("maintenance: timed out after %v waiting until %s", hangTimeout, what)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}
