package benchcmd

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/quorum"
)

const fullCoverageSetting = "cluster-require-full-coverage"

// placement says where a voter is in its Redis Cluster. A field is empty if the node is not a voter, or if its master
// did not reveal the value.
type placement struct {
	masterID string
	// clusterID is the smallest ID of any server in the cluster, because a cluster has no ID of its own.
	clusterID string
	// fullCoverage is the master's value of fullCoverageSetting.
	fullCoverage string
}

// readPlacement asks the master of a voter. Errors are ignored, because the benchmark requires neither command.
func readPlacement(ctx context.Context, n connect.Node, timeout time.Duration) placement {
	client := n.NewPlainClient(timeout)
	defer client.Close()
	p := placement{fullCoverage: client.ConfigGet(ctx, fullCoverageSetting).Val()[fullCoverageSetting]}
	for _, member := range servercheck.ParseClusterNodes(client.ClusterNodes(ctx).Val()) {
		if member.IsMyself() {
			p.masterID = member.ID
		}
		if p.clusterID == "" || member.ID < p.clusterID {
			p.clusterID = member.ID
		}
	}
	return p
}

func (s nodeStatus) requiresFullCoverage() bool { return s.fullCoverage == "yes" }

func (s nodeStatus) hasUnknownCoverage() bool {
	return s.node.IsVoter() && s.isUsable() && s.fullCoverage == ""
}

// toleratedFailures returns how many more servers can fail without any group losing its quorum. It is negative if a
// group has already lost it.
func toleratedFailures(statuses []nodeStatus) int {
	tolerated := len(statuses)
	for _, group := range splitIntoGroups(statuses) {
		tolerated = min(tolerated, toleratedInFleet(group))
	}
	return tolerated
}

// toleratedInFleet is toleratedFailures for a single fleet. It assumes that the servers with the most votes fail first.
func toleratedInFleet(fleet []nodeStatus) int {
	votesByDomain := map[string]int{}
	votes := 0
	for _, status := range fleet {
		if status.isUsable() {
			votesByDomain[failureDomain(status, fleet)]++
			votes++
		}
	}
	failures := 0
	for _, lost := range slices.Backward(slices.Sorted(maps.Values(votesByDomain))) {
		if votes < quorum.Majority(len(fleet)) {
			break
		}
		votes -= lost
		failures++
	}
	return failures - 1 // The count includes the failure that loses the quorum.
}

// failureDomain returns a name that is the same for nodes that stop voting when one server fails: the voters on one
// master, or all voters of a cluster that requires full coverage. Each server applies its own value of that setting, so
// the result is pessimistic if only some masters require full coverage.
func failureDomain(status nodeStatus, fleet []nodeStatus) string {
	stopsTheCluster := func(other nodeStatus) bool {
		return other.requiresFullCoverage() && other.clusterID == status.clusterID
	}
	if status.node.IsVoter() && slices.ContainsFunc(fleet, stopsTheCluster) {
		return "cluster " + status.clusterID
	}
	return cmp.Or(status.masterID, status.Name)
}
