package doctorcmd

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// This file checks the voters of a Redis Cluster, and the servers of that cluster. A finding about a cluster is added
// for each of its voters, so that it names them if the fleet has other nodes too.

// announceAdvice says what to do about an address that a cluster announces, but that clients cannot reach.
const announceAdvice = "Behind NAT or in a container, give the server the address that clients use, " +
	"with cluster-announce-ip and cluster-announce-port"

// checkVoter reports what keeps a reachable voter from voting, and sets its state then. It returns false if the
// voter's keys cannot be read on its master for now.
func (r *fleetReport) checkVoter(n *nodeReport) (keysAreReadable bool) {
	v := n.Voter
	if v.assumedTimeout() == 0 && !errors.Is(v.fault, nodeerror.ErrConfig) {
		r.markUnusable(n, "CONFIG GET does not tell the cluster-node-timeout, on which the quarantine depends: "+
			"add it to the URL, as in ?cluster_node_timeout=15s, or grant +config|get. "+
			"15s is the default of Redis, and a value that is too high only prolongs quarantines")
	}
	switch {
	case v.fault == nil:
		return true
	case v.fault == nodeerror.ErrSlotMoving:
		n.State = cmp.Or(n.State, stateMoving)
		r.addFinding(warning, n, "its hash slot is being moved to another master: it has no vote until the move is "+
			"finished and a quarantine is over. If the move is stuck, finish it with redis-cli --cluster fix %s. "+
			"Do not call it off: that may give a lock to two clients", v.Master)
	case errors.Is(v.fault, nodeerror.ErrConfig):
		n.makesNewLockerFail = true
		r.markUnusable(n, "%s", strings.TrimPrefix(v.fault.Error(), nodeerror.ErrConfig.Error()+": "))
	default:
		r.markUnusable(n, "%v", v.fault)
	}
	return false
}

// countWaitingForCluster returns how many of the nodes are voters whose cluster is down or incomplete, as every
// cluster is while it is being created.
func countWaitingForCluster(nodes []*nodeReport) int {
	count := 0
	for _, n := range nodes {
		v := n.Voter
		if v == nil {
			continue
		}
		hasNoMaster := !n.Reachable && len(v.cluster.members) > 0 && v.cluster.masterOf(v.HashSlot).ID == ""
		if hasNoMaster || errors.Is(v.fault, nodeerror.ErrClusterIncomplete) || errors.Is(v.fault, nodeerror.ErrClusterDown) {
			count++
		}
	}
	return count
}

// checkUnreachableMaster reports a voter whose master does not answer at the address that its cluster announces.
func (r *fleetReport) checkUnreachableMaster(n *nodeReport) {
	v := n.Voter
	if v.cluster.masterOf(v.HashSlot).HasFailed() {
		r.addFinding(problem, n, "its master %s has failed, and no replica has taken over yet: %v", v.Master, n.connectErr)
		return
	}
	r.addFinding(problem, n, "the cluster announces its master as %s, which cannot be reached from here: %v. "+
		"The cluster does not take it to be down, or not yet. %s", v.Master, n.connectErr, announceAdvice)
}

// checkCluster reports the faults of a voter's cluster that do not keep the voter from voting now.
func (r *fleetReport) checkCluster(n *nodeReport) {
	c := n.Voter.cluster
	masterCount := len(c.masters())
	if masterCount > 0 && masterCount < servercheck.MinClusterMasters && !n.Voter.listed.HasSiblings {
		r.addFinding(warning, n, "its cluster has fewer than %d masters, so nothing stops one that was replaced: "+
			"a failover can give a lock to two clients. Let your store check the tokens, or add shards",
			servercheck.MinClusterMasters)
	}
	if slices.ContainsFunc(c.servers, func(s clusterServer) bool { return s.requiresFullCoverage }) && masterCount > 1 {
		r.addFinding(warning, n, "cluster-require-full-coverage is yes: one failed master stops all locks until its "+
			"failover, or for good if it has no replica. Run CONFIG SET cluster-require-full-coverage no on every server")
	}
	r.checkClusterNodeTimeout(n)
	r.checkServersWithoutVoters(n)
}

