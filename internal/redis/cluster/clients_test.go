package cluster

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
)

// countClients returns how many clients have been created, and how many of them are open.
func (n *fakeNetwork) countClients() (created, open int) {
	synctest.Wait()
	for client := range n.clients.Range {
		created++
		isClosed := userclient.ClosedCheck(client.(*redis.Client))
		if !isClosed() {
			open++
		}
	}
	return created, open
}

// newVoterLocator returns the locator of a voter that is closed at the end of the test.
func newVoterLocator(t *testing.T, c Cluster) (*Client, *locator) {
	client, slot := c.NewVoter(driver.HashSlot{})
	t.Cleanup(func() { _ = client.Close() })
	return client, slot.Members.(*locator)
}

// go-redis labels its metrics by client, so each new client adds series to those of the application.
func TestOutageOfTheMasterCreatesOneClientForEachServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		n.slotsReplies.Store("replica:1", clusterSlotsReply("master", "replica", "id"))
		n.otherReplies = map[string]string{"nodes": "+nodes\r\n", "time": "*2\r\n+7\r\n+0\r\n", "info": "+info\r\n"}
		_, l := newVoterLocator(t, n.cluster("replica:1"))
		for range 20 {
			time.Sleep(time.Second)
			_, err := l.dialMaster(t.Context())
			require.Equal(t, "dial", fmt.Sprint(err), "master:1 is down")
			for _, id := range []string{"id'", ""} {
				_, err = l.Ask(t.Context(), driver.Member{ID: id, Addr: "replica:1"})
				require.NoError(t, err)
			}
			synctest.Wait()
			require.Equal(t, "open sockets", n.openSockets.Load(), 0)
		}
		created, _ := n.countClients()
		require.Equal(t, "clients of the voter, the master and the replica", created, 3)
	})
}

func TestFailoverClientReusesTheClientOfItsMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		c := n.cluster()
		c.ReadSlots = clusterWithSlots([]redis.ClusterSlot{slotRange(0, 16383, "master:1")}, nil).ReadSlots
		client := c.NewFailoverClient()
		defer client.Close()
		for range 3 {
			_, err := client.Options().Dialer(t.Context(), "tcp", userclient.FailoverAddr)
			require.Equal(t, "dial", fmt.Sprint(err), "master:1 is down")
		}
		created, _ := n.countClients()
		require.Equal(t, "clients", created, 2)
	})
}

func TestClientsOfFormerAddressesAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		_, l := newVoterLocator(t, n.cluster("seed:1"))
		const addresses = 3 * spareIdleClients
		for i := range addresses {
			n.slotsReplies.Store("seed:1", clusterSlotsReply(fmt.Sprint("pod", i), "seed", "id"))
			time.Sleep(time.Second)
			_, _ = l.dialMaster(t.Context())
		}
		created, open := n.countClients()
		const voterAndSeed, members = 2, 2
		require.Equal(t, "created clients", created, voterAndSeed+addresses)
		require.Equal(t, "open clients besides the voter's", open-1, spareIdleClients+members*idleClientsPerMember)
	})
}

// The network checks at the end of the test that all clients are closed.
func TestClientInUseDuringCloseIsClosedAfterwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		n.slotsReplies.Store("seed:1", noReply)
		client, l := newVoterLocator(t, n.cluster("seed:1"))
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		time.AfterFunc(timeout/2, func() { _ = client.Close() })
		_, _ = l.findMaster(ctx)
	})
}

