package programs_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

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

func TestNoStringOrSliceOfTheCallerIsKept(t *testing.T) {
	for name, call := range callsWithLoans {
		t.Run(name, func(t *testing.T) {
			l := newLender(t)
			call(l)
			l.checkNothingIsKept()
		})
	}
}

// callsWithLoans has a row for each public function that takes a string or a slice.
var callsWithLoans = map[string]func(*lender){
	"redlock.Locker.Lock": func(l *lender) { l.keep(l.locker.Lock(l.Context(), l.lend("name"), l.lockOptions()...)) },
	"redlock.Locker.TryLock": func(l *lender) {
		l.keep(l.locker.TryLock(l.Context(), l.lend("name"), l.lockOptions()...))
	},
	"redlock.Locker.RLock": func(l *lender) { l.keep(l.locker.RLock(l.Context(), l.lend("name"), l.lockOptions()...)) },
	"redlock.Locker.TryRLock": func(l *lender) {
		l.keep(l.locker.TryRLock(l.Context(), l.lend("name"), l.lockOptions()...))
	},
	"redlock.Locker.Lock, after a wait in vain": func(l *lender) {
		l.keep(l.locker.Lock(l.Context(), "name"))
		l.keepFailure(l.locker.Lock(endingAfter(l.T, 100*time.Millisecond), l.lend("name"), l.lockOptions()...))
	},
	"redlock.Locker.Lock, refused": func(l *lender) {
		l.keepFailure(l.locker.Lock(l.Context(), l.lend("name"), redlock.TTL(-1)))
	},
	"redlock.Locker.Do": func(l *lender) {
		l.keep(l.locker.Do(l.Context(), l.lend("name"), workFor(0), l.lockOptions()...))
	},
	"redlock.Locker.TryDo": func(l *lender) {
		l.keep(l.locker.TryDo(l.Context(), l.lend("name"), workFor(0), l.lockOptions()...))
	},
	"redlock.Locker.RDo": func(l *lender) {
		l.keep(l.locker.RDo(l.Context(), l.lend("name"), workFor(0), l.lockOptions()...))
	},
	"redlock.Locker.TryRDo": func(l *lender) {
		l.keep(l.locker.TryRDo(l.Context(), l.lend("name"), workFor(0), l.lockOptions()...))
	},
	"redlock.Locker.Resume": func(l *lender) {
		l.keep(l.locker.Resume(l.Context(), l.lend("name"), l.lend(detachedValue(l)), l.lockOptions()...))
	},
	"redlock.Locker.Release": func(l *lender) {
		l.keep(l.locker.Release(l.Context(), l.lend("name"), l.lend(detachedValue(l))))
	},
	"redlock.Locker.Extend": func(l *lender) {
		l.keep(l.locker.Extend(l.Context(), l.lend("name"), l.lend(detachedValue(l)), 5*time.Second))
	},
	"redlock.Locker.Inspect": func(l *lender) {
		l.keepFailure(l.locker.Inspect(endingAfter(l.T, time.Millisecond), l.lend("name")))
	},
	"redlock.Locker.ForceUnlock": func(l *lender) {
		l.keepFailure(l.locker.ForceUnlock(endingAfter(l.T, time.Millisecond), l.lend("name")))
	},
	"redlock.Locker.List": func(l *lender) {
		l.keepFailure(l.locker.List(endingAfter(l.T, time.Millisecond), l.lend("name")))
	},
	"redlock.Locker.Semaphore": func(l *lender) { l.keep(l.locker.Semaphore(l.lend("name"), 2)) },
	"redlock.Semaphore.Acquire": func(l *lender) {
		l.keep(l.locker.Semaphore("name", 2).Acquire(l.Context(), l.lockOptions()...))
	},
	"redlock.Semaphore.TryAcquire": func(l *lender) {
		l.keep(l.locker.Semaphore("name", 2).TryAcquire(l.Context(), l.lockOptions()...))
	},
	"redlock.Semaphore.Do": func(l *lender) {
		l.keep(l.locker.Semaphore("name", 2).Do(l.Context(), workFor(0), l.lockOptions()...))
	},
	"redlock.Semaphore.TryDo": func(l *lender) {
		l.keep(l.locker.Semaphore("name", 2).TryDo(l.Context(), workFor(0), l.lockOptions()...))
	},
	"redlock.Meta":          func(l *lender) { l.keep(redlock.Meta(l.lend("text"))) },
	"redlock.WithKeyPrefix": func(l *lender) { l.keep(redlock.WithKeyPrefix(l.lend("text"))) },
	"redlock.WithNamespace": func(l *lender) { l.keep(redlock.WithNamespace(l.lend("text"))) },
	"redlock.WithNodeNames": func(l *lender) { l.keep(redlock.WithNodeNames(l.lendAll("a", "b")...)) },
	"redlock.SplitNodes":    func(l *lender) { l.keep(redlock.SplitNodes(l.lend("redis://a,redis://b"))) },
	"redlock.New":           func(l *lender) { l.keep(redlock.New(lendSlice(l, newServer(l).Clients()...), l.options()...)) },
	"redlock.NewUniversal":  func(l *lender) { l.keep(redlock.NewUniversal(newServer(l).Clients()[0], l.options()...)) },
	"redlock.NewCluster": func(l *lender) {
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{newServer(l).Node(0).Addr()}})
		l.keep(client)
		options := append(l.options(), redlock.WithBestEffort())
		l.keep(redlock.NewCluster(client, redlock.ClusterOptions{}, options...))
	},
	"redlock.NewClients": func(l *lender) {
		l.keep(redlock.NewClients(lendSlice(l, redlockrueidis.Client(rueidisOption(l))), l.options()...))
	},
	"redlock.NewNodes": func(l *lender) {
		l.keep(redlock.NewNodes(lendSlice[node.Node](l, newSilentNode(l)), l.options()...))
	},
	"redlock.Open":          func(l *lender) { l.keep(redlock.Open(l.lendAll(newServer(l).URLs()...), l.options()...)) },
	"redlock.Open, refused": func(l *lender) { l.keepFailure(redlock.Open(l.lendAll("redis://127.0.0.1:port"))) },

	"multilock.New":  func(l *lender) { l.keep(multilock.New(l.locker, l.lendAll("a", "b")...)) },
	"multilock.On":   func(l *lender) { l.keep(multilock.On(l.locker, l.lend("name"))) },
	"multilock.Join": func(l *lender) { l.keep(multilock.Join(lendSlice(l, multilock.On(l.locker, "a"))...)) },
	"multilock.Set.Lock": func(l *lender) {
		l.keep(multilock.New(l.locker, "a", "b").Lock(l.Context(), l.lockOptions()...))
	},
	"multilock.Set.TryLock": func(l *lender) {
		l.keep(multilock.New(l.locker, "a", "b").TryLock(l.Context(), l.lockOptions()...))
	},
	"multilock.Set.Do": func(l *lender) {
		l.keep(multilock.New(l.locker, "a", "b").Do(l.Context(), doNothingWithSet, l.lockOptions()...))
	},
	"multilock.Set.TryDo": func(l *lender) {
		l.keep(multilock.New(l.locker, "a", "b").TryDo(l.Context(), doNothingWithSet, l.lockOptions()...))
	},
	"leader.New":         func(l *lender) { l.keep(leader.New(l.locker, l.lend("office"), l.lend("identity"))) },
	"groups.Open":        func(l *lender) { l.keep(groups.Open(l.lendAll(newServer(l).URLs()...), l.options()...)) },
	"groups.Groups.For":  func(l *lender) { l.keep(newGroups(l).For(l.lend("name"))) },
	"groups.Groups.Set":  func(l *lender) { l.keep(newGroups(l).Set(l.lendAll("a", "b")...)) },
	"groups.Groups.List": func(l *lender) { l.keep(newGroups(l).List(l.Context(), l.lend("name"))) },

	"node.New":       func(l *lender) { l.keep(node.New(l.fleet.Clients()[0], nodeOptions(l))) },
	"node.NewClient": func(l *lender) { l.keep(node.NewClient(redlockrueidis.Client(rueidisOption(l)), nodeOptions(l))) },
	"node.ParseURL":  func(l *lender) { l.keep(node.ParseURL(l.lend("redis://user:secret@127.0.0.1:1"))) },
	"node.ParseURL, a connection string": func(l *lender) {
		l.keep(node.ParseURL(l.lend("127.0.0.1:1,user=name,password=secret")))
	},
	"node.Redis.Send": func(l *lender) { newSilentNode(l).Send(request(l), func(node.Reply) {}) },
	"node.Redis.Send, prepared": func(l *lender) {
		req := request(l)
		req.Prepare()
		newSilentNode(l).Send(req, func(node.Reply) {})
	},
	"node.Redis.Listen": func(l *lender) {
		stop, _ := newSilentNode(l).Listen(l.lend("id"), func(node.Message) {}, func(bool) {})
		l.Cleanup(stop)
	},
	"node.Redis.Written": func(l *lender) { newSilentNode(l).Written(l.lend("value")) },

	"gocron.NewElector": func(l *lender) { l.keep(redlockgocron.NewElector(redlocktest.NewLocker(l), l.lend("name"))) },
	"gocron.Locker.Lock": func(l *lender) {
		locker, err := redlockgocron.NewLocker(redlocktest.NewLocker(l), time.Second)
		require.NoError(l.T, err)
		l.keep(locker.Lock(l.Context(), l.lend("name")))
	},
	"otel.Observer": func(l *lender) {
		l.keep(redlockotel.Observer(lendSlice(l, redlockotel.WithNames(strings.ToLower))...))
	},
	"prometheus.New": func(l *lender) { l.keep(redlockprom.New(lendSlice(l, redlockprom.WithNames(strings.ToLower))...)) },
	"rueidis.New":    func(l *lender) { l.keep(redlockrueidis.New(lendSlice(l, rueidisOption(l)), l.options()...)) },
	"rueidis.Client": func(l *lender) {
		option := rueidisOption(l)
		option.Username = l.lend("Username")
		option.Password = l.lend("Password")
		option.ClientName = l.lend("ClientName")
		option.Sentinel.MasterSet = l.lend("Sentinel.MasterSet")
		option.Sentinel.Username = l.lend("Sentinel.Username")
		option.Sentinel.Password = l.lend("Sentinel.Password")
		option.Sentinel.ClientName = l.lend("Sentinel.ClientName")
		option.ClientSetInfo = l.lendAll("library", "version")
		option.ClientTrackingOptions = l.lendAll("OPTIN")
		l.keep(redlockrueidis.Client(option))
	},
	"rueidis.FromClients": func(l *lender) {
		l.keep(redlockrueidis.FromClients(lendSlice(l, newRueidisClient(l.T, newServer(l).Node(0))), l.options()...))
	},

	"redlocktest.Args":         func(l *lender) { l.keep(redlocktest.Args(l.lendAll("--maxmemory", "1gb")...)) },
	"redlocktest.Before":       func(l *lender) { l.keep(redlocktest.Before(l.lendAll(newServer(l).URLs()...))) },
	"redlocktest.New":          func(l *lender) { l.keep(redlocktest.New(l, 1, lendSlice(l, redlocktest.Piped())...)) },
	"redlocktest.Start":        func(l *lender) { l.keep(redlocktest.Start(1, lendSlice(l, redlocktest.Piped())...)) },
	"redlocktest.NewLocker":    func(l *lender) { l.keep(redlocktest.NewLocker(l, l.options()...)) },
	"redlocktest.Fleet.Locker": func(l *lender) { l.keep(newServer(l).Locker(l, l.options()...)) },
	"redlocktest.Fleet.Keys":   func(l *lender) { l.keep(newServer(l).Keys(l.lend("name*"))) },
	"redlocktest.BootstrapThrowAway": func(l *lender) {
		l.keep(redlocktest.BootstrapThrowAway(l.Context(), newServer(l).Clients()[0], l.options()...))
	},
	"redlocktest.Lose": func(l *lender) {
		locker := redlocktest.NewLocker(l)
		l.keep(locker.Lock(l.Context(), "name"))
		redlocktest.Lose(l, locker, l.lend("name"))
	},
}

