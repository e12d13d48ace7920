package doctorcmd

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// clusterReport describes all servers of a Redis Cluster. Its lists are empty if no seed returned them.
type clusterReport struct {
	// members are the servers as the first seed that answered sees them.
	members []servercheck.ClusterMember
	// servers are the masters with hash slots and their replicas, at the addresses that clients dial.
	servers []clusterServer
}

// clusterServer holds what one server of a cluster has said about its settings.
type clusterServer struct {
	id   string
	addr string
	clusterSettings
}

// clusterSettings are the settings of a server that matter only in a cluster.
type clusterSettings struct {
	// nodeTimeout is the cluster-node-timeout, or 0 if it could not be read.
	nodeTimeout time.Duration
	// requiresFullCoverage is true if the server has said that cluster-require-full-coverage is yes.
	requiresFullCoverage bool
	// unreachable is true if the server did not answer at all.
	unreachable bool
}

// masters returns the members that have hash slots.
func (c *clusterReport) masters() []servercheck.ClusterMember {
	return slices.DeleteFunc(slices.Clone(c.members), func(m servercheck.ClusterMember) bool { return !m.ServesSlots() })
}

// masterOf returns the member that has a hash slot. Its ID is empty if none is known to have it.
func (c *clusterReport) masterOf(hashSlot int) servercheck.ClusterMember {
	for _, member := range c.members {
		if member.HasSlot(hashSlot) {
			return member
		}
	}
	return servercheck.ClusterMember{}
}

// probeClusters returns the cluster of each node, or nil for a node that is no voter. Voters with the same seeds
// share one report.
func probeClusters(ctx context.Context, nodes []connect.Node, timeout time.Duration) []*clusterReport {
	clusterByNode := make([]*clusterReport, len(nodes))
	clusterBySeeds := map[string]*clusterReport{}
	var wg sync.WaitGroup
	for i, n := range nodes {
		if !n.IsVoter() {
			continue
		}
		servers := n.Cluster(timeout)
		seeds := strings.Join(servers.Seeds, ",")
		if clusterBySeeds[seeds] == nil {
			report := &clusterReport{}
			clusterBySeeds[seeds] = report
			wg.Go(func() { report.probe(ctx, servers, n.Topology == address.Cluster) })
		}
		clusterByNode[i] = clusterBySeeds[seeds]
	}
	wg.Wait()
	return clusterByNode
}

// probe lists the servers of a cluster, and reads the settings of each. If followAnnounced is false, the seed is a
// proxy, and the only server that clients reach.
func (c *clusterReport) probe(ctx context.Context, servers cluster.Cluster, followAnnounced bool) {
	for _, seed := range servers.Seeds {
		if c.listServers(ctx, servers, seed) {
			break
		}
	}
	if !followAnnounced {
		c.servers = []clusterServer{{addr: servers.Seeds[0]}}
	}
	var wg sync.WaitGroup
	for i := range c.servers {
		wg.Go(func() {
			client := servers.NewClient(c.servers[i].addr)
			defer client.Close()
			c.servers[i].clusterSettings = readClusterSettings(ctx, client)
		})
	}
	wg.Wait()
}

// listServers asks one seed for the servers of its cluster, and reports whether the seed has answered.
func (c *clusterReport) listServers(ctx context.Context, servers cluster.Cluster, seed string) bool {
	client := servers.NewClient(seed)
	defer client.Close()
	pipe := client.Pipeline()
	members := pipe.ClusterNodes(ctx)
	ranges := pipe.ClusterSlots(ctx)
	_, _ = goredis.ExecPipeline(ctx, pipe) // Each command keeps its own error, and a failed command leaves its list empty.
	c.members = servercheck.ParseClusterNodes(members.Val())
	for _, r := range ranges.Val() {
		for _, server := range r.Nodes {
			if !slices.ContainsFunc(c.servers, func(known clusterServer) bool { return known.id == server.ID }) {
				c.servers = append(c.servers, clusterServer{id: server.ID, addr: cluster.CompleteAddr(server.Addr, seed)})
			}
		}
	}
	return members.Err() == nil || ranges.Err() == nil
}

// readClusterSettings asks one server for its settings.
func readClusterSettings(ctx context.Context, client *redis.Client) clusterSettings {
	const timeoutName, coverageName = "cluster-node-timeout", "cluster-require-full-coverage"
	pipe := client.Pipeline()
	timeout := pipe.ConfigGet(ctx, timeoutName)
	coverage := pipe.ConfigGet(ctx, coverageName)
	_, err := pipe.Exec(ctx)
	settings := clusterSettings{
		requiresFullCoverage: coverage.Val()[coverageName] == "yes",
		unreachable:          !nodeerror.ServerReplied(err),
	}
	settings.nodeTimeout, _ = time.ParseDuration(timeout.Val()[timeoutName] + "ms")
	return settings
}
