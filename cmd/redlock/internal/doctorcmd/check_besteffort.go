package doctorcmd

import (
	"slices"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/internal/nodeerror"
)

// This file suggests best effort as an alternative for unsupported servers. Their other findings give the primary fix.

// permissionsOfEveryLock are the ACL rules that even best effort needs.
var permissionsOfEveryLock = []string{"+eval", "+evalsha", "+set", "+get", "+del", "+pttl", "+pexpire"}

// offerBestEffort adds one note for all nodes that have no vote, but would have one with best effort.
func (r *fleetReport) offerBestEffort() {
	for _, n := range r.Nodes {
		switch {
		case n.isClusterMemberListedAlone():
			r.addFinding(note, n, "%s", cli.BestEffortAdviceForClusterMember)
		case n.isRefused() && n.suitsBestEffort():
			r.addFinding(note, n, "%s", cli.BestEffortAdvice)
		}
	}
}

// isRefused reports whether the node cannot vote for a reason that waiting does not resolve.
func (n *nodeReport) isRefused() bool {
	losesVoteByEvictions := n.mayEvict() && n.evictionCount() > 0
	return n.State == stateUnusable || losesVoteByEvictions
}

// suitsBestEffort reports whether the node has no problem that would also affect best effort.
func (n *nodeReport) suitsBestEffort() bool {
	lacksPermission := slices.ContainsFunc(n.MissingPermissions, func(permission string) bool {
		return slices.Contains(permissionsOfEveryLock, permission)
	})
	switch {
	case !n.Reachable:
		return isResolvedByBestEffort(n.connectErr)
	case lacksPermission, n.keyAccessDenied:
		return false
	case slices.ContainsFunc(n.commandErrs, func(err error) bool { return !isResolvedByBestEffort(err) }):
		return false
	case n.Voter != nil && n.Voter.fault != nil:
		return isResolvedByBestEffort(n.Voter.fault)
	}
	// A Locker also fails because of a mistake in its node list, which best effort does not fix.
	return n.Role != "slave" && !n.makesNewLockerFail
}

// isResolvedByBestEffort reports whether the library suggests best effort for an error.
func isResolvedByBestEffort(err error) bool {
	explained, _ := nodeerror.Explain(err)
	_, found := cli.CutBestEffortAdvice(explained.Error())
	return found
}
