package chaos

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/cluster"
	"github.com/quorumlock/redlock/chaos/fault"
)

func init() {
	Register(Cluster, Player{
		What: "a Redis Cluster of redis-server processes, with hash slots acting as nodes",
		Unit: "plans", Kinds: cluster.Kinds(), Can: new(cluster.Target).Can,
		Plan: clusterPlan, Play: runOnCluster, Ready: requireServer,
		maintenance: &maintenancePlanner{kinds: cluster.RoutineKinds(), generate: func(seed uint64, cfg Config, kinds []fault.Kind) fault.Plan {
			return cluster.MaintenancePlan(seed, cmp.Or(cfg.Size, fault.MinClusterNodes), kinds)
		}},
	})
}

// clusterPlan returns the plan of a seed, with three nodes unless cfg asks for more. The TTL and the cluster's timeout
// are short, since each fault costs a quarantine.
func clusterPlan(seed uint64, cfg Config) fault.Plan {
	cfg.Size = cmp.Or(cfg.Size, fault.MinClusterNodes)
	p := RealTime(Cluster, seed, 600*time.Millisecond, cfg)
	p.ClusterTimeout = time.Second
	kinds := cfg.Chosen(cluster.Kinds())
	if len(cfg.Faults) == 0 {
		kinds = Without(kinds, fault.ReplicaAway) // It is opt-in, because it would change the plan of every seed.
	}
	return cluster.WithFaults(p, kinds)
}

// runOnCluster starts a cluster, runs a plan on it, and stops it.
func runOnCluster(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
	target, err := cluster.Start(p)
	if err != nil {
		return Outcome{Err: err}
	}
	defer target.Close()
	return runAtURL(ctx, p, target, target.URL())
}