func doNothingWithSet(context.Context, *multilock.Lock) error { return nil }

// detachedValue returns the value of a lock on "name" that the Locker no longer knows.
func detachedValue(l *lender) string {
	lock, err := l.locker.Lock(l.Context(), "name")
	require.NoError(l.T, err)
	value, err := lock.Detach()
	require.NoError(l.T, err)
	return value
}

// newServer returns a fleet of one node, which answers on a socket.
func newServer(l *lender) *redlocktest.Fleet { return redlocktest.New(l, 1) }

func newGroups(l *lender) *groups.Groups {
	g, err := groups.Open(newServer(l).URLs())
	l.keep(g, err)
	return g
}

func newSilentNode(l *lender) *node.Redis {
	n := node.New(l.fleet.Clients()[2], node.Options{Timeout: time.Second})
	l.keep(n)
	l.Cleanup(l.fleet.Node(2).Resume)
	return n
}

func nodeOptions(l *lender) node.Options {
	rules := node.Rules{Namespace: l.lend("Namespace"), HashTag: l.lend("HashTag")}
	return node.Options{Name: l.lend("Name"), Rules: rules, Timeout: time.Second}
}

func request(l *lender) node.Request {
	return node.Request{
		Op:           node.AcquireAll,
		TTL:          time.Second,
		Key:          l.lend("Key"),
		Value:        l.lend("Value"),
		Other:        l.lend("Other"),
		Next:         l.lend("Next"),
		Suffix:       l.lend("Suffix"),
		Standing:     node.Standing(l.lend(string(node.Trying))),
		Announce:     node.MessageKind(l.lend(string(node.Free))),
		All:          lendSlice(l, node.Entry{Key: l.lend("Entry.Key"), Value: l.lend("Entry.Value")}),
		QueueEntries: lendSlice(l, node.QueueEntry{Waiter: l.lend("Waiter")}),
	}
}

func rueidisOption(l *lender) rueidis.ClientOption {
	return rueidis.ClientOption{InitAddress: l.lendAll(newServer(l).Node(0).Addr())}
}

func newRueidisClient(t *testing.T, n *redlocktest.Node) rueidis.Client {
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{n.Addr()}, ForceSingleClient: true, DisableCache: true})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}
