package doctorcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/quorum"
)

// checkSharedMasters warns of each master that has several voters of a fleet, since its failure takes all their votes.
func (r *fleetReport) checkSharedMasters(fleet []*nodeReport) {
	// Each move costs a vote for a quarantine, so the commands are given for one move at a time.
	moveIsAdvised := false
	for _, n := range fleet {
		if n.Voter == nil || n.makesNewLockerFail {
			continue
		}
		master := n.Voter.cluster.masterOf(n.Voter.HashSlot)
		sharing := votersOn(master, fleet)
		if len(sharing) < 2 || sharing[0] != n {
			continue
		}
		f := finding{Severity: warning}
		for _, voter := range sharing {
			f.Nodes = append(f.Nodes, voter.Addr)
		}
		f.Text = fmt.Sprintf("these voters share master %s. If it fails, %d of %d votes become unavailable",
			master.Addr, len(sharing), len(fleet))
		if len(fleet)-len(sharing) < quorum.Majority(len(fleet)) {
			r.masterIsIndispensable = true
			f.Text += ", new locks are blocked for the length of a quarantine, and held locks may be lost"
		}
		target, found := r.findMasterWithoutVoter(n.Voter.cluster, fleet)
		switch {
		case !found:
			f.Text += ". No other master is available to host one of the voters, so add a shard"
		case moveIsAdvised || countNodes(fleet, stateVoting) < len(fleet) && countNodes(fleet, stateNew) < len(fleet):
			f.Text += ". For the commands to move a voter, " +
				"run doctor again when all voters are voting and no other migration is pending"
		default:
			moveIsAdvised = true
			f.Text += fmt.Sprintf(". The following commands migrate hash slot %d and all of its keys to %s (add "+
				"administrator credentials and TLS options):", n.Voter.HashSlot, target.Addr)
			f.Commands = commandsToMove(n.Voter.HashSlot, master, target)
		}
		f.Text = display.Printable(f.Text)
		r.Findings = append(r.Findings, f)
	}
}

// votersOn returns those of the nodes that are voters on a member of a cluster.
func votersOn(member servercheck.ClusterMember, nodes []*nodeReport) []*nodeReport {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *nodeReport) bool {
		return member.ID == "" || n.Voter == nil || n.Voter.cluster.masterOf(n.Voter.HashSlot).ID != member.ID
	})
}

// findMasterWithoutVoter returns a working master that has no voter of a fleet. It prefers one with few voters of
// other groups.
func (r *fleetReport) findMasterWithoutVoter(c *clusterReport, fleet []*nodeReport) (servercheck.ClusterMember, bool) {
	candidates := slices.DeleteFunc(slices.Clone(c.members), func(member servercheck.ClusterMember) bool {
		isReplica := member.MasterID != ""
		return isReplica || member.HasFailed() || len(votersOn(member, fleet)) > 0
	})
	if len(candidates) == 0 {
		return servercheck.ClusterMember{}, false
	}
	// The addresses break a tie, so that the advice does not change with the order in which a seed lists its members.
	return slices.MinFunc(candidates, func(a, b servercheck.ClusterMember) int {
		return cmp.Or(len(votersOn(a, r.Nodes))-len(votersOn(b, r.Nodes)), cmp.Compare(a.Addr, b.Addr))
	}), true
}

// commandsToMove returns the command lines that move one hash slot. "redis-cli --cluster reshard" cannot be told which
// hash slot to take. So the first two commands begin the move, and "--cluster fix" moves the keys and finishes it.
func commandsToMove(hashSlot int, source, target servercheck.ClusterMember) []string {
	return []string{
		fmt.Sprintf("%s cluster setslot %d importing %s", redisCLIFor(target), hashSlot, source.ID),
		fmt.Sprintf("%s cluster setslot %d migrating %s", redisCLIFor(source), hashSlot, target.ID),
		"redis-cli --cluster fix " + source.Addr,
	}
}

// redisCLIFor returns the start of a command line that talks to a member of a cluster.
func redisCLIFor(member servercheck.ClusterMember) string {
	// CLUSTER NODES writes an IPv6 address without brackets, so the last colon is the one before the port.
	host, port, _ := strings.CutLast(member.Addr, ":")
	return fmt.Sprintf("redis-cli -h %s -p %s", host, port)
}
