package hooks

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// tunnelConn has no deadlines, like a connection through SSH.
type tunnelConn struct{ net.Conn }

func (tunnelConn) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (tunnelConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (tunnelConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }

// tunnelHook returns a hook that dials in place of the client's Dialer.
func tunnelHook(dial redis.DialHook) hook {
	dialTunnel := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return tunnelConn{Conn: conn}, nil
	}
	return hook{dial: func(redis.DialHook) redis.DialHook { return dialTunnel }}
}

func noRoute(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("no route without the tunnel")
}

// The server is reachable only through a dial hook, as with an SSH tunnel, and a ReadTimeout of -2 disables deadlines.
// A lock with the default 10 s TTL must survive a 7 s stall.
func TestLockSurvivesAStalledTunnel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := redlocktest.New(t, 1, redlocktest.Piped()).Node(0)
		client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: noRoute, ReadTimeout: -2})
		t.Cleanup(func() { _ = client.Close() })
		client.AddHook(tunnelHook(server.Options().Dialer))
		clients := []redis.UniversalClient{client}
		locker := newLocker(t, clients)
		requireWaiterAcquiresWithin(t, time.Millisecond, newLocker(t, clients), locker)

		lock, err := locker.TryLock(t.Context(), "job")
		require.NoError(t, err)
		server.Pause()
		time.Sleep(7 * time.Second)
		server.Resume()
		time.Sleep(10 * time.Second)
		require.NoError(t, lock.Err())
	})
}

// The cluster is reachable only through a dial hook that NewClient adds, along with a hook that prefixes keys. The
// Locker must use both, and so share its locks with a Locker that has the prefix as its namespace.
func TestClusterVotersUseTheTunnelAndThePrefixOfNewClient(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	cluster := redlocktest.NewCluster(t, 3)
	options := cluster.Options()
	options.Dialer = noRoute
	options.ReadTimeout = -2
	options.NewClient = func(options *redis.Options) *redis.Client {
		client := redis.NewClient(options)
		client.AddHook(tunnelHook(new(net.Dialer).DialContext))
		client.AddHook(keyAffixHook(prefix, ""))
		return client
	}
	client := redis.NewClusterClient(options)
	defer client.Close()
	hooked, err := redlock.NewUniversal(client, redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	defer hooked.Close()
	require.NoError(t, hooked.Bootstrap(t.Context()))
	plain, err := redlock.NewUniversal(cluster.Client(), redlock.WithNamespace(prefix))
	require.NoError(t, err)
	defer plain.Close()
	requireWaiterAcquiresWithin(t, 5*time.Second, plain, hooked)

	if _, err := redlock.NewUniversal(client, redlock.WithoutHooks()); !errors.Is(err, redlock.ErrConfig) {
		t.Errorf("WithoutHooks would drop the prefix: got %v, want ErrConfig", err)
	}
}
