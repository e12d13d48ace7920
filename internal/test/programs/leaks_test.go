package programs_test

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"go.uber.org/goleak"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	redlockrueidis "github.com/quorumlock/redlock/rueidis"
)

// shortTimeout limits how long a silent node delays Close.
var shortTimeout = redlock.WithNodeTimeout(50 * time.Millisecond)

// kindsOfLockers make a Locker on one server. The given client stays open during the search for leaks. A client whose
// pool the Locker shares is closed before that search, since only go-redis can end a command that waits there.
var kindsOfLockers = map[string]func(*testing.T, *redlocktest.Node, redis.UniversalClient) (*redlock.Locker, error){
	"Open": func(_ *testing.T, n *redlocktest.Node, _ redis.UniversalClient) (*redlock.Locker, error) {
		return redlock.Open([]string{n.URL()}, shortTimeout)
	},
	"a client": func(_ *testing.T, _ *redlocktest.Node, client redis.UniversalClient) (*redlock.Locker, error) {
		return redlock.NewUniversal(client, shortTimeout)
	},
	"a struct around a client": func(t *testing.T, n *redlocktest.Node, _ redis.UniversalClient) (*redlock.Locker, error) {
		type wrapper struct{ redis.UniversalClient }
		return newLockerOn(t, wrapper{redis.NewClient(n.Options())})
	},
	"a Ring": func(t *testing.T, n *redlocktest.Node, _ redis.UniversalClient) (*redlock.Locker, error) {
		ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": n.Addr()}})
		return newLockerOn(t, ring, redlock.WithBestEffort())
	},
	"options of rueidis": func(_ *testing.T, n *redlocktest.Node, _ redis.UniversalClient) (*redlock.Locker, error) {
		return redlockrueidis.New([]rueidis.ClientOption{{InitAddress: []string{n.Addr()}}}, shortTimeout)
	},
	"a client of rueidis": func(t *testing.T, n *redlocktest.Node, _ redis.UniversalClient) (*redlock.Locker, error) {
		return redlockrueidis.FromClients([]rueidis.Client{newRueidisClient(t, n)}, shortTimeout)
	},
}

// newLockerOn makes a Locker on a client, and closes that client when the test ends.
func newLockerOn(t *testing.T, client redis.UniversalClient, opts ...redlock.Option) (*redlock.Locker, error) {
	t.Cleanup(func() { _ = client.Close() })
	return redlock.NewUniversal(client, append(opts, shortTimeout)...)
}

// The servers are processes, because embedded ones have goroutines for each connection.
func TestCloseLeavesNoGoroutine(t *testing.T) {
	outages := map[string]func(*redlocktest.Node){
		"healthy": func(*redlocktest.Node) {},
		"down":    (*redlocktest.Node).Kill,
		"silent":  (*redlocktest.Node).Pause,
	}
	for kind, newLocker := range kindsOfLockers {
		for state, breakNode := range outages {
			t.Run(kind+", "+state, func(t *testing.T) {
				fleet := redlocktest.New(t, 1, redlocktest.Processes())
				require.NoError(t, fleet.Locker(t).Close()) // The first Locker of a fleet ends its quarantine.
				client := fleet.Clients()[0]
				findLeaksAtCleanup(t)
				locker, err := newLocker(t, fleet.Node(0), client)
				require.NoError(t, err)
				useAndClose(t, locker, func() { breakNode(fleet.Node(0)) })
			})
		}
	}
}

func TestCloseLeavesNoGoroutineOnACluster(t *testing.T) {
	cluster := redlocktest.NewCluster(t, 3)
	modes := map[string]redlock.Option{"voters": redlock.WithoutRestartGuard(), "best effort": redlock.WithBestEffort()}
	for name, mode := range modes {
		t.Run(name, func(t *testing.T) {
			findLeaksAtCleanup(t)
			locker, err := newLockerOn(t, redis.NewClusterClient(cluster.Options()), mode)
			require.NoError(t, err)
			useAndClose(t, locker, func() {})
		})
	}
}

func TestCloseLeavesNoGoroutineBehindSentinel(t *testing.T) {
	master := redlocktest.New(t, 1, redlocktest.Processes()).Node(0)
	_, port, err := net.SplitHostPort(master.Addr())
	require.NoError(t, err)
	sentinel := sentineltest.Start(t, port)
	findLeaksAtCleanup(t)
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: sentineltest.MasterName, SentinelAddrs: []string{sentinel}})
	locker, err := newLockerOn(t, client, redlock.WithoutRestartGuard())
	require.NoError(t, err)
	useAndClose(t, locker, master.Kill)
}

// useAndClose closes a Locker that holds a lock, has a waiter, and has made a try since breakNodes was called.
func useAndClose(t *testing.T, locker *redlock.Locker, breakNodes func()) {
	lock, err := locker.Lock(endingAfter(t, time.Minute), "name")
	require.NoError(t, err)
	var waiter sync.WaitGroup
	waiter.Go(func() { _, _ = locker.Lock(t.Context(), "name") })
	_, _ = locker.Lock(endingAfter(t, 50*time.Millisecond), "name")
	breakNodes()
	_, _ = locker.TryLock(endingAfter(t, 100*time.Millisecond), "other")
	_ = locker.Close() // The error would name the locks on broken nodes.
	waiter.Wait()
	<-lock.Context().Done()
}

// findLeaksAtCleanup fails the test if a goroutine that starts from now on outlasts it.
func findLeaksAtCleanup(t *testing.T) {
	earlier := goleak.IgnoreCurrent()
	// Only its own time limit ends the handshake of the program's rueidis client with a silent server.
	dialOfTheProgram := goleak.IgnoreAnyFunction("github.com/redis/rueidis.(*singleClient).Dedicate")
	t.Cleanup(func() {
		// One search waits for less than half a second. The program's go-redis client repeats a dial for longer.
		untilHang := time.Now().Add(3 * time.Second)
		err := goleak.Find(earlier, dialOfTheProgram)
		for err != nil && time.Now().Before(untilHang) {
			err = goleak.Find(earlier, dialOfTheProgram)
		}
		require.NoError(t, err)
	})
}
