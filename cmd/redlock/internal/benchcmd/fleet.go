package benchcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
)

// uncontendedWait limits the wait for a free lock, so that a run fails instead of hanging when it loses its quorum.
func (c *Command) uncontendedWait() time.Duration { return 5*time.Second + 4*c.TimeoutOr(0) }

// privateFleet is a temporary fleet on some of the nodes, with keys that no other client uses.
type privateFleet struct {
	flags        *Command
	nodesByGroup []connect.Fleet
	keys         keyspace.Space
	// lockers has one entry for each simulated application.
	lockers []*lockers
	// unconfirmedReleases counts the releases that too few nodes confirmed in time.
	unconfirmedReleases atomic.Int64
}

func newPrivateFleet(flags *Command, id string, nodesByGroup []connect.Fleet) *privateFleet {
	f := &privateFleet{flags: flags, nodesByGroup: nodesByGroup, keys: flags.Keys()}
	switch {
	case flags.IsBestEffort():
		// Best effort keeps no records on the nodes, and accepts a user who may access only the keys of locks.
		f.keys.Prefix += keyspace.BenchPrefix(id)
	case slices.ContainsFunc(flags.AllNodes(), connect.Node.IsVoter):
		// In a mixed list every fleet uses this form, so that checkNodes detects a master whose ACL denies it.
		f.keys.Namespace = f.keys.Namespace.ForBenchOnCluster(id)
	default:
		f.keys.Namespace = f.keys.Namespace.ForBench(id)
	}
	return f
}

func (f *privateFleet) nodes() []connect.Node { return slices.Concat(f.nodesByGroup...) }

func (f *privateFleet) contains(n connect.Node) bool {
	return slices.ContainsFunc(f.nodes(), func(member connect.Node) bool { return member.Name() == n.Name() })
}

// spaceOn returns the mapping from the fleet's keys to the keys on a node.
func (f *privateFleet) spaceOn(n connect.Node) keyspace.NodeSpace {
	return keyspace.NodeSpace{Namespace: f.keys.Namespace, HashTag: n.Space.HashTag}
}

// lockKey returns the key of a lock on a node.
func (f *privateFleet) lockKey(n connect.Node, name string) string {
	return f.spaceOn(n).ToNode(f.keys.Key(name))
}

// open connects count sets of Lockers. They connect concurrently, because an unresponsive node delays each of them.
func (f *privateFleet) open(count int) error {
	opened := make([]*lockers, count)
	errs := make([]error, count)
	var opening sync.WaitGroup
	for i := range count {
		opening.Go(func() { opened[i], errs[i] = openLockers(f.nodesByGroup, f.flags.lockerOptions(f.keys)) })
	}
	opening.Wait()
	f.lockers = slices.DeleteFunc(opened, func(l *lockers) bool { return l == nil })
	return cmp.Or(errs...)
}

// close closes the Lockers. The keys remain until deleteKeys is called.
func (f *privateFleet) close() {
	var closing sync.WaitGroup
	for _, l := range f.lockers {
		closing.Go(l.close)
	}
	closing.Wait()
	f.lockers = nil
}

// activate lets the nodes of an open fleet vote, and tests them with one lock.
func (f *privateFleet) activate(ctx context.Context) error {
	for _, locker := range f.lockers[0].Lockers() {
		if err := skipQuarantine(ctx, locker); err != nil {
			return err
		}
	}
	lock, err := f.lockers[0].For(testLockName).Lock(ctx, testLockName, redlock.Wait(f.flags.uncontendedWait()))
	if err != nil {
		return err
	}
	return f.release(ctx, lock)
}

// uncontendedCycle is the [cycleFunc] of the library.
func (f *privateFleet) uncontendedCycle(ctx context.Context, caller int) (time.Duration, error) {
	name := uncontendedLockName(caller)
	began := time.Now()
	lock, err := f.lockers[0].For(name).Lock(ctx, name, redlock.Wait(f.flags.uncontendedWait()))
	took := time.Since(began)
	if err != nil {
		return took, err
	}
	return took, f.release(ctx, lock)
}

// release unlocks a lock. If no majority confirms the release in time, that is only counted and is not an error,
// because the library keeps retrying the release.
func (f *privateFleet) release(ctx context.Context, lock *redlock.Lock) error {
	err := lock.Unlock(ctx)
	if errors.Is(err, redlock.ErrNoQuorum) && ctx.Err() == nil {
		f.unconfirmedReleases.Add(1)
		return nil
	}
	return err
}
