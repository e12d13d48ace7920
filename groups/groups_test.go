package groups_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// runWithThreeFleets runs a test in a synctest bubble, with three fleets of three embedded nodes each.
func runWithThreeFleets(t *testing.T, test func(*testing.T, []*redlocktest.Fleet)) {
	synctest.Test(t, func(t *testing.T) {
		var fleets []*redlocktest.Fleet
		for range 3 {
			fleets = append(fleets, redlocktest.New(t, 3, redlocktest.Piped()))
		}
		test(t, fleets)
	})
}

// openGroups creates Groups with one group per fleet.
func openGroups(t *testing.T, fleets []*redlocktest.Fleet, opts ...redlock.Option) (*groups.Groups, error) {
	g, err := groups.New(len(fleets), func(group int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.New(fleets[group].Clients(), append(opts, inGroup)...)
	})
	if err == nil {
		t.Cleanup(func() { _ = g.Close() })
	}
	return g, err
}

func mustOpenGroups(t *testing.T, fleets []*redlocktest.Fleet, opts ...redlock.Option) *groups.Groups {
	t.Helper()
	g, err := openGroups(t, fleets, opts...)
	require.NoError(t, err)
	return g
}

// requireErrorWithText fails the test unless err matches target and its message contains every substring.
func requireErrorWithText(t *testing.T, err, target error, substrings ...string) {
	t.Helper()
	require.ErrorIs(t, err, target)
	require.ErrorContains(t, err, substrings...)
}

func errOf[T any](_ T, err error) error { return err }

// lockNameInGroup returns a lock name of the form "name<number>" that hashes to the group.
func lockNameInGroup(g *groups.Groups, group int) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("name", i); g.For(name) == g.Lockers()[group] {
			return name
		}
	}
}

func TestEachNameIsLockedInOneGroup(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		a, b := mustOpenGroups(t, fleets), mustOpenGroups(t, fleets)
		require.NoError(t, a.Bootstrap(t.Context()))
		require.NoError(t, b.Ready(t.Context()))
		for group := range fleets {
			name := lockNameInGroup(a, group)
			require.NoError(t, errOf(a.For(name).TryLock(t.Context(), name)))
			require.ErrorIs(t, errOf(b.For(name).TryLock(t.Context(), name)), redlock.ErrHeld)
			for other, fleet := range fleets {
				if hasKey := len(fleet.Keys(name)) > 0; hasKey != (other == group) {
					t.Errorf("%s of group %d is on the nodes of group %d: %t", name, group, other, hasKey)
				}
			}
			wrong := b.Lockers()[(group+1)%len(fleets)]
			requireErrorWithText(t, errOf(wrong.TryLock(t.Context(), name)), redlock.ErrConfig,
				fmt.Sprint("belongs to group ", group))
			requireErrorWithText(t, errOf(wrong.Semaphore(name, 2).TryAcquire(t.Context())), redlock.ErrConfig,
				"Groups.For")
		}
	})
}

// A multi-lock and List cover all groups. When one group loses its quorum, List still returns the locks of the others,
// and the multi-lock is lost.
func TestSetsAndListsSpanGroups(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := mustOpenGroups(t, fleets, redlock.WithKeyPrefix("lock:"))
		require.NoError(t, g.Bootstrap(t.Context()))
		names := []string{lockNameInGroup(g, 2), lockNameInGroup(g, 0), lockNameInGroup(g, 1)}
		set, err := g.Set(names...).Lock(t.Context())
		require.NoError(t, err)
		require.ErrorIs(t, errOf(g.Set("free", names[2]).TryLock(t.Context())), redlock.ErrHeld)
		for _, pool := range []string{"p", "q", "r", "{s}t"} {
			require.NoError(t, errOf(g.For(pool).Semaphore(pool, 1).Acquire(t.Context())))
		}
		names = append(names, "p:{p}:permit:0", "q:{q}:permit:0", "r:{r}:permit:0", "{s}t:permit:0")
		slices.Sort(names)

		list, err := g.List(t.Context(), "")
		require.NoError(t, err)
		var listed []string
		for _, state := range list {
			listed = append(listed, state.Name)
			require.ErrorIs(t, errOf(g.For(state.Name).TryLock(t.Context(), state.Name)), redlock.ErrHeld)
		}
		if !slices.Equal(listed, names) {
			t.Errorf("List has %q, want %q", listed, names)
		}

		fleets[1].Node(0).Kill()
		fleets[1].Node(1).Kill()
		list, err = g.List(t.Context(), "name")
		requireErrorWithText(t, err, redlock.ErrNoQuorum, "group 1")
		if len(list) < 2 {
			t.Errorf("List lacks the locks of the other groups: %v", list)
		}
		requireErrorWithText(t, g.Ready(t.Context()), redlock.ErrNoQuorum, "group 1")
		<-set.Context().Done()
		require.ErrorIs(t, set.Err(), redlock.ErrLost)
	})
}