// checkClusterNodeTimeout reports a cluster-node-timeout that makes the quarantine of a voter too short. The
// quarantine must outlast a master that was replaced, so it needs the highest value of any server.
func (r *fleetReport) checkClusterNodeTimeout(n *nodeReport) {
	told := slices.DeleteFunc(slices.Clone(n.Voter.cluster.servers), func(s clusterServer) bool { return s.nodeTimeout == 0 })
	inURL := n.Voter.listed.ClusterNodeTimeout
	if len(told) == 0 {
		if inURL != 0 && n.Reachable {
			r.addFinding(note, n, "CONFIG GET does not tell the cluster-node-timeout, so ?cluster_node_timeout=%v and "+
				"cluster-require-full-coverage were not checked. A timeout below that of the servers is not safe", inURL)
		}
		return
	}
	slices.SortStableFunc(told, func(a, b clusterServer) int { return cmp.Compare(a.nodeTimeout, b.nodeTimeout) })
	lowest, highest := told[0], told[len(told)-1]
	const consequence = "a voter may leave its quarantine while its old master still grants locks"
	const differ = "the servers differ in cluster-node-timeout, from %v on %s to %v on %s"
	switch {
	case inURL != 0 && inURL < highest.nodeTimeout:
		r.addFinding(problem, n, "?cluster_node_timeout=%v is below the cluster-node-timeout of %v on %s, which is not safe: "+
			consequence+". Give all clients ?cluster_node_timeout=%[2]v", inURL, highest.nodeTimeout, highest.addr)
	case lowest.nodeTimeout != highest.nodeTimeout && inURL == 0:
		r.addFinding(problem, n, differ+", which is not safe: "+consequence+". "+
			"Set the same on all, or give all clients ?cluster_node_timeout=%[3]v",
			lowest.nodeTimeout, lowest.addr, highest.nodeTimeout, highest.addr)
	case lowest.nodeTimeout != highest.nodeTimeout:
		r.addFinding(warning, n, differ+": that is safe only while all clients have this ?cluster_node_timeout=",
			lowest.nodeTimeout, lowest.addr, highest.nodeTimeout, highest.addr)
	case n.vote.RecordedLag != 0 && n.vote.RecordedLag < servercheck.ClusterLag(highest.nodeTimeout):
		r.addFinding(warning, n, "the client that connected last assumed a cluster-node-timeout below the %v of the "+
			"servers, which is not safe: check the ?cluster_node_timeout= of all clients, "+
			"and restart those that are older than the setting", highest.nodeTimeout)
	}
}

// checkServersWithoutVoters reports the other servers of a voter's cluster that have failed or cannot be reached.
func (r *fleetReport) checkServersWithoutVoters(n *nodeReport) {
	c := n.Voter.cluster
	for _, member := range c.members {
		if len(votersOn(member, r.Nodes)) > 0 {
			continue // Those voters have their own findings.
		}
		i := slices.IndexFunc(c.servers, func(s clusterServer) bool { return s.id == member.ID })
		switch {
		case member.HasFailed() && member.ServesSlots():
			r.masterIsIndispensable = true
			r.addFinding(warning, n, "the master %s has failed, and no replica has taken over yet. It has no voter, "+
				"but the cluster stops when half of its masters are down", member.Addr)
		case member.HasFailed():
			r.addFinding(warning, n, "the server %s has failed, so no roll call can end the lag of a quarantine: "+
				"bring it back, or if it is off for good, run CLUSTER FORGET %s on every server", member.Addr, member.ID)
		case i >= 0 && c.servers[i].unreachable:
			r.addFinding(warning, n, "the cluster announces a server as %s, which cannot be reached from here: "+
				"a voter that fails over or moves there has no vote. %s", c.servers[i].addr, announceAdvice)
		}
	}
}
