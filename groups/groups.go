// Package groups spreads names over several fleets, so that more masters give more locks per second.
//
// Every node of a fleet takes part in every lock, so a larger fleet is safer but no faster. Groups are separate
// fleets, and a fixed hash of its name assigns each lock to one of them:
//
//	g, err := groups.Open([]string{"redis+cluster://host:6379?groups=3"})
//	if err != nil {
//		return err
//	}
//	defer g.Close()
//	k, err := g.For("orders/42").Lock(ctx, "orders/42")
//
// On a Redis Cluster each group has hash slots of its own. They are on different masters if the cluster is split
// evenly, and has a master for each voter of each group: nine for three groups. With standalone masters, each
// group is a fleet that you list.
//
// # All clients must agree
//
// A client with another number of groups would look for a name in another fleet. So the nodes store that number,
// and refuse such a client with [redlock.ErrConfig]. That includes a plain Locker, which has one group. Keep the
// same nodes in group 0 for any number of groups, as a cluster does by itself. Each client checks the number there
// before its first lock. Until then, all locks need a majority of group 0 to answer. Nothing is checked
// with [redlock.WithoutRestartGuard]. docs/operations.md says how to change the number.
package groups

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Groups has one Locker for each group. It is safe for concurrent use.
type Groups struct {
	lockers []*redlock.Locker
	// keys is the same for all Lockers.
	keys keyspace.Space
}

// Open makes Groups from the addresses that [redlock.Open] takes. The option ?groups= gives their number, and
// must be the same in all addresses. Without it there is one group, so a program can leave the choice to its
// configuration.
//
// One cluster URL has all groups. Any other list is cut into equal parts, of which the first is group 0. So six
// URLs with ?groups=2 are two fleets of three. The options apply to each Locker, and the errors are those of
// redlock.Open.
func Open(urls []string, opts ...redlock.Option) (*Groups, error) {
	addresses, _ := address.ParseList(urls) // redlock.Open reports the faults, together with those of the options.
	return New(address.GroupCount(addresses), func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.Open(urls, append(slices.Clip(opts), inGroup)...)
	})
}

// New makes count groups, at most 100. It calls newLocker for each, in order from 0. newLocker must pass the option
// inGroup to the constructor of the Locker, and give all Lockers the same key prefix. With
// [redlock.NewCluster], that option also chooses the hash slots:
//
//	g, err := groups.New(3, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
//		return redlock.NewCluster(client, redlock.ClusterOptions{}, inGroup)
//	})
//
// With standalone masters, give each group its own clients:
//
//	g, err := groups.New(len(fleets), func(group int, inGroup redlock.Option) (*redlock.Locker, error) {
//		return redlock.New(fleets[group], inGroup)
//	})
//
// The Groups own the Lockers. After an error, those that were made are closed.
func New(count int, newLocker func(group int, inGroup redlock.Option) (*redlock.Locker, error)) (*Groups, error) {
	if count < 1 || count > protocol.MaxGroups {
		return nil, errs.Config([]error{fmt.Errorf("invalid group count %d: must be between 1 and %d", count, protocol.MaxGroups)})
	}
	if newLocker == nil {
		return nil, errs.Because(errs.ErrConfig, "the newLocker function is nil")
	}
	g := &Groups{}
	for index := range count {
		group := settings.Group{Index: index, Count: count}
		if index > 0 {
			group.ConfirmLayoutOfGroup0 = newLayoutCheck(g.lockers[0])
		}
		locker, err := newLocker(index, settings.InGroup[redlock.Option](group))
		if err == nil {
			err = g.add(locker, group)
		}
		if err != nil {
			_ = g.Close()
			return nil, nameGroup(err, index, count)
		}
	}
	return g, nil
}

// add appends the Locker of the next group, and returns an error if it was not made for that group.
func (g *Groups) add(locker *redlock.Locker, wanted settings.Group) error {
	if locker == nil {
		return errs.Because(errs.ErrConfig, "the Locker is nil")
	}
	g.lockers = append(g.lockers, locker)
	nodes := acquirerOf(locker).Group
	if wanted.Index == 0 {
		g.keys = nodes.Settings.Keys
	}
	switch got := nodes.Settings; {
	case got.Group.Index != wanted.Index || got.Group.Count != wanted.Count:
		return errs.Because(errs.ErrConfig, "the Locker was created without the inGroup option: pass it to the constructor")
	case got.Keys.Prefix != g.keys.Prefix:
		return errs.Because(errs.ErrConfig, "the Locker's key prefix differs from that of group 0: use the same prefix for all groups")
	case wanted.Count > 1 && len(nodes.OwnedNodes) == 0:
		return errs.Because(errs.ErrConfig, "nodes passed to NewNodes cannot store the number of groups: use NewClients")
	}
	return nil
}

// For returns the Locker of a name. That is also the Locker for a semaphore or an election of that name. A Locker
// refuses the names of other groups with [redlock.ErrConfig].
func (g *Groups) For(name string) *redlock.Locker {
	return g.lockers[g.keys.GroupOf(name, len(g.lockers))]
}

