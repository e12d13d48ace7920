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
const announceAdvice = "If the server is behind NAT or in a container, set cluster-announce-ip and " +
	"cluster-announce-port to the address that clients use"

// checkVoter reports what keeps a reachable voter from voting, and sets its state then. It returns false if the
// voter's keys cannot be read on its master for now.
func (r *fleetReport) checkVoter(n *nodeReport) (keysAreReadable bool) {
	v := n.Voter
	if v.assumedTimeout() == 0 && !errors.Is(v.fault, nodeerror.ErrConfig) {
		r.markUnusable(n, "cannot read cluster-node-timeout with CONFIG GET, and the length of the quarantine depends "+
			"on it. Add the value to the URL (for example, ?cluster_node_timeout=15s) or grant +config|get. The Redis "+
			"default is 15s. A value that is too high only makes quarantines longer")
	}
	switch {
	case v.fault == nil:
		return true
	case v.fault == nodeerror.ErrSlotMoving:
		n.State = cmp.Or(n.State, stateMoving)
		r.addFinding(warning, n, "the hash slot is migrating to another master. The voter cannot vote until the "+
			"migration and the subsequent quarantine are complete. If the migration is stuck, complete it with "+
			"redis-cli --cluster fix %s. Do not cancel it, because two clients could then hold the same lock", v.Master)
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
		r.addFinding(problem, n, "master %s has failed, and no replica has been promoted yet: %v", v.Master, n.connectErr)
		return
	}
	r.addFinding(problem, n, "cannot connect to master %s, the address that the cluster announces: %v. The cluster "+
		"has not marked this master as failed so far. %s", v.Master, n.connectErr, announceAdvice)
}

// checkCluster reports the faults of a voter's cluster that do not keep the voter from voting now.
func (r *fleetReport) checkCluster(n *nodeReport) {
	c := n.Voter.cluster
	masterCount := len(c.masters())
	if masterCount > 0 && masterCount < servercheck.MinClusterMasters && !n.Voter.listed.HasSiblings {
		r.addFinding(warning, n, "the cluster has fewer than %d masters, so a replaced master does not stop accepting "+
			"writes, and two clients can hold the same lock after a failover. "+
			"Check fencing tokens in your data store, or add shards",
			servercheck.MinClusterMasters)
	}
	if slices.ContainsFunc(c.servers, func(s clusterServer) bool { return s.requiresFullCoverage }) && masterCount > 1 {
		r.addFinding(warning, n, "cluster-require-full-coverage is enabled, so one failed master makes all locks "+
			"unavailable until it fails over, or indefinitely if it has no replica. Run CONFIG SET "+
			"cluster-require-full-coverage no on every server")
	}
	r.checkClusterNodeTimeout(n)
	r.checkServersWithoutVoters(n)
}

// checkClusterNodeTimeout reports a cluster-node-timeout that makes the quarantine of a voter too short. The
// quarantine must outlast a master that was replaced, so it needs the highest value of any server.
func (r *fleetReport) checkClusterNodeTimeout(n *nodeReport) {
	withTimeout := slices.DeleteFunc(slices.Clone(n.Voter.cluster.servers), func(s clusterServer) bool { return s.nodeTimeout == 0 })
	inURL := n.Voter.listed.ClusterNodeTimeout
	if len(withTimeout) == 0 {
		if inURL != 0 && n.Reachable {
			r.addFinding(note, n, "cannot read cluster-node-timeout with CONFIG GET, so ?cluster_node_timeout=%v and "+
				"cluster-require-full-coverage were not checked. "+
				"It is unsafe to specify a lower timeout than the servers use", inURL)
		}
		return
	}
	slices.SortStableFunc(withTimeout, func(a, b clusterServer) int { return cmp.Compare(a.nodeTimeout, b.nodeTimeout) })
	lowest, highest := withTimeout[0], withTimeout[len(withTimeout)-1]
	const consequence = "a voter may leave quarantine while its previous master is still granting locks"
	const differ = "cluster-node-timeout differs between servers, from %v on %s to %v on %s"
	switch {
	case inURL != 0 && inURL < highest.nodeTimeout:
		r.addFinding(problem, n, "?cluster_node_timeout=%v is below the cluster-node-timeout of %v on %s. "+
			"This is unsafe because "+
			consequence+". Set ?cluster_node_timeout=%[2]v on all clients", inURL, highest.nodeTimeout, highest.addr)
	case lowest.nodeTimeout != highest.nodeTimeout && inURL == 0:
		r.addFinding(problem, n, differ+". This is unsafe because "+consequence+". Use the same value on all servers, "+
			"or set ?cluster_node_timeout=%[3]v on all clients",
			lowest.nodeTimeout, lowest.addr, highest.nodeTimeout, highest.addr)
	case lowest.nodeTimeout != highest.nodeTimeout:
		r.addFinding(warning, n, differ+". This is safe only if all clients use the same ?cluster_node_timeout= value "+
			"as this URL",
			lowest.nodeTimeout, lowest.addr, highest.nodeTimeout, highest.addr)
	case n.vote.RecordedLag != 0 && n.vote.RecordedLag < servercheck.ClusterLag(highest.nodeTimeout):
		r.addFinding(warning, n, "the most recently connected client assumed a cluster-node-timeout below the "+
			"servers' value of %v, which is unsafe. Check ?cluster_node_timeout= on all clients, and restart any "+
			"client that was started before the server setting changed", highest.nodeTimeout)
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
			r.addFinding(warning, n, "master %s has failed, and no replica has been promoted yet. It does not host a "+
				"voter, but the cluster becomes unavailable when half of its masters are down", member.Addr)
		case member.HasFailed():
			r.addFinding(warning, n, "server %s has failed. Quarantines last longer while any server in the cluster "+
				"is unreachable. Restore the server or, if it has been shut down permanently, "+
				"run CLUSTER FORGET %s on every server", member.Addr, member.ID)
		case i >= 0 && c.servers[i].unreachable:
			r.addFinding(warning, n, "cannot connect to server %s, the address that the cluster announces. A voter "+
				"that fails over or migrates to this server will be unable to vote. %s", c.servers[i].addr, announceAdvice)
		}
	}
}
