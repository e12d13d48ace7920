package address

import (
	"fmt"

	"github.com/quorumlock/redlock/internal/limits"
)

// resolveGroups reads the option groups.
func (d *draft) resolveGroups(a *Address, s *settings) error {
	groups, err := s.number(settingGroups, 1, limits.Groups)
	a.Groups = max(groups, 1)
	return err
}

// checkGroups returns an error unless the addresses agree on the number of groups, and can be divided by it.
func checkGroups(addresses []*Address) error {
	if len(addresses) == 0 {
		return nil
	}
	groups := addresses[0].Groups
	for i, a := range addresses {
		if a.Groups != groups {
			return fmt.Errorf("node %d has groups=%d, but node 1 has groups=%d: use the same ?groups= in every URL",
				i+1, a.Groups, groups)
		}
	}
	if !isOneCluster(addresses) && len(addresses)%groups != 0 {
		return fmt.Errorf("%d URLs cannot be divided into %d groups of equal size: "+
			"list the same number of nodes for each group, in group order, or use a single %s", len(addresses), groups, clusterForm)
	}
	return nil
}

func isOneCluster(addresses []*Address) bool {
	return len(addresses) == 1 && addresses[0].Topology == Cluster
}

// Fleet returns one address for each node of one of several groups, given the result of [ParseList]. A cluster
// stands for its voters, or with best effort for one node. A list with the option groups is cut into equal parts, unless it is one cluster.
func Fleet(addresses []*Address, group, groups int) ([]*Address, error) {
	if len(addresses) > 0 && addresses[0].Groups > 1 && !isOneCluster(addresses) {
		size := len(addresses) / groups
		addresses = addresses[group*size : (group+1)*size]
	}
	var nodes []*Address
	for _, a := range addresses {
		if a.Topology != Cluster || a.IsWholeCluster() {
			nodes = append(nodes, a)
			continue
		}
		voters, err := a.votersOf(group, groups)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, voters...)
	}
	if err := limits.CheckCount("nodes, including cluster voters", len(nodes), limits.Nodes); err != nil {
		return nil, err
	}
	return nodes, nil
}

// Fleets returns the [Fleet] of each group that the addresses have. Without the option groups that is one.
func Fleets(addresses []*Address) [][]*Address {
	fleets := make([][]*Address, GroupCount(addresses))
	for group := range fleets {
		fleets[group], _ = Fleet(addresses, group, len(fleets)) // A fleet with too many nodes stays empty.
	}
	return fleets
}

// GroupCount returns the number of groups that the result of [ParseList] has, which is at least 1.
func GroupCount(addresses []*Address) int {
	if len(addresses) == 0 {
		return 1
	}
	return addresses[0].Groups
}

// IsGuardOff reports whether the result of [ParseList] switches the restart guard off.
func IsGuardOff(addresses []*Address) bool {
	return IsBestEffort(addresses) || len(addresses) > 0 && addresses[0].Guard == GuardOff
}