func TestSetMaxTTLReachesAllGroups(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := mustOpenGroups(t, fleets)
		require.NoError(t, g.Bootstrap(t.Context()))
		for _, wantChanged := range []bool{true, false} {
			if changed, err := g.SetMaxTTL(t.Context(), time.Minute); changed != wantChanged || err != nil {
				t.Fatalf("changed: %t, %v; want %t", changed, err, wantChanged)
			}
		}
		name := lockNameInGroup(g, 2)
		require.NoError(t, errOf(g.For(name).TryLock(t.Context(), name, redlock.Lease(time.Minute))))
	})
}

func TestConstructorsRejectMismatchedGroupLayout(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		require.NoError(t, mustOpenGroups(t, fleets).Bootstrap(t.Context()))
		requireErrorWithText(t, errOf(openGroups(t, fleets[:2])), redlock.ErrConfig,
			"use groups=3, but this client uses groups=2")
		requireErrorWithText(t, errOf(redlock.New(fleets[0].Clients())), redlock.ErrConfig,
			"use groups=3, but this client uses groups=1")
		swapped := []*redlocktest.Fleet{fleets[0], fleets[2], fleets[1]}
		requireErrorWithText(t, errOf(openGroups(t, swapped)), redlock.ErrConfig,
			"assign it to group 2, but this client assigns it to group 1")
	})
}

// Group 0 was bootstrapped by an ungrouped Locker, and is unreachable when the Groups are created. Group 1 has the
// expected group count, so it would grant a lock that an ungrouped Locker could hold too. No call may acquire a lock or
// join a queue until group 0 responds, at which point the mismatch is reported.
func TestNoLockBeforeGroup0ConfirmsGroupCount(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		ungrouped, err := redlock.New(fleets[0].Clients())
		require.NoError(t, err)
		require.NoError(t, ungrouped.Bootstrap(t.Context()))
		require.NoError(t, ungrouped.Close())
		require.NoError(t, mustOpenGroups(t, []*redlocktest.Fleet{fleets[2], fleets[1]}).Bootstrap(t.Context()))
		for _, n := range fleets[0].Nodes() {
			n.Cut()
		}
		g := mustOpenGroups(t, fleets[:2])
		name := lockNameInGroup(g, 1)
		locker := g.For(name)
		requireErrorWithText(t, locker.Bootstrap(t.Context()), redlock.ErrNoQuorum, "group 0 must confirm")
		requireErrorWithText(t, locker.Ready(t.Context()), redlock.ErrNoQuorum, "group 0 must confirm")
		requireErrorWithText(t, errOf(locker.TryLock(t.Context(), name)), redlock.ErrNoQuorum, "group 0 must confirm")
		require.ErrorIs(t, errOf(locker.Semaphore(name, 2).Acquire(t.Context(), redlock.Wait(time.Second))), redlock.ErrNoQuorum)
		require.ErrorIs(t, errOf(g.Set(name).Lock(t.Context(), redlock.Wait(time.Second))), redlock.ErrNoQuorum)

		result := make(chan error)
		go func() { result <- errOf(locker.Lock(t.Context(), name, redlock.Fair())) }()
		time.Sleep(5 * time.Second)
		if queues := fleets[1].Keys("redlock:queue:*"); len(queues) > 0 {
			t.Errorf("the waiter joined a queue before group 0 responded: %v", queues)
		}
		for _, n := range fleets[0].Nodes() {
			n.Mend()
		}
		requireErrorWithText(t, <-result, redlock.ErrConfig, "use groups=1, but this client uses groups=2")
	})
}

// Without Bootstrap, the groups' quarantines run concurrently. After the first lock, an outage of group 0 no longer
// affects the other groups.
func TestFirstLockOnNewGroups(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := mustOpenGroups(t, fleets)
		name := lockNameInGroup(g, 2)
		start := time.Now()
		lock, err := g.For(name).Lock(t.Context(), name)
		require.NoError(t, err)
		if took := time.Since(start); took < 10*time.Second || took > 13*time.Second {
			t.Errorf("the first lock took %v, want one quarantine", took)
		}
		requireErrorWithText(t, errOf(openGroups(t, fleets[:2])), redlock.ErrConfig, "use groups=3")

		require.NoError(t, lock.Unlock(t.Context()))
		for _, n := range fleets[0].Nodes() {
			n.Kill()
		}
		require.NoError(t, errOf(g.For(name).TryLock(t.Context(), name)))
	})
}

