package groups_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It keeps bubbles from crashing under -race.
)

// inBubble runs a test on three fleets of three embedded nodes each.
func inBubble(t *testing.T, test func(*testing.T, []*redlocktest.Fleet)) {
	synctest.Test(t, func(t *testing.T) {
		var fleets []*redlocktest.Fleet
		for range 3 {
			fleets = append(fleets, redlocktest.New(t, 3, redlocktest.Piped()))
		}
		test(t, fleets)
	})
}

func tryOpen(t *testing.T, fleets []*redlocktest.Fleet, opts ...redlock.Option) (*groups.Groups, error) {
	g, err := groups.New(len(fleets), func(group int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.New(fleets[group].Clients(), append(opts, inGroup)...)
	})
	if err == nil {
		t.Cleanup(func() { _ = g.Close() })
	}
	return g, err
}

func open(t *testing.T, fleets []*redlocktest.Fleet, opts ...redlock.Option) *groups.Groups {
	t.Helper()
	g, err := tryOpen(t, fleets, opts...)
	want(t, err, nil)
	return g
}

// want ends the test unless err matches the sentinel, which may be nil, and contains each text.
func want(t *testing.T, err, sentinel error, texts ...string) {
	t.Helper()
	if !errors.Is(err, sentinel) {
		t.Fatalf("got %v, want %v", err, sentinel)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Fatalf("%q does not say %q", err, text)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }

// nameIn returns a name that belongs to a group.
func nameIn(g *groups.Groups, group int) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("name", i); g.For(name) == g.Lockers()[group] {
			return name
		}
	}
}

func TestEachNameIsLockedInOneGroup(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		a, b := open(t, fleets), open(t, fleets)
		want(t, a.Bootstrap(t.Context()), nil)
		want(t, b.Ready(t.Context()), nil)
		for group := range fleets {
			name := nameIn(a, group)
			want(t, errOf(a.For(name).TryLock(t.Context(), name)), nil)
			want(t, errOf(b.For(name).TryLock(t.Context(), name)), redlock.ErrHeld)
			for other, fleet := range fleets {
				if hasKey := len(fleet.Keys(name)) > 0; hasKey != (other == group) {
					t.Errorf("%s of group %d is on the nodes of group %d: %t", name, group, other, hasKey)
				}
			}
			wrong := b.Lockers()[(group+1)%len(fleets)]
			want(t, errOf(wrong.TryLock(t.Context(), name)), redlock.ErrConfig, fmt.Sprint("belongs to group ", group))
			want(t, errOf(wrong.Semaphore(name, 2).TryAcquire(t.Context())), redlock.ErrConfig, "Groups.For")
		}
	})
}

func TestSetsAndListsSpanGroups(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := open(t, fleets, redlock.WithKeyPrefix("lock:"))
		want(t, g.Bootstrap(t.Context()), nil)
		names := []string{nameIn(g, 2), nameIn(g, 0), nameIn(g, 1)}
		set, err := g.Set(names...).Lock(t.Context())
		want(t, err, nil)
		want(t, errOf(g.Set("free", names[2]).TryLock(t.Context())), redlock.ErrHeld)
		for _, pool := range []string{"p", "q", "r", "{s}t"} {
			want(t, errOf(g.For(pool).Semaphore(pool, 1).Acquire(t.Context())), nil)
		}
		names = append(names, "p:{p}:permit:0", "q:{q}:permit:0", "r:{r}:permit:0", "{s}t:permit:0")
		slices.Sort(names)

		list, err := g.List(t.Context(), "")
		want(t, err, nil)
		var listed []string
		for _, state := range list {
			listed = append(listed, state.Name)
			want(t, errOf(g.For(state.Name).TryLock(t.Context(), state.Name)), redlock.ErrHeld)
		}
		if !slices.Equal(listed, names) {
			t.Errorf("List has %q, want %q", listed, names)
		}

		fleets[1].Node(0).Kill()
		fleets[1].Node(1).Kill()
		list, err = g.List(t.Context(), "name")
		want(t, err, redlock.ErrNoQuorum, "group 1")
		if len(list) < 2 {
			t.Errorf("List lacks the locks of the other groups: %v", list)
		}
		want(t, g.Ready(t.Context()), redlock.ErrNoQuorum, "group 1")
		<-set.Context().Done()
		want(t, set.Err(), redlock.ErrLost)
	})
}

