// Package groups shards locks across several independent sets of nodes, so that throughput scales with the number of
// masters.
//
// Every node of a Locker participates in every lock, so adding nodes improves fault tolerance but not throughput. This
// package divides the nodes into groups, each with its own Locker and quorum, and assigns every lock to a group using a
// fixed hash of its name:
//
//	g, err := groups.Open([]string{"redis+cluster://host:6379?groups=3"}, redlock.WithKeyPrefix("lock:"))
//	if err != nil {
//		return err
//	}
//	defer g.Close()
//
//	lock, err := g.For("orders/42").Lock(ctx, "orders/42")
//
// With standalone masters, you list the nodes of each group. On a Redis Cluster, each group uses its own hash slots
// (voters) as nodes. These are on different masters if the slots are evenly distributed and the cluster has one master
// for every voter in every group, such as nine masters for three groups.
//
// # Number of groups
//
// All clients must use the same number of groups, or they would map the same lock to different nodes. The nodes store
// the group count and reject clients that use a different count with [redlock.ErrConfig]. This includes an ordinary
// Locker, which has a count of one.
//
// Each client verifies the count against group 0 before acquiring its first lock. Until this check succeeds, acquiring
// a lock in any group requires a response from a majority of the nodes in group 0. Keep the same nodes in group 0
// regardless of the group count; on a Redis Cluster, this is automatic. The check is disabled by
// [redlock.WithoutRestartGuard].
//
// Changing the number of groups [requires downtime].
//
// [requires downtime]: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#changing-nodes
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
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Groups manages one Locker per group. It is safe for concurrent use.
type Groups struct {
	lockers []*redlock.Locker
	// keys is the same for all Lockers.
	keys keyspace.Space
}

// Open creates Groups from addresses in the format accepted by [redlock.Open]. The ?groups= parameter sets the number
// of groups and must be the same in all addresses. It defaults to 1, so an application can enable sharding through
// configuration alone.
//
// A single cluster URL provides the nodes for all groups. Any other list is divided into equal parts, starting with
// group 0. For example, six URLs with ?groups=2 form two groups of three nodes.
//
// The options apply to every Locker. Open returns the same errors as redlock.Open, whose limits apply to the whole list.
func Open(urls []string, opts ...redlock.Option) (*Groups, error) {
	addresses, _ := address.ParseList(urls) // redlock.Open reports invalid addresses together with invalid options.
	return New(address.GroupCount(addresses), func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.Open(urls, append(slices.Clip(opts), inGroup)...)
	})
}

// New creates count groups, up to a maximum of 100, by calling newLocker for each group in order, starting at 0.
// newLocker must pass the inGroup option to the Locker's constructor and use the same key prefix for all groups. With
// [redlock.NewCluster], inGroup also selects the hash slots:
//
//	g, err := groups.New(3, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
//		return redlock.NewCluster(client, redlock.ClusterOptions{}, inGroup, redlock.WithKeyPrefix("lock:"))
//	})
//
// With standalone masters, use separate clients for each group:
//
//	g, err := groups.New(len(fleets), func(group int, inGroup redlock.Option) (*redlock.Locker, error) {
//		return redlock.New(fleets[group], inGroup, redlock.WithKeyPrefix("lock:"))
//	})
//
// The returned Groups takes ownership of the Lockers. If New fails, it closes any Lockers that were already created.
func New(count int, newLocker func(group int, inGroup redlock.Option) (*redlock.Locker, error)) (*Groups, error) {
	if count < 1 || count > limits.Groups {
		return nil, errs.Config([]error{fmt.Errorf("invalid group count %d: must be between 1 and %d", count, limits.Groups)})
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
	}
	return nil
}

// For returns the Locker responsible for the lock, semaphore or election with the given name. Each Locker rejects names
// that belong to other groups with [redlock.ErrConfig].
func (g *Groups) For(name string) *redlock.Locker {
	if len(name) > keyspace.MaxSlotNameBytes {
		return g.lockers[0] // Every Locker rejects this name, and finding its group could take long.
	}
	return g.lockers[g.keys.GroupOf(name, len(g.lockers))]
}

