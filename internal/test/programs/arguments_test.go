package programs_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/fence"
	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	redlockotel "github.com/quorumlock/redlock/otel"
	redlockprom "github.com/quorumlock/redlock/prometheus"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	redlockrueidis "github.com/quorumlock/redlock/rueidis"
)

// Frameworks such as Fiber reuse the memory behind strings, so the library must copy the arguments that it keeps. Each
// case passes tracked arguments and keeps the results alive. The arguments must then be garbage collected.
func TestStringAndSliceArgumentsAreNotRetained(t *testing.T) {
	for name, call := range retentionCases {
		t.Run(name, func(t *testing.T) {
			f := newRetentionFixture(t)
			call(f)
			f.assertNothingRetained()
		})
	}
}

// retentionCases has a row for each public function that takes a string or a slice.
var retentionCases = map[string]func(*retentionFixture){
	"redlock.Locker.Lock": func(f *retentionFixture) {
		f.mustKeep(f.locker.Lock(f.Context(), f.track("name"), f.trackedLockOptions()...))
	},
	"redlock.Locker.TryLock": func(f *retentionFixture) {
		f.mustKeep(f.locker.TryLock(f.Context(), f.track("name"), f.trackedLockOptions()...))
	},
	"redlock.Locker.RLock": func(f *retentionFixture) {
		f.mustKeep(f.locker.RLock(f.Context(), f.track("name"), f.trackedLockOptions()...))
	},
	"redlock.Locker.TryRLock": func(f *retentionFixture) {
		f.mustKeep(f.locker.TryRLock(f.Context(), f.track("name"), f.trackedLockOptions()...))
	},
	"redlock.Locker.Lock, timed out": func(f *retentionFixture) {
		f.mustKeep(f.locker.Lock(f.Context(), "name"))
		f.mustFailAndKeep(f.locker.Lock(timeoutCtx(f.T, 100*time.Millisecond), f.track("name"), f.trackedLockOptions()...))
	},
	"redlock.Locker.Lock, refused": func(f *retentionFixture) {
		f.mustFailAndKeep(f.locker.Lock(f.Context(), f.track("name"), redlock.TTL(-1)))
	},
	"redlock.Locker.Do": func(f *retentionFixture) {
		f.mustKeep(f.locker.Do(f.Context(), f.track("name"), workFor(0), f.trackedLockOptions()...))
	},
	"redlock.Locker.TryDo": func(f *retentionFixture) {
		f.mustKeep(f.locker.TryDo(f.Context(), f.track("name"), workFor(0), f.trackedLockOptions()...))
	},
	"redlock.Locker.RDo": func(f *retentionFixture) {
		f.mustKeep(f.locker.RDo(f.Context(), f.track("name"), workFor(0), f.trackedLockOptions()...))
	},
	"redlock.Locker.TryRDo": func(f *retentionFixture) {
		f.mustKeep(f.locker.TryRDo(f.Context(), f.track("name"), workFor(0), f.trackedLockOptions()...))
	},
	"redlock.Locker.Resume": func(f *retentionFixture) {
		f.mustKeep(f.locker.Resume(f.Context(), f.track("name"), f.track(detachedValue(f)), f.trackedLockOptions()...))
	},
	"redlock.Locker.Release": func(f *retentionFixture) {
		f.mustKeep(f.locker.Release(f.Context(), f.track("name"), f.track(detachedValue(f))))
	},
	"redlock.Locker.Extend": func(f *retentionFixture) {
		f.mustKeep(f.locker.Extend(f.Context(), f.track("name"), f.track(detachedValue(f)), 5*time.Second))
	},
	"redlock.Locker.Inspect": func(f *retentionFixture) {
		f.mustFailAndKeep(f.locker.Inspect(timeoutCtx(f.T, time.Millisecond), f.track("name")))
	},
	"redlock.Locker.ForceUnlock": func(f *retentionFixture) {
		f.mustFailAndKeep(f.locker.ForceUnlock(timeoutCtx(f.T, time.Millisecond), f.track("name")))
	},
	"redlock.Locker.List": func(f *retentionFixture) {
		f.mustFailAndKeep(f.locker.List(timeoutCtx(f.T, time.Millisecond), f.track("name")))
	},
	"redlock.Locker.Semaphore": func(f *retentionFixture) { f.mustKeep(f.locker.Semaphore(f.track("name"), 2)) },
	"redlock.Semaphore.Acquire": func(f *retentionFixture) {
		f.mustKeep(f.locker.Semaphore("name", 2).Acquire(f.Context(), f.trackedLockOptions()...))
	},
	"redlock.Semaphore.TryAcquire": func(f *retentionFixture) {
		f.mustKeep(f.locker.Semaphore("name", 2).TryAcquire(f.Context(), f.trackedLockOptions()...))
	},
	"redlock.Semaphore.Do": func(f *retentionFixture) {
		f.mustKeep(f.locker.Semaphore("name", 2).Do(f.Context(), workFor(0), f.trackedLockOptions()...))
	},
	"redlock.Semaphore.TryDo": func(f *retentionFixture) {
		f.mustKeep(f.locker.Semaphore("name", 2).TryDo(f.Context(), workFor(0), f.trackedLockOptions()...))
	},
	"redlock.Meta":          func(f *retentionFixture) { f.mustKeep(redlock.Meta(f.track("text"))) },
	"redlock.WithMeta":      func(f *retentionFixture) { f.mustKeep(redlock.WithMeta(f.track("text"))) },
	"redlock.WithKeyPrefix": func(f *retentionFixture) { f.mustKeep(redlock.WithKeyPrefix(f.track("text"))) },
	"redlock.WithNamespace": func(f *retentionFixture) { f.mustKeep(redlock.WithNamespace(f.track("text"))) },
	"redlock.WithNodeNames": func(f *retentionFixture) { f.mustKeep(redlock.WithNodeNames(f.trackAll("a", "b")...)) },
	"redlock.SplitNodes":    func(f *retentionFixture) { f.mustKeep(redlock.SplitNodes(f.track("redis://a,redis://b"))) },
	"redlock.New": func(f *retentionFixture) {
		f.mustKeep(redlock.New(trackSlice(f, newServer(f).Clients()...), f.trackedOptions()...))
	},
	"redlock.NewUniversal": func(f *retentionFixture) {
		f.mustKeep(redlock.NewUniversal(newServer(f).Clients()[0], f.trackedOptions()...))
	},
	"redlock.NewCluster": func(f *retentionFixture) {
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{newServer(f).Node(0).Addr()}})
		f.mustKeep(client)
		options := append(f.trackedOptions(), redlock.WithBestEffort())
		f.mustKeep(redlock.NewCluster(client, redlock.ClusterOptions{}, options...))
	},
	"redlock.NewClients": func(f *retentionFixture) {
		f.mustKeep(redlock.NewClients(trackSlice(f, redlockrueidis.Client(rueidisOption(f))), f.trackedOptions()...))
	},
	"redlock.Open": func(f *retentionFixture) {
		f.mustKeep(redlock.Open(f.trackAll(newServer(f).URLs()...), f.trackedOptions()...))
	},
	"redlock.Open, refused": func(f *retentionFixture) {
		f.mustFailAndKeep(redlock.Open(f.trackAll("redis://127.0.0.1:port")))
	},

	"multilock.New": func(f *retentionFixture) { f.mustKeep(multilock.New(f.locker, f.trackAll("a", "b")...)) },
	"multilock.On":  func(f *retentionFixture) { f.mustKeep(multilock.On(f.locker, f.track("name"))) },
	"multilock.Join": func(f *retentionFixture) {
		f.mustKeep(multilock.Join(trackSlice(f, multilock.On(f.locker, "a"))...))
	},
	"multilock.Set.Lock": func(f *retentionFixture) {
		f.mustKeep(multilock.New(f.locker, "a", "b").Lock(f.Context(), f.trackedLockOptions()...))
	},
	"multilock.Set.TryLock": func(f *retentionFixture) {
		f.mustKeep(multilock.New(f.locker, "a", "b").TryLock(f.Context(), f.trackedLockOptions()...))
	},
	"multilock.Set.Do": func(f *retentionFixture) {
		f.mustKeep(multilock.New(f.locker, "a", "b").Do(f.Context(), doNothingWithSet, f.trackedLockOptions()...))
	},
	"multilock.Set.TryDo": func(f *retentionFixture) {
		f.mustKeep(multilock.New(f.locker, "a", "b").TryDo(f.Context(), doNothingWithSet, f.trackedLockOptions()...))
	},
	"leader.New": func(f *retentionFixture) { f.mustKeep(leader.New(f.locker, f.track("office"), f.track("identity"))) },
	"fence.New": func(f *retentionFixture) {
		f.mustKeep(fence.New(nil, fence.SQLite, trackSlice(f, fence.WithIdleTimeout(0))...))
	},
	"fence.WithTable": func(f *retentionFixture) { f.mustKeep(fence.WithTable(f.track("fences"))) },
	"fence.Remote":    func(f *retentionFixture) { f.mustKeep(fence.Remote(f.track("name"), 1)) },
	"groups.Open": func(f *retentionFixture) {
		f.mustKeep(groups.Open(f.trackAll(newServer(f).URLs()...), f.trackedOptions()...))
	},
	"groups.Groups.For":  func(f *retentionFixture) { f.mustKeep(newGroups(f).For(f.track("name"))) },
	"groups.Groups.Set":  func(f *retentionFixture) { f.mustKeep(newGroups(f).Set(f.trackAll("a", "b")...)) },
	"groups.Groups.List": func(f *retentionFixture) { f.mustKeep(newGroups(f).List(f.Context(), f.track("name"))) },

	"node.ParseURL": func(f *retentionFixture) { f.mustKeep(node.ParseURL(f.track("redis://user:secret@127.0.0.1:1"))) },
	"node.ParseURL, a connection string": func(f *retentionFixture) {
		f.mustKeep(node.ParseURL(f.track("127.0.0.1:1,user=name,password=secret")))
	},

	"gocron.NewElector": func(f *retentionFixture) {
		f.mustKeep(redlockgocron.NewElector(redlocktest.NewLocker(f), f.track("name")))
	},
	"gocron.Locker.Lock": func(f *retentionFixture) {
		locker, err := redlockgocron.NewLocker(redlocktest.NewLocker(f), time.Second)
		require.NoError(f.T, err)
		f.mustKeep(locker.Lock(f.Context(), f.track("name")))
	},
	"otel.Observer": func(f *retentionFixture) {
		f.mustKeep(redlockotel.Observer(trackSlice(f, redlockotel.WithNames(strings.ToLower))...))
	},
	"prometheus.New": func(f *retentionFixture) {
		f.mustKeep(redlockprom.New(trackSlice(f, redlockprom.WithNames(strings.ToLower))...))
	},
	"rueidis.New": func(f *retentionFixture) {
		f.mustKeep(redlockrueidis.New(trackSlice(f, rueidisOption(f)), f.trackedOptions()...))
	},
	"rueidis.Client": func(f *retentionFixture) {
		option := rueidisOption(f)
		option.Username = f.track("Username")
		option.Password = f.track("Password")
		option.ClientName = f.track("ClientName")
		option.Sentinel.MasterSet = f.track("Sentinel.MasterSet")
		option.Sentinel.Username = f.track("Sentinel.Username")
		option.Sentinel.Password = f.track("Sentinel.Password")
		option.Sentinel.ClientName = f.track("Sentinel.ClientName")
		option.ClientSetInfo = f.trackAll("library", "version")
		option.ClientTrackingOptions = f.trackAll("OPTIN")
		f.mustKeep(redlockrueidis.Client(option))
	},
	"rueidis.FromClients": func(f *retentionFixture) {
		f.mustKeep(redlockrueidis.FromClients(trackSlice(f, newRueidisClient(f.T, newServer(f).Node(0))), f.trackedOptions()...))
	},

	"redlocktest.Args": func(f *retentionFixture) {
		f.mustKeep(redlocktest.Args(f.trackAll("--maxmemory", "1gb")...))
	},
	"redlocktest.Before": func(f *retentionFixture) {
		f.mustKeep(redlocktest.Before(f.trackAll(newServer(f).URLs()...)))
	},
	"redlocktest.New": func(f *retentionFixture) {
		f.mustKeep(redlocktest.New(f, 1, trackSlice(f, redlocktest.Piped())...))
	},
	"redlocktest.Start": func(f *retentionFixture) {
		f.mustKeep(redlocktest.Start(1, trackSlice(f, redlocktest.Piped())...))
	},
	"redlocktest.NewLocker":    func(f *retentionFixture) { f.mustKeep(redlocktest.NewLocker(f, f.trackedOptions()...)) },
	"redlocktest.Fleet.Locker": func(f *retentionFixture) { f.mustKeep(newServer(f).Locker(f, f.trackedOptions()...)) },
	"redlocktest.Fleet.Keys":   func(f *retentionFixture) { f.mustKeep(newServer(f).Keys(f.track("name*"))) },
	"redlocktest.BootstrapThrowAway": func(f *retentionFixture) {
		f.mustKeep(redlocktest.BootstrapThrowAway(f.Context(), newServer(f).Clients()[0], f.trackedOptions()...))
	},
	"redlocktest.Lose": func(f *retentionFixture) {
		locker := redlocktest.NewLocker(f)
		f.mustKeep(locker.Lock(f.Context(), "name"))
		redlocktest.Lose(f, locker, f.track("name"))
	},
}

func doNothingWithSet(context.Context, *multilock.Lock) error { return nil }

// detachedValue acquires and detaches the lock "name", and returns its value.
func detachedValue(f *retentionFixture) string {
	lock, err := f.locker.Lock(f.Context(), "name")
	require.NoError(f.T, err)
	value, err := lock.Detach()
	require.NoError(f.T, err)
	return value
}

// newServer returns a fleet of one node, which answers on a socket.
func newServer(f *retentionFixture) *redlocktest.Fleet { return redlocktest.New(f, 1) }

func newGroups(f *retentionFixture) *groups.Groups {
	g, err := groups.Open(newServer(f).URLs())
	f.mustKeep(g, err)
	return g
}

func rueidisOption(f *retentionFixture) rueidis.ClientOption {
	return rueidis.ClientOption{InitAddress: f.trackAll(newServer(f).Node(0).Addr())}
}

func newRueidisClient(t *testing.T, n *redlocktest.Node) rueidis.Client {
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{n.Addr()}, ForceSingleClient: true, DisableCache: true})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}
