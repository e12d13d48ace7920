package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func refuseEveryDial(context.Context, string, string) (net.Conn, error) { return nil, errDown }

func TestEveryConstructorReportsAllProblems(t *testing.T) {
	newCluster := func(options redis.ClusterOptions) *redis.ClusterClient {
		options.Dialer = refuseEveryDial
		client := redis.NewClusterClient(&options)
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	cluster := newCluster(redis.ClusterOptions{Addrs: []string{"127.0.0.1:1"}})
	empty := newCluster(redis.ClusterOptions{})
	fixed := newCluster(redis.ClusterOptions{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
		return nil, errDown
	}})
	sentinel := redis.NewFailoverClusterClient(&redis.FailoverOptions{
		MasterName:    "m",
		SentinelAddrs: []string{"127.0.0.1:1"},
		Dialer:        refuseEveryDial,
	})
	defer sentinel.Close()

	badTTL := redlock.WithTTL(-time.Second)
	twoNames := redlock.WithNodeNames("a", "b")
	// Every error must also report the invalid TTL. A phrase that starts with "not: " must be absent.
	assertConfigError := func(phrases ...string) func(*redlock.Locker, error) {
		return func(locker *redlock.Locker, err error) {
			t.Helper()
			for _, phrase := range append(phrases, "TTL -1s") {
				phrase, isUnwanted := strings.CutPrefix(phrase, "not: ")
				if locker != nil || !errors.Is(err, redlock.ErrConfig) || strings.Contains(err.Error(), phrase) == isUnwanted {
					t.Errorf("got %v, want an ErrConfig that has %q: %t", err, phrase, !isUnwanted)
				}
			}
		}
	}
	assertConfigError("no nodes")(redlock.NewClients(nil, badTTL))
	assertConfigError("; nodes 2, 3: the client is nil", "not: node 1", "2 node names for 3")(
		redlock.NewClients([]node.Client{newModelServer(0), nil, (*modelServer)(nil)}, badTTL, twoNames))
	assertConfigError("node 1: the client is nil",
		"2 node names for 1")(redlock.New([]redis.UniversalClient{nil}, badTTL, twoNames))
	assertConfigError("-1 voters", "not: node names")(redlock.NewCluster(cluster, redlock.ClusterOptions{Voters: -1}, badTTL,
		twoNames))
	assertConfigError("2 node names for 3",
		"remove the braces")(redlock.NewCluster(cluster, redlock.ClusterOptions{}, badTTL, twoNames,
		redlock.WithNamespace("{a}")))
	assertConfigError("no Addrs")(redlock.NewCluster(empty, redlock.ClusterOptions{}, badTTL))
	assertConfigError("not: no Addrs")(redlock.NewCluster(fixed, redlock.ClusterOptions{}, badTTL))
	assertConfigError("no Addrs", "2 node names for 1")(redlock.NewCluster(empty, redlock.ClusterOptions{}, badTTL, twoNames,
		redlock.WithBestEffort()))
	assertConfigError("2 node names for 1")(redlock.NewUniversal(sentinel, badTTL, twoNames))
}

func TestNewUniversalRefusals(t *testing.T) {
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:1"}})
	defer cluster.Close()
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	assertConfigError := func(text string) func(*redlock.Locker, error) {
		return func(_ *redlock.Locker, err error) {
			t.Helper()
			if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want an ErrConfig with %q", err, text)
			}
		}
	}
	bestEffort := redlock.WithBestEffort()
	assertConfigError("is nil")(redlock.NewUniversal(nil))
	assertConfigError("is nil")(redlock.NewUniversal((*redis.ClusterClient)(nil)))
	assertConfigError("is nil")(redlock.NewCluster(nil, redlock.ClusterOptions{}, bestEffort))
	assertConfigError("WithBestEffort")(redlock.NewUniversal(ring))
	assertConfigError("do not set Voters")(redlock.NewCluster(cluster, redlock.ClusterOptions{Voters: 3}, bestEffort))
	_, err := groups.New(2, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.NewUniversal(cluster, inGroup, bestEffort)
	})
	assertConfigError("or use groups")(nil, err)
}

// inNewerWrappers returns the client inside the wrappers that the oldest go-redis lacks. newest_test.go sets it.
var inNewerWrappers = func(redis.UniversalClient) []redis.UniversalClient { return nil }