// Lockers returns the Locker for each group, in order. Use [Groups.Bootstrap] instead of bootstrapping them
// individually: bootstrapping another group first would start the quarantine of new nodes in group 0.
func (g *Groups) Lockers() []*redlock.Locker { return slices.Clone(g.lockers) }

// Set returns a [multilock.Set] for the given lock names, which may belong to different groups. Groups are locked
// sequentially, and the locks within each group are acquired in a single step. See [multilock.Join].
func (g *Groups) Set(names ...string) *multilock.Set {
	members := make([]multilock.Member, len(names))
	for i, name := range names {
		members[i] = multilock.On(g.For(name), name)
	}
	return multilock.Join(members...)
}

// List calls [redlock.Locker.List] on every group and returns the combined results, sorted by name. If a group fails,
// List returns the error along with the locks that were found.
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

// Ready calls [redlock.Locker.Ready] on every group and returns nil if all of them are ready.
func (g *Groups) Ready(ctx context.Context) error {
	return g.forEach(func(locker *redlock.Locker) error { return locker.Ready(ctx) })
}

// Bootstrap calls [redlock.Locker.Bootstrap] on each group in order, stopping at the first error.
func (g *Groups) Bootstrap(ctx context.Context) error {
	for index, locker := range g.lockers {
		if err := locker.Bootstrap(ctx); err != nil {
			return nameGroup(err, index, len(g.lockers))
		}
	}
	return nil
}

// ForceBootstrap is like [redlock.Locker.ForceBootstrap], but applies to all groups. It inspects every group before
// modifying any, and uses the longest MaxTTL found among them. A group is skipped if all of its nodes are already
// voting. ForceBootstrap returns an error if every group is skipped.
func (g *Groups) ForceBootstrap(ctx context.Context) error {
	defer runtime.KeepAlive(g)
	var admins []*fleet.Admin
	for _, locker := range g.lockers {
		admins = append(admins, acquirerOf(locker).Fleet)
	}
	return fleet.ForceBootstrap(ctx, admins...)
}

// SetMaxTTL calls [redlock.Locker.SetMaxTTL] on every group and reports whether the MaxTTL of any group changed.
func (g *Groups) SetMaxTTL(ctx context.Context, maxTTL time.Duration) (changed bool, err error) {
	err = g.forEach(func(locker *redlock.Locker) error {
		changedHere, err := locker.SetMaxTTL(ctx, maxTTL)
		changed = changed || changedHere
		return err
	})
	return changed, err
}

// Close calls [redlock.Locker.Close] on all groups concurrently. Locks that were not released are reported in a
// single [*redlock.UnreleasedError].
func (g *Groups) Close() error { return g.shutDownAll((*redlock.Locker).Close) }

// Shutdown calls [redlock.Locker.Shutdown] on all groups concurrently. Locks that were not released are reported in
// a single [*redlock.UnreleasedError].
func (g *Groups) Shutdown(ctx context.Context) error {
	return g.shutDownAll(func(locker *redlock.Locker) error { return locker.Shutdown(ctx) })
}

// shutDownAll calls shutDown for all Lockers concurrently, so that an outage of one group does not delay releases in
// another. It merges all UnreleasedErrors into one, because errors.As finds only the first.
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
		return errs.Join(failures...)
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
	return errs.Join(failures...)
}

// nameGroup adds the number of a group to its error, unless it is the only group.
func nameGroup(err error, index, count int) error {
	if count == 1 {
		return err
	}
	return fmt.Errorf("group %d: %w", index, err)
}

// newLayoutCheck returns the function that other groups use to verify the group count with group 0. The function keeps
// group 0's Locker reachable, because an application may retain only the Locker of another group.
func newLayoutCheck(group0 *redlock.Locker) func(context.Context, time.Duration) error {
	return func(ctx context.Context, stallTimeout time.Duration) error {
		defer runtime.KeepAlive(group0)
		return acquirerOf(group0).Fleet.ConfirmLayout(ctx, stallTimeout)
	}
}

func acquirerOf(locker *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(locker).Acquirer() }
