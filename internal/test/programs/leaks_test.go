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

// shortTimeout limits how long an unresponsive node delays Close.
var shortTimeout = redlock.WithNodeTimeout(50 * time.Millisecond)

// lockerConstructors create a Locker on one server. The given client stays open during the leak check. A client whose
// pool the Locker shares is closed before the check, because only go-redis can abort a command that waits in that pool.
var lockerConstructors = map[string]func(*testing.T, *redlocktest.Node, redis.UniversalClient) (*redlock.Locker, error){
	"Open": func(_ *testing.T, n *redlocktest.Node, _ redis.UniversalClient) (*redlock.Locker, error) {
		return redlock.Open([]string{n.URL()}, shortTimeout)
	},
	"a client": func(_ *testing.T, _ *redlocktest.Node, client redis.UniversalClient) (*redlock.Locker, error) {
		return redlock.NewUniversal(client, shortTimeout)
	},
	"a wrapped client": func(t *testing.T, n *redlocktest.Node, _ redis.UniversalClient) (*redlock.Locker, error) {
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

// newLockerOn creates a Locker on a client, and closes the client when the test ends.
func newLockerOn(t *testing.T, client redis.UniversalClient, opts ...redlock.Option) (*redlock.Locker, error) {
	t.Cleanup(func() { _ = client.Close() })
	return redlock.NewUniversal(client, append(opts, shortTimeout)...)
}

// The servers are processes, because embedded ones have goroutines for each connection.
func TestCloseLeavesNoGoroutine(t *testing.T) {
	outages := map[string]func(*redlocktest.Node){
		"healthy":      func(*redlocktest.Node) {},
		"down":         (*redlocktest.Node).Kill,
		"unresponsive": (*redlocktest.Node).Pause,
	}
	for kind, newLocker := range lockerConstructors {
		for state, breakNode := range outages {
			t.Run(kind+", "+state, func(t *testing.T) {
				fleet := redlocktest.New(t, 1, redlocktest.Processes())
				require.NoError(t, fleet.Locker(t).Close()) // The first Locker of a fleet ends its quarantine.
				client := fleet.Clients()[0]
				assertNoLeaksAtCleanup(t)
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
			assertNoLeaksAtCleanup(t)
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
	assertNoLeaksAtCleanup(t)
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: sentineltest.MasterName, SentinelAddrs: []string{sentinel}})
	locker, err := newLockerOn(t, client, redlock.WithoutRestartGuard())
	require.NoError(t, err)
	useAndClose(t, locker, master.Kill)
}

// useAndClose acquires a lock, starts a waiter, calls breakNodes, calls TryLock, and then closes the Locker. The holder
// unlocks when Close cancels its context.
func useAndClose(t *testing.T, locker *redlock.Locker, breakNodes func()) {
	lock, err := locker.Lock(timeoutCtx(t, time.Minute), "name")
	require.NoError(t, err)
	var callers sync.WaitGroup
	callers.Go(func() {
		<-lock.Context().Done()
		_ = lock.Unlock(t.Context())
	})
	callers.Go(func() { _, _ = locker.Lock(t.Context(), "name") })
	_, _ = locker.Lock(timeoutCtx(t, 50*time.Millisecond), "name")
	breakNodes()
	_, _ = locker.TryLock(timeoutCtx(t, 100*time.Millisecond), "other")
	_ = locker.Close() // The error would name the locks on broken nodes.
	callers.Wait()
}

// assertNoLeaksAtCleanup fails the test if a goroutine that starts from now on outlasts it.
func assertNoLeaksAtCleanup(t *testing.T) {
	earlier := goleak.IgnoreCurrent()
	// A handshake between the application's rueidis client and an unresponsive server ends only at its own timeout.
	applicationDial := goleak.IgnoreAnyFunction("github.com/redis/rueidis.(*singleClient).Dedicate")
	t.Cleanup(func() {
		// goleak.Find waits for less than half a second, but the application's go-redis client retries a dial for
		// longer.
		deadline := time.Now().Add(3 * time.Second)
		err := goleak.Find(earlier, applicationDial)
		for err != nil && time.Now().Before(deadline) {
			err = goleak.Find(earlier, applicationDial)
		}
		require.NoError(t, err)
	})
}