func TestSetMaxTTLReachesAllGroups(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := open(t, fleets)
		want(t, g.Bootstrap(t.Context()), nil)
		for _, wanted := range []bool{true, false} {
			if changed, err := g.SetMaxTTL(t.Context(), time.Minute); changed != wanted || err != nil {
				t.Fatalf("changed: %t, %v; want %t", changed, err, wanted)
			}
		}
		name := nameIn(g, 2)
		want(t, errOf(g.For(name).TryLock(t.Context(), name, redlock.Lease(time.Minute))), nil)
	})
}

func TestAnotherLayoutIsRefusedAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		want(t, open(t, fleets).Bootstrap(t.Context()), nil)
		want(t, errOf(tryOpen(t, fleets[:2])), redlock.ErrConfig, "use groups=3, but this client uses groups=2")
		want(t, errOf(redlock.New(fleets[0].Clients())), redlock.ErrConfig, "use groups=3, but this client uses groups=1")
		swapped := []*redlocktest.Fleet{fleets[0], fleets[2], fleets[1]}
		want(t, errOf(tryOpen(t, swapped)), redlock.ErrConfig, "assign it to group 2, but this client assigns it to group 1")
	})
}

// Group 0 is in use by a plain Locker, and out of reach when the Groups are made. The nodes of group 1 have the
// layout of the Groups, and would grant a name that the plain Locker holds.
func TestNoLockBeforeGroup0HasConfirmedTheNumber(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		plain, err := redlock.New(fleets[0].Clients())
		want(t, err, nil)
		want(t, plain.Bootstrap(t.Context()), nil)
		want(t, plain.Close(), nil)
		want(t, open(t, []*redlocktest.Fleet{fleets[2], fleets[1]}).Bootstrap(t.Context()), nil)
		for _, n := range fleets[0].Nodes() {
			n.Cut()
		}
		g := open(t, fleets[:2])
		name := nameIn(g, 1)
		locker := g.For(name)
		want(t, locker.Bootstrap(t.Context()), redlock.ErrNoQuorum, "group 0 must confirm")
		want(t, locker.Ready(t.Context()), redlock.ErrNoQuorum, "group 0 must confirm")
		want(t, errOf(locker.TryLock(t.Context(), name)), redlock.ErrNoQuorum, "group 0 must confirm")
		want(t, errOf(locker.Semaphore(name, 2).Acquire(t.Context(), redlock.Wait(time.Second))), redlock.ErrNoQuorum)
		want(t, errOf(g.Set(name).Lock(t.Context(), redlock.Wait(time.Second))), redlock.ErrNoQuorum)

		result := make(chan error)
		go func() { result <- errOf(locker.Lock(t.Context(), name, redlock.Fair())) }()
		time.Sleep(5 * time.Second)
		if queues := fleets[1].Keys("redlock:queue:*"); len(queues) > 0 {
			t.Errorf("a waiter can be handed a lock: %v", queues)
		}
		for _, n := range fleets[0].Nodes() {
			n.Mend()
		}
		want(t, <-result, redlock.ErrConfig, "use groups=1, but this client uses groups=2")
	})
}

// Without Bootstrap the quarantines of the groups run side by side. Afterwards group 0 is not needed for other names.
func TestFirstLockOnNewGroups(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := open(t, fleets)
		name := nameIn(g, 2)
		began := time.Now()
		k, err := g.For(name).Lock(t.Context(), name)
		want(t, err, nil)
		if took := time.Since(began); took < 10*time.Second || took > 13*time.Second {
			t.Errorf("the first lock took %v, want one quarantine", took)
		}
		want(t, errOf(tryOpen(t, fleets[:2])), redlock.ErrConfig, "use groups=3")

		want(t, k.Unlock(t.Context()), nil)
		for _, n := range fleets[0].Nodes() {
			n.Kill()
		}
		want(t, errOf(g.For(name).TryLock(t.Context(), name)), nil)
	})
}

