package doctorcmd

import (
	"slices"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/internal/nodeerror"
)

// This file offers best effort as the second way out for servers that are refused. Their findings name the first.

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

// isRefused reports whether the node lacks a vote for a reason that does not pass by itself.
func (n *nodeReport) isRefused() bool {
	losesVoteByEvictions := n.mayEvict() && n.evictionCount() > 0
	return n.State == stateUnusable || losesVoteByEvictions
}

// suitsBestEffort reports whether the facts show no fault that best effort would meet too.
func (n *nodeReport) suitsBestEffort() bool {
	lacksPermission := slices.ContainsFunc(n.MissingPermissions, func(permission string) bool {
		return slices.Contains(permissionsOfEveryLock, permission)
	})
	switch {
	case !n.Reachable:
		return isCuredByBestEffort(n.connectErr)
	case lacksPermission, n.keyAccessDenied:
		return false
	case slices.ContainsFunc(n.commandErrs, func(err error) bool { return !isCuredByBestEffort(err) }):
		return false
	case n.Voter != nil && n.Voter.fault != nil:
		return isCuredByBestEffort(n.Voter.fault)
	}
	// A Locker also fails for a mistake in its list of nodes, which is no fault of the server.
	return n.Role != "slave" && !n.makesNewLockerFail
}

// isCuredByBestEffort reports whether the library names best effort as a way out of an error.
func isCuredByBestEffort(err error) bool {
	explained, _ := nodeerror.Explain(err)
	_, found := cli.CutBestEffortAdvice(explained.Error())
	return found
}