// Lockers returns the Locker of each group, in order. Use [Groups.Bootstrap] rather than theirs: any other group
// would start the quarantine of a new group 0.
func (g *Groups) Lockers() []*redlock.Locker { return slices.Clone(g.lockers) }

// Set returns the set of these names, whatever their groups. The names of each group are taken in one step, and
// the groups one after the other: see [multilock.Join].
func (g *Groups) Set(names ...string) *multilock.Set {
	members := make([]multilock.Member, len(names))
	for i, name := range names {
		members[i] = multilock.On(g.For(name), name)
	}
	return multilock.Join(members...)
}

// List is [redlock.Locker.List] for all groups, sorted by name. If a group fails, List returns its error together
// with the locks that were found.
func (g *Groups) List(ctx context.Context, prefix string) ([]redlock.State, error) {
	var all []redlock.State
	err := g.forEach(func(locker *redlock.Locker) error {
		states, err := locker.List(ctx, prefix)
		all = append(all, states...)
		return err
	})
	slices.SortFunc(all, func(a, b redlock.State) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// Ready is [redlock.Locker.Ready] for all groups.
func (g *Groups) Ready(ctx context.Context) error {
	return g.forEach(func(locker *redlock.Locker) error { return locker.Ready(ctx) })
}

// Bootstrap is [redlock.Locker.Bootstrap] for all groups. It stops at the first group that fails.
func (g *Groups) Bootstrap(ctx context.Context) error {
	for index, locker := range g.lockers {
		if err := locker.Bootstrap(ctx); err != nil {
			return nameGroup(err, index, len(g.lockers))
		}
	}
	return nil
}

// ForceBootstrap is [redlock.Locker.ForceBootstrap] for all groups, which get the longest MaxTTL that any has. It reads
// them all before it changes any. A group whose nodes all vote is left as it is, and is an error only if all groups are so.
func (g *Groups) ForceBootstrap(ctx context.Context) error {
	defer runtime.KeepAlive(g)
	var admins []*fleet.Admin
	for _, locker := range g.lockers {
		admins = append(admins, acquirerOf(locker).Fleet)
	}
	return fleet.ForceBootstrap(ctx, admins...)
}

// SetMaxTTL is [redlock.Locker.SetMaxTTL] for all groups. changed is true if it was for any.
func (g *Groups) SetMaxTTL(ctx context.Context, maxTTL time.Duration) (changed bool, err error) {
	err = g.forEach(func(locker *redlock.Locker) error {
		changedHere, err := locker.SetMaxTTL(ctx, maxTTL)
		changed = changed || changedHere
		return err
	})
	return changed, err
}

// Close is [redlock.Locker.Close] for all groups at once. One [*redlock.UnreleasedError] has the names of them all.
func (g *Groups) Close() error { return g.shutDownAll((*redlock.Locker).Close) }

// Shutdown is [redlock.Locker.Shutdown] for all groups at once. One [*redlock.UnreleasedError] has the names of them all.
func (g *Groups) Shutdown(ctx context.Context) error {
	return g.shutDownAll(func(locker *redlock.Locker) error { return locker.Shutdown(ctx) })
}

// shutDownAll calls shutDown for all Lockers concurrently, so that an outage of one group holds up no release in
// another. It merges their names into one error, because errors.As finds only the first.
func (g *Groups) shutDownAll(shutDown func(*redlock.Locker) error) error {
	results := make([]error, len(g.lockers))
	var calls sync.WaitGroup
	for index, locker := range g.lockers {
		calls.Go(func() { results[index] = shutDown(locker) })
	}
	calls.Wait()

	var names []string
	var failures []error
	for index, err := range results {
		if unreleased, ok := errors.AsType[*redlock.UnreleasedError](err); ok {
			names = append(names, unreleased.Names...)
			err = unreleased.Err
		}
		if err != nil {
			failures = append(failures, nameGroup(err, index, len(g.lockers)))
		}
	}
	if names == nil {
		return errors.Join(failures...)
	}
	slices.Sort(names)
	return &redlock.UnreleasedError{Names: names, Err: errs.Join(failures...)}
}

// forEach calls f for the Locker of each group in turn, and joins the errors.
func (g *Groups) forEach(f func(*redlock.Locker) error) error {
	var failures []error
	for index, locker := range g.lockers {
		if err := f(locker); err != nil {
			failures = append(failures, nameGroup(err, index, len(g.lockers)))
		}
	}
	if len(failures) == 1 {
		return failures[0]
	}
	return errors.Join(failures...)
}

// nameGroup adds the number of a group to its error, unless it is the only group.
func nameGroup(err error, index, count int) error {
	if count == 1 {
		return err
	}
	return fmt.Errorf("group %d: %w", index, err)
}

// newLayoutCheck returns the function with which other groups ask group 0. It keeps that group's Locker open, since a
// program may keep only the Locker of another group.
func newLayoutCheck(group0 *redlock.Locker) func(context.Context, time.Duration) error {
	return func(ctx context.Context, patience time.Duration) error {
		defer runtime.KeepAlive(group0)
		return acquirerOf(group0).Fleet.ConfirmLayout(ctx, patience)
	}
}

func acquirerOf(locker *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(locker).Acquirer() }