func TestNewRefusesWrongLockers(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		var made []*redlock.Locker
		newWith := func(optsOf func(group int, inGroup redlock.Option) []redlock.Option) error {
			return errOf(groups.New(2, func(group int, inGroup redlock.Option) (*redlock.Locker, error) {
				locker, err := redlock.New(fleets[group].Clients(), optsOf(group, inGroup)...)
				made = append(made, locker)
				return locker, err
			}))
		}
		want(t, newWith(func(int, redlock.Option) []redlock.Option { return nil }), redlock.ErrConfig, "without the inGroup option")
		want(t, newWith(func(group int, inGroup redlock.Option) []redlock.Option {
			return []redlock.Option{inGroup, redlock.WithKeyPrefix(fmt.Sprint(group))}
		}), redlock.ErrConfig, "group 1", "key prefix differs")
		for _, locker := range made {
			want(t, locker.Ready(t.Context()), redlock.ErrClosed)
		}
		want(t, errOf(tryOpen(t, nil)), redlock.ErrConfig, "group count 0")
		want(t, errOf(groups.New(2, nil)), redlock.ErrConfig)
	})
}

func TestOpenCutsAListIntoGroups(t *testing.T) {
	fleet := redlocktest.New(t, 4)
	var urls []string
	for _, url := range fleet.URLs() {
		urls = append(urls, url+"?groups=2")
	}
	g, err := groups.Open(urls, redlock.WithNodeTimeout(2*time.Second))
	want(t, err, nil)
	defer g.Close()
	want(t, g.Bootstrap(t.Context()), nil)
	name := nameIn(g, 1)
	want(t, errOf(g.For(name).Lock(t.Context(), name)), nil)
	if nodes := fleet.Keys(name)[name]; !slices.Equal(nodes, []int{2, 3}) {
		t.Errorf("a lock of group 1 is on the nodes %v", nodes)
	}
	want(t, errOf(groups.Open(urls[:3])), redlock.ErrConfig, "3 URLs cannot be divided into 2 groups")
	want(t, errOf(groups.Open([]string{urls[0], fleet.URLs()[1]})), redlock.ErrConfig, "the same ?groups=")
	want(t, errOf(groups.Open(nil)), redlock.ErrConfig, "no nodes")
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
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := open(t, fleets)
		fleets[2].Node(0).Kill()
		want(t, g.ForceBootstrap(t.Context()), redlock.ErrNoQuorum)
		if epochs := fleets[0].Keys("redlock:epoch"); len(epochs) != 0 {
			t.Fatalf("group 0 was changed: %v", epochs)
		}
		want(t, fleets[2].Node(0).Restart(), nil)
		g = open(t, fleets)
		want(t, g.ForceBootstrap(t.Context()), nil)
		want(t, g.Ready(t.Context()), nil)
		want(t, g.ForceBootstrap(t.Context()), redlock.ErrConfig, "all nodes are already voting")
	})
}

// An outage of one group delays no other, and one error has the names of all.
func TestShutdownNamesTheLocksOfAllGroups(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := open(t, fleets)
		want(t, g.Bootstrap(t.Context()), nil)
		var names []string
		for group := range fleets {
			name := nameIn(g, group)
			k, err := g.For(name).Lock(t.Context(), name, redlock.Lease(time.Hour))
			want(t, err, nil)
			defer k.Unlock(t.Context())
			names = append(names, name)
		}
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
		want(t, err, context.DeadlineExceeded, "group 0: ", "group 1: ")
		unreleased, ok := errors.AsType[*redlock.UnreleasedError](err)
		if !ok || !slices.Equal(unreleased.Names, slices.Sorted(slices.Values(names[:2]))) {
			t.Errorf("%v does not name exactly %q", err, names[:2])
		}
		want(t, g.Close(), redlock.ErrUnreleased)
	})
}