// A dial that hangs must not keep the only place in the pool from the next query.
func TestDialEndsWithItsQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		n.slotsReplies.Store("seed:1", clusterSlotsReply("master", "replica", "id"))
		var hasDialed atomic.Bool
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if !hasDialed.Swap(true) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return n.dial(ctx, network, addr)
		}
		newClient := func(options *redis.Options) *redis.Client {
			options.PoolSize = 1
			return n.newClient(options)
		}
		options := &redis.ClusterOptions{Addrs: []string{"seed:1"}, Dialer: dial, NewClient: newClient}
		_, l := newVoterLocator(t, FromOptions(options, timeout, false))
		for _, wantMaster := range []string{"", "master:1"} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			master, _ := l.findMaster(ctx)
			cancel()
			require.Equal(t, "master", master, wantMaster)
			synctest.Wait()
		}
	})
}

// The closed connection of the previous query must not cause a failed command, which the application's hooks would see.
func TestReusedClientSendsEachQueryOnce(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("go-redis does not inspect idle connections on Windows")
	}
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		n.slotsReplies.Store("seed:1", "*0\r\n")
		server := newServerClient(destination{}, n.cluster().NewClient("seed:1"))
		defer server.client.Close()
		sent := 0
		for range 3 {
			require.NoError(t, server.query(t.Context(), func(ctx context.Context, client *redis.Client) error {
				sent++
				return client.Ping(ctx).Err()
			}))
			synctest.Wait()
		}
		require.Equal(t, "commands", sent, 3)
	})
}

// This is how go-redis behaves on Windows, where it tries the connection of the previous query.
func TestQueryThatFindsAClosedConnectionIsRepeated(t *testing.T) {
	server := newServerClient(destination{}, clusterWithSlots(nil, nil).NewClient("127.0.0.1:1"))
	defer server.client.Close()
	results := []error{net.ErrClosed, nil}
	require.NoError(t, server.query(t.Context(), func(context.Context, *redis.Client) error {
		result := results[0]
		results = results[1:]
		return result
	}))
}

// countingStream is a streaming credentials provider that counts the calls that it receives.
type countingStream struct{ subscribed, unsubscribed atomic.Int32 }

func (s *countingStream) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	s.subscribed.Add(1)
	unsubscribe := func() error {
		s.unsubscribed.Add(1)
		return nil
	}
	return auth.NewBasicCredentials("", ""), unsubscribe, nil
}

// go-redis 9.17 keeps the buffers of each connection for which it has subscribed, until the client is closed.
func TestLookupKeepsNoSubscriptionToCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		n.slotsReplies.Store("seed:1", clusterSlotsReply("seed", "seed", "id"))
		stream := new(countingStream)
		options := &redis.ClusterOptions{
			Addrs: []string{"seed:1"}, Dialer: n.dial, NewClient: n.newClient, StreamingCredentialsProvider: stream,
		}
		_, l := newVoterLocator(t, FromOptions(options, timeout, false))
		for range 3 {
			requireMaster(t, l, "seed:1")
		}
		require.Equal(t, "subscriptions", stream.subscribed.Load(), 3)
		require.Equal(t, "ended subscriptions", stream.unsubscribed.Load(), 3)
	})
}

// go-redis hands the result of an abandoned dial to the next command that waits for a connection. Its own TLS dialer
// ignores the context before version 9.24.
func TestLateDialOfAnEarlierQueryDoesNotFailTheNext(t *testing.T) {
	for _, isCancellable := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newFakeNetwork(t)
			n.slotsReplies.Store("seed:1", clusterSlotsReply("master", "replica", "id"))
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				time.Sleep(timeout)
				if isCancellable && ctx.Err() != nil {
					return nil, ctx.Err()
				}
				return n.dial(ctx, network, addr)
			}
			options := &redis.ClusterOptions{Addrs: []string{"seed:1"}, Dialer: dial, NewClient: n.newClient}
			_, l := newVoterLocator(t, FromOptions(options, timeout, false))
			ctx, cancel := context.WithTimeout(t.Context(), timeout/2)
			defer cancel()
			_ = l.ask(ctx, "seed:1")
			err := l.ask(t.Context(), "seed:1").err
			time.Sleep(timeout) // The last dial must end inside the bubble.
			require.NoError(t, err)
		})
	}
}