// New rejects invalid arguments and misconfigured Lockers, and closes the Lockers that were already created.
func TestNewRefusesWrongLockers(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		var created []*redlock.Locker
		newWith := func(optsOf func(group int, inGroup redlock.Option) []redlock.Option) error {
			return errOf(groups.New(2, func(group int, inGroup redlock.Option) (*redlock.Locker, error) {
				locker, err := redlock.New(fleets[group].Clients(), optsOf(group, inGroup)...)
				created = append(created, locker)
				return locker, err
			}))
		}
		requireErrorWithText(t, newWith(func(int, redlock.Option) []redlock.Option { return nil }), redlock.ErrConfig,
			"without the inGroup option")
		requireErrorWithText(t, newWith(func(group int, inGroup redlock.Option) []redlock.Option {
			return []redlock.Option{inGroup, redlock.WithKeyPrefix(fmt.Sprint(group))}
		}), redlock.ErrConfig, "group 1", "key prefix differs")
		for _, locker := range created {
			require.ErrorIs(t, locker.Ready(t.Context()), redlock.ErrClosed)
		}
		requireErrorWithText(t, errOf(openGroups(t, nil)), redlock.ErrConfig, "group count 0")
		require.ErrorIs(t, errOf(groups.New(2, nil)), redlock.ErrConfig)
	})
}

func TestOpenSplitsURLsIntoGroups(t *testing.T) {
	fleet := redlocktest.New(t, 4)
	var urls []string
	for _, url := range fleet.URLs() {
		urls = append(urls, url+"?groups=2")
	}
	g, err := groups.Open(urls, redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(20*time.Second))
	require.NoError(t, err)
	defer g.Close()
	require.NoError(t, g.Bootstrap(t.Context()))
	name := lockNameInGroup(g, 1)
	require.NoError(t, errOf(g.For(name).Lock(t.Context(), name)))
	if nodes := fleet.Keys(name)[name]; !slices.Equal(nodes, []int{2, 3}) {
		t.Errorf("a lock of group 1 is on the nodes %v", nodes)
	}
	requireErrorWithText(t, errOf(groups.Open(urls[:3])), redlock.ErrConfig,
		"3 URLs cannot be divided into 2 groups")
	requireErrorWithText(t, errOf(groups.Open([]string{urls[0], fleet.URLs()[1]})), redlock.ErrConfig,
		"the same ?groups=")
	requireErrorWithText(t, errOf(groups.Open(nil)), redlock.ErrConfig, "no nodes")
}

// This example shards locks across three groups on one Redis Cluster.
func ExampleNew() {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"localhost:7001"}})
	g, err := groups.New(3, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.NewCluster(client, redlock.ClusterOptions{}, inGroup)
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer g.Close()
	err = g.For("orders/42").Do(context.Background(), "orders/42", func(_ context.Context, lock *redlock.Lock) error {
		fmt.Println("lock acquired with fencing token", lock.Token())
		return nil
	})
	fmt.Println(err)
}

func TestForceBootstrapReadsAllGroupsFirst(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := mustOpenGroups(t, fleets)
		fleets[2].Node(0).Kill()
		require.ErrorIs(t, g.ForceBootstrap(t.Context()), redlock.ErrNoQuorum)
		if epochs := fleets[0].Keys("redlock:epoch"); len(epochs) != 0 {
			t.Fatalf("group 0 was changed: %v", epochs)
		}
		require.NoError(t, fleets[2].Node(0).Restart())
		g = mustOpenGroups(t, fleets)
		require.NoError(t, g.ForceBootstrap(t.Context()))
		require.NoError(t, g.Ready(t.Context()))
		requireErrorWithText(t, g.ForceBootstrap(t.Context()), redlock.ErrConfig, "all nodes are already voting")
	})
}

// An outage of two groups does not delay the release in the third. A single error lists all unreleased locks.
func TestShutdownNamesTheLocksOfAllGroups(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := mustOpenGroups(t, fleets)
		require.NoError(t, g.Bootstrap(t.Context()))
		var names []string
		for group := range fleets {
			name := lockNameInGroup(g, group)
			lock, err := g.For(name).Lock(t.Context(), name, redlock.Lease(time.Hour))
			require.NoError(t, err)
			context.AfterFunc(lock.Context(), func() { _ = lock.Unlock(t.Context()) })
			names = append(names, name)
		}
		synctest.Wait() // Lock returns after a quorum has replied, but the error lists only nodes that were sent the lock.
		for _, n := range slices.Concat(fleets[0].Nodes(), fleets[1].Nodes()) {
			n.Kill()
		}
		time.AfterFunc(time.Second, func() {
			if left := fleets[2].Keys(names[2]); len(left) > 0 {
				t.Errorf("the healthy group still has %v", left)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()

		err := g.Shutdown(ctx)
		requireErrorWithText(t, err, context.DeadlineExceeded, "groups 0, 1: ")
		unreleased, ok := errors.AsType[*redlock.UnreleasedError](err)
		if !ok || !slices.Equal(unreleased.Names, slices.Sorted(slices.Values(names[:2]))) {
			t.Errorf("%v does not name exactly %q", err, names[:2])
		}
		require.ErrorIs(t, g.Close(), redlock.ErrUnreleased)
	})
}