// embeddingClient is an application's wrapper.
type embeddingClient struct{ redis.UniversalClient }

// withWrappers returns the client, and the same inside each kind of wrapper.
func withWrappers(client redis.UniversalClient) []redis.UniversalClient {
	all := []redis.UniversalClient{client, embeddingClient{client}, &struct{ embeddingClient }{embeddingClient{client}}}
	return append(all, inNewerWrappers(client)...)
}

// assertNewResult calls New with the client in each wrapper, and then closes the client. It expects an ErrConfig that
// contains refusal, or no ErrConfig if refusal is empty.
func assertNewResult(t *testing.T, client redis.UniversalClient, options []redlock.Option, refusal string) {
	t.Helper()
	defer client.Close()
	for _, wrapped := range withWrappers(client) {
		locker, err := redlock.New([]redis.UniversalClient{wrapped}, options...)
		if err == nil {
			_ = locker.Close()
		}
		refused := errors.Is(err, redlock.ErrConfig) && strings.Contains(fmt.Sprint(err), refusal)
		if refused != (refusal != "") {
			t.Errorf("%T as %T: got %v, want %q", client, wrapped, err, refusal)
		}
	}
}

func TestClientTypes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		first := fleet.Node(0).Options()
		cluster := func() redis.UniversalClient {
			return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{first.Addr}, Dialer: first.Dialer})
		}
		ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": first.Addr}, Dialer: first.Dialer})
		routed := redis.NewUniversalClient(&redis.UniversalOptions{
			Addrs:         []string{first.Addr},
			Dialer:        first.Dialer,
			MasterName:    "m",
			RouteRandomly: true,
		})
		weak := []redlock.Option{redlock.WithoutRestartGuard(), redlock.WithoutFencing()}

		for _, c := range []struct {
			client  redis.UniversalClient
			options []redlock.Option
			refusal string // It is empty if the client is accepted.
		}{
			{redis.NewClient(first), nil, ""},
			{cluster(), weak, ""},
			{cluster(), weak[:1], "a ClusterClient used as a single node"},
			{cluster(), weak[1:], "a ClusterClient used as a single node"},
			{routed, nil, "use redis.NewFailoverClient"},
			{ring, weak, "a Ring shards"},
		} {
			assertNewResult(t, c.client, c.options, c.refusal)
		}
	})
}

// When go-redis gets another client type, decide in checkClient whether it is one master, and
// add it to classified, with a test.
func TestEveryClientTypeIsClassified(t *testing.T) {
	classified := []string{"AutoPipeliner", "Client", "ClusterClient", "MultiDBClient", "Ring"}

	compiled := func(path string) (io.ReadCloser, error) {
		file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
		if err != nil {
			return nil, err
		}
		return os.Open(strings.TrimSpace(string(file)))
	}
	goRedis, err := importer.ForCompiler(token.NewFileSet(), "gc", compiled).Import("github.com/redis/go-redis/v9")
	if err != nil {
		t.Fatal(err)
	}
	scope := goRedis.Scope()
	universal := scope.Lookup("UniversalClient").Type().Underlying().(*types.Interface)
	var found []string
	for _, name := range scope.Names() {
		declared, isType := scope.Lookup(name).(*types.TypeName)
		if isType && types.Implements(types.NewPointer(declared.Type()), universal) {
			found = append(found, name)
		}
	}
	isUnclassified := func(name string) bool { return !slices.Contains(classified, name) }
	if len(found) == 0 || slices.ContainsFunc(found, isUnclassified) {
		t.Errorf("go-redis has the client types %v, but %v are classified", found, classified)
	}
}

func TestLazyLockerOfTheExampleRecoversAfterAFailover(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		server := c.embedded.Node(0)
		lazy := &lazyLocker{client: server.Client()}
		c.assertNoError(server.Replicate())
		c.assertNoError(server.Demote())
		c.assertErrorIs(errOf(lazy.get()), redlock.ErrConfig)

		c.assertNoError(server.Promote())
		locker, err := lazy.get()
		if err != nil {
			c.Fatal(err)
		}
		defer locker.Close()
		c.unlock(c.mustLock(locker.Lock(background, "x", redlock.Wait(time.Minute))))
	})
}
