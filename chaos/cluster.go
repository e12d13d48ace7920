package chaos

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/cluster"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/internal/address"
	"github.com/quorumlock/redlock/redlock"
)

func init() {
	Register(Cluster, Player{
		What: "a Redis Cluster of redis-server processes, in which a node is a hash slot",
		Unit: "plans", Kinds: cluster.Kinds(), Plan: clusterPlan, Play: playOnCluster, Ready: requireServer,
	})
}

// clusterPlan has three nodes unless cfg asks for more. Its times are short, since each fault costs a quarantine.
func clusterPlan(seed uint64, cfg Config) fault.Plan {
	cfg.Size = cmp.Or(cfg.Size, fault.MinClusterNodes)
	p := RealTime(Cluster, seed, 600*time.Millisecond, cfg)
	p.ClusterTimeout = time.Second
	return cluster.WithFaults(p, cfg.Chosen(cluster.Kinds()))
}

// playOnCluster plays a plan on a cluster of its own.
func playOnCluster(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
	target, err := cluster.Start(p)
	if err != nil {
		return Outcome{Err: err}
	}
	defer target.Close()
	urls := []string{target.URL()}
	open := func() (*redlock.Locker, error) { return procs.Open(p, urls) }
	if err := bootstrap(ctx, open); err != nil {
		return Outcome{Err: fmt.Errorf("bootstrap: %w", err)}
	}
	// These clients connect only in the last phase, and so find the masters that the nodes have by then.
	var nodes []redis.UniversalClient
	addresses, _ := address.ParseList(urls) // The Locker has accepted the URL.
	for _, voter := range address.Fleets(addresses)[0] {
		client := voter.NewClient(5 * time.Second)
		defer client.Close()
		nodes = append(nodes, client)
	}
	return PlayOn(ctx, p, target, nodes, open)
}

// bootstrap lets the nodes vote at once. That is safe because this process has just started their cluster.
func bootstrap(ctx context.Context, open procs.Opener) error {
	l, err := open()
	if err != nil {
		return err
	}
	defer l.Close()
	return procs.Bootstrap(ctx, l)
}
