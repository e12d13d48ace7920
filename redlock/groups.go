package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// maxNames is how many names one script may take. A longer script would block the node
// for all others.
const maxNames = 100

// group has the names that belong to one Locker.
type group struct {
	l      *Locker
	lc     lockConfig
	names  []string
	places []int // positions of the names in the set
}

// groupsOf groups the names of a set by Locker, and sorts the groups. All clients must take them in
// the same order, or they would wait for each other.
func groupsOf(lockers []*Locker, names []string, opts []LockOption) ([]*group, error) {
	var faults []error
	if len(names) == 0 {
		faults = append(faults, errors.New("no names: give at least one"))
	}
	var groups []*group
	for i, l := range lockers {
		if l == nil {
			faults = append(faults, fmt.Errorf("the Locker of the name %q is nil", names[i]))
			continue
		}
		at := slices.IndexFunc(groups, func(g *group) bool { return g.l == l })
		if at < 0 {
			at = len(groups)
			groups = append(groups, &group{l: l})
		}
		g := groups[at]
		g.names, g.places = append(g.names, names[i]), append(g.places, i)
	}
	for _, g := range groups {
		faults = append(faults, g.check(opts)...)
	}
	if len(faults) == 0 {
		faults = twice(groups)
	}
	if len(faults) > 0 {
		return nil, detail(ErrConfig, distinct(faults)...)
	}
	slices.SortStableFunc(groups, func(a, b *group) int {
		return cmp.Or(cmp.Compare(a.l.order(), b.l.order()), cmp.Compare(slices.Min(a.names), slices.Min(b.names)))
	})
	return groups, nil
}

// distinct removes repetitions: a wrong option is reported for every group.
func distinct(faults []error) (once []error) {
	for _, fault := range faults {
		if !slices.ContainsFunc(once, func(e error) bool { return e.Error() == fault.Error() }) {
			once = append(once, fault)
		}
	}
	return once
}

// check returns what is wrong with the names and options.
func (g *group) check(opts []LockOption) (faults []error) {
	g.lc, faults = g.l.cfg.lockOptions(opts)
	if g.lc.reentrant {
		faults = append(faults, errors.New("Reentrant does not apply to several names: lock those that ctx does not hold"))
	}
	if g.lc.fair {
		faults = append(faults, errors.New("Fair does not apply to several names: a set gives way to later calls while one of its names is held"))
	}
	if len(g.names) > maxNames {
		faults = append(faults, fmt.Errorf("%d names: one Locker takes at most %d at once", len(g.names), maxNames))
	}
	count := make(map[string]int)
	for _, name := range g.names {
		count[name]++
		if err := g.l.cfg.checkName(name); err != nil && count[name] == 1 {
			faults = append(faults, err)
		} else if err == nil && count[name] == 2 {
			faults = append(faults, fmt.Errorf("the name %q is listed twice", name))
		}
	}
	return faults
}

// twice finds names that are one lock on the nodes, but are listed with two Lockers. The
// set would wait for itself.
func twice(groups []*group) (faults []error) {
	type named struct {
		*group
		name string
	}
	keys := make(map[string][]named)
	for _, g := range groups {
		for _, name := range g.names {
			key := g.l.key(name)
			for _, other := range keys[key] {
				if other.l != g.l && other.l.meets(g.l) {
					faults = append(faults, fmt.Errorf("%q and %q are one lock: their Lockers have the same nodes", other.name, name))
					break
				}
			}
			keys[key] = append(keys[key], named{g, name})
		}
	}
	return faults
}

// order is a text by which Lockers are sorted: their nodes, databases and prefix.
func (l *Locker) order() string {
	var addrs []string
	for _, n := range l.nodes {
		addr := n.Addr()
		if r, ok := n.(*node.Redis); ok && r.DB() != 0 {
			addr += fmt.Sprintf("/%d", r.DB())
		}
		addrs = append(addrs, addr)
	}
	slices.Sort(addrs)
	return strings.Join(append(addrs, l.cfg.prefix), "\n")
}

// meets reports whether a key that l holds cannot be held through other. That is so if
// they share so many nodes that neither has a majority among the rest. Nodes are compared
// by what the servers say, since different servers may have the same name.
func (l *Locker) meets(other *Locker) bool {
	theirs := make(map[string]bool)
	for _, n := range other.own {
		theirs[n.Server()] = true
	}
	same := 0
	for _, n := range l.own {
		if server := n.Server(); server != "" && theirs[server] {
			same++
		}
	}
	beside := func(n int) bool { return n-same >= quorum.Majority(n) }
	return !beside(len(l.nodes)) && !beside(len(other.nodes))
}
