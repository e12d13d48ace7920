package acquire

//lint:file-ignore ST1005 Some error texts begin with the name of a public option, which is capitalized.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// setPart has those names of a set that belong to one Locker.
type setPart struct {
	acquirer *Acquirer
	options  settings.Lock
	names    []string

	// indexesInSet has, for each element of names, its index in the caller's list of all names.
	indexesInSet []int
}

// splitSet groups the names of a set into one part per Locker, and validates and sorts the parts. acquirers[i]
// is the Locker of names[i]. Sorting makes all clients begin with the same part, so that they seldom refuse each other.
func splitSet(acquirers []*Acquirer, names []string, options settings.Lock) ([]*setPart, error) {
	if len(names) > limits.LocksPerMultiLock {
		return nil, errs.Detail(errs.ErrConfig, tooManyNamesError(len(names)))
	}
	parts, faults := partsByLocker(acquirers, names, options)
	if err := limits.CheckCount("Lockers in a multi-lock", len(parts), limits.LockersPerMultiLock); err != nil {
		return nil, errs.Detail(errs.ErrConfig, err)
	}
	for _, part := range parts {
		faults = append(faults, part.resolveOptionsAndCheckNames()...)
	}
	if options.Fair && len(parts) > 1 {
		faults = append(faults, errors.New(
			"Fair is not supported for a multi-lock that spans several Lockers, "+
				"because the call queues on only one Locker"))
	}
	if len(faults) == 0 {
		faults = findLocksInTwoParts(parts)
	}
	if len(faults) > 0 {
		return nil, errs.Config(faults)
	}
	sortParts(parts)
	return parts, nil
}

// partsByLocker returns one part for each Locker, and an error for an empty set and for each name without a Locker.
func partsByLocker(acquirers []*Acquirer, names []string, options settings.Lock) (parts []*setPart, faults []error) {
	if len(names) == 0 {
		return nil, []error{errors.New("at least one lock name is required")}
	}
	partOf := make(map[*Acquirer]*setPart)
	for position, a := range acquirers {
		if a == nil {
			faults = append(faults, fmt.Errorf("the Locker for lock %s is nil", excerpt.Quote(names[position])))
			continue
		}
		part := partOf[a]
		if part == nil {
			part = &setPart{acquirer: a, options: options}
			partOf[a] = part
			parts = append(parts, part)
		}
		part.names = append(part.names, names[position])
		part.indexesInSet = append(part.indexesInSet, position)
	}
	return parts, faults
}

// sortParts sorts parts by their Lockers, and then by their first names.
func sortParts(parts []*setPart) {
	if len(parts) == 1 {
		return
	}
	sortKeys := make(map[*setPart]string)
	for _, part := range parts {
		sortKeys[part] = fleetSortKey(part.acquirer.Group)
	}
	slices.SortStableFunc(parts, func(a, b *setPart) int {
		return cmp.Or(cmp.Compare(sortKeys[a], sortKeys[b]), cmp.Compare(slices.Min(a.names), slices.Min(b.names)))
	})
}

func tooManyNamesError(count int) error {
	return fmt.Errorf("too many lock names (%d): a multi-lock is limited to %d per Locker, and %d in total",
		count, limits.LocksPerRequest, limits.LocksPerMultiLock)
}

// resolveOptionsAndCheckNames fills in the defaults of the part's options. It returns an error for each invalid
// option or name.
func (p *setPart) resolveOptionsAndCheckNames() []error {
	lockerSettings := p.acquirer.Group.Settings
	faults := lockerSettings.ResolveLock(&p.options)
	if p.options.Reentrant {
		faults = append(faults, errors.New(
			"Reentrant is not supported for multi-locks: omit the locks that the caller already holds"))
	}
	if len(p.names) > limits.LocksPerRequest {
		faults = append(faults, tooManyNamesError(len(p.names)))
	}
	occurrences := make(map[string]int)
	for _, name := range p.names {
		occurrences[name]++
		err := lockerSettings.CheckName(name)
		if err != nil && occurrences[name] == 1 {
			faults = append(faults, err)
		}
		if err == nil && occurrences[name] == 2 {
			faults = append(faults, fmt.Errorf("duplicate lock name %s", excerpt.Quote(name)))
		}
	}
	return faults
}

// findLocksInTwoParts returns an error for each lock that a set lists twice, through two Lockers that use the
// same nodes. Such a set would wait for itself.
func findLocksInTwoParts(parts []*setPart) []error {
	type listedName struct {
		group *broadcast.Group
		name  string
	}
	var faults []error
	listedByKey := make(map[string][]listedName)
	for _, part := range parts {
		group := part.acquirer.Group
		for _, name := range part.names {
			key := group.Settings.Keys.Key(name)
			for _, other := range listedByKey[key] {
				if other.group != group && majoritiesOverlap(other.group, group) {
					faults = append(faults, fmt.Errorf(
						"%s and %s refer to the same lock because their Lockers use the same nodes",
						excerpt.Quote(other.name), excerpt.Quote(name)))
					break
				}
			}
			listedByKey[key] = append(listedByKey[key], listedName{group: group, name: name})
		}
	}
	return faults
}

// fleetSortKey returns the text by which Lockers are sorted. It lists their nodes, databases, namespace and key prefix.
func fleetSortKey(group *broadcast.Group) string {
	var addrs []string
	for _, n := range group.Nodes {
		addr := n.Addr()
		if _, db := n.Endpoint(); db != 0 {
			addr += fmt.Sprintf("/%d", db)
		}
		addrs = append(addrs, addr)
	}
	slices.Sort(addrs)
	return strings.Join(append(addrs, group.Settings.Keys.Key("")), "\n")
}

// majoritiesOverlap reports whether two Lockers both need some of their shared nodes to reach a majority. Two
// such Lockers cannot hold the same key at once. Nodes are compared by the identity that their servers report,
// because different servers may have the same address.
func majoritiesOverlap(a, b *broadcast.Group) bool {
	serversOfB := make(map[string]bool)
	for _, n := range b.Nodes {
		serversOfB[n.Server()] = true
	}
	shared := 0
	for _, n := range a.Nodes {
		if server := n.Server(); server != "" && serversOfB[server] {
			shared++
		}
	}
	return a.Size()-shared < a.Majority() && b.Size()-shared < b.Majority()
}
