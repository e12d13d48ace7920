package goredis

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

func refuseDial(context.Context, string, string) (net.Conn, error) { return nil, errHostDown }

func TestDedicatedConnectionsIgnoreApplicationTuning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		options.ReadTimeout, options.WriteTimeout = time.Hour, time.Hour
		options.MaxRetries = 5
		options.PoolSize, options.MinIdleConns, options.MaxIdleConns, options.MaxActiveConns = 9, 2, 3, 9
		options.Protocol = 3
		options.PushNotificationProcessor = redis.NewPushNotificationProcessor()
		appClient := redis.NewClient(options)
		own := newAdapter(t, appClient, time.Second).(*ownConnectionsClient).subscriptionClient.Options()
		synctest.Wait()

		require.Equal(t, "timeouts", [2]time.Duration{own.ReadTimeout, own.WriteTimeout}, [2]time.Duration{time.Second, time.Second})
		require.Equal(t, "go-redis limits a dial", own.DialTimeout > 0, false)
		require.Equal(t, "context deadlines are enabled", own.ContextTimeoutEnabled, true)
		require.Equal(t, "retries", own.MaxRetries, 0)
		require.Equal(t, "pool", [4]int{own.PoolSize, own.MinIdleConns, own.MaxIdleConns, own.MaxActiveConns}, [4]int{1, 0, 0, 0})
		require.Equal(t, "protocol", own.Protocol, 2)
		require.Equal(t, "the application's processor is shared", own.PushNotificationProcessor == options.PushNotificationProcessor, false)
		require.Equal(t, "notifications", own.MaintNotificationsConfig.Mode, maintnotifications.ModeDisabled)
		require.Equal(t, "CLIENT SETINFO is omitted", own.DisableIdentity, true)
		require.Equal(t, "the application's retries", appClient.Options().MaxRetries, 5)
	})
}

// In a Target, Deaf means that the client cannot subscribe, and Pooled that each batch may use a different connection.
func TestTargetOfEachKindOfClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", DB: 2, TLSConfig: new(tls.Config), Dialer: refuseDial})
		failover := redis.NewClient(optionsWithDialer(userclient.FailoverAddr, refuseDial))
		cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:1", "127.0.0.1:2"}, Dialer: refuseDial})
		for _, c := range []struct {
			appClient  redis.UniversalClient
			nodeNumber int
			want       driver.Target
		}{
			{plain, 3, driver.Target{Name: "127.0.0.1:1", DB: 2, TLS: true}},
			{failover, 0, driver.Target{Name: "sentinel", Failover: true}},
			{failover, 3, driver.Target{Name: "sentinel#3", Failover: true}},
			{unexportedWrapper{plain}, 3, driver.Target{Name: "goredis.unexportedWrapper#3", DB: 2, TLS: true, Deaf: true, Pooled: true}},
			{cluster, 3, driver.Target{Name: "cluster 127.0.0.1:1,127.0.0.1:2", Cluster: true, Deaf: true, Pooled: true}},
			{redis.NewRing(&redis.RingOptions{}), 0, driver.Target{Name: "*redis.Ring", Cluster: true, Deaf: true, Pooled: true}},
		} {
			client := New(c.appClient, time.Second, c.nodeNumber)
			require.Equal(t, "target", client.Target(), c.want)
			client.Close()
			_ = c.appClient.Close()
		}
	})
}

// writeRecorder is a connection that records everything written to it.
type writeRecorder struct {
	net.Conn
	written *strings.Builder
}

func (r writeRecorder) Write(p []byte) (int, error) {
	r.written.Write(p)
	return r.Conn.Write(p)
}

// A proxy such as twemproxy closes the connection on HELLO.
func TestOmitHelloAppliesToAllConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var written strings.Builder
		options := newScriptedServer().options()
		dial := options.Dialer
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return writeRecorder{Conn: conn, written: &written}, err
		}
		sendsHello := func(client driver.Client) bool {
			defer client.Close()
			written.Reset()
			mustConnect(t, client).Close(discardConn)
			return strings.Contains(written.String(), "hello")
		}
		appClient := redis.NewClient(options)
		own := newAdapter(t, appClient, time.Second).(*ownConnectionsClient)
		require.Equal(t, "a duplicate", sendsHello(own.Duplicate()), true)
		own.OmitHello()
		require.Equal(t, "a duplicate after OmitHello", sendsHello(own.Duplicate()), false)
		written.Reset()
		<-own.backgroundConnect.Start()
		require.Equal(t, "a connection in the background", strings.Contains(written.String(), "hello"), false)
		require.Equal(t, "the original", sendsHello(own), false)
	})
}

// FindPeer, ConnectUnpooled, Subscribe and DialRaw connect outside the pool.
func TestSideConnectionsAreClosedOrReportTheirFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		sockets := countOpenSockets(options)
		client := newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
		peer, err := client.FindPeer(t.Context())
		require.Equal(t, "FindPeer", err, nil)
		require.Equal(t, "peer", peer, "pipe")
		unpooled := client.ConnectUnpooled()
		_, err = send(t, unpooled, "ping")
		require.NoError(t, err)
		unpooled.Close(keepForReuse)
		require.Equal(t, "open sockets", sockets.Load(), 0)

		for _, dial := range []driver.DialFunc{refuseDial, driver.WithoutDialErrors(refuseDial)} {
			down := newAdapter(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: dial}), time.Second)
			_, err := down.(driver.PeerFinder).FindPeer(t.Context())
			require.Equal(t, "FindPeer at a host that is down", err, errHostDown)
			err = down.Subscribe(t.Context(), "news", time.Second, nil, nil)
			require.Equal(t, "Subscribe fails for that reason", errors.Is(err, errHostDown), true)
		}
		_, err = newAdapter(t, redis.NewRing(&redis.RingOptions{}), time.Second).(*borrowedClient).DialRaw(t.Context())
		require.Equal(t, "DialRaw of a Ring", err, errors.ErrUnsupported)
	})
}

func TestClosedConnectionStaysClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		client := newAdapter(t, redis.NewClient(server.options()), time.Second)
		for _, conn := range []driver.Conn{client.Connect(), mustConnect(t, client)} {
			conn.Close(keepForReuse)
			conn.Close(keepForReuse)
			_, err := send(t, conn, "ping")
			require.Equal(t, "ping", err, net.ErrClosed)
		}
		require.Equal(t, "dials", server.dials.Load(), 1)
	})
}

// Each failed attempt must free its pool slot. Otherwise later attempts would block and report a timeout.
func TestClosedClientRejectsConnectionsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		client := newAdapter(t, redis.NewClient(server.options()), time.Second).(*ownConnectionsClient)
		inUse := mustConnect(t, client)
		client.Close()
		inUse.Close(keepForReuse)
		for range 2 * poolSize {
			_, err := send(t, client.Connect(), "ping")
			require.Equal(t, "ping", err, nodeerror.ErrClientClosed)
		}
		client.connectForPool(t.Context())
		require.Equal(t, "subscription", client.Subscribe(t.Context(), "news", time.Second, nil, nil), redis.ErrClosed)
		require.Equal(t, "dials", server.dials.Load(), 1)
		require.Equal(t, "clients that the pool has kept", len(client.pool.idle)+len(client.pool.blank)+len(client.pool.inUse), 0)
	})
}

// If the pool reused a client that DropIdle has closed, the next connection would fail.
func TestDropIdleForgetsTheClientsThatItHasClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newAdapter(t, redis.NewClient(newScriptedServer().options()), time.Second).(*ownConnectionsClient)
		for _, reusable := range []bool{false, true, false} {
			mustConnect(t, client).Close(reusable)
			client.DropIdle()
		}
	})
}

func TestFullPoolWaitsForAConnectionOrCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newAdapter(t, redis.NewClient(newScriptedServer().options()), time.Second).(*ownConnectionsClient)
		var last driver.Conn
		for range poolSize {
			last = mustConnect(t, client)
		}
		cancelled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		_, err := client.pool.get(cancelled)
		require.Equal(t, "a wait without a deadline", err, context.Canceled)
		time.AfterFunc(time.Millisecond, func() { last.Close(keepForReuse) })
		mustConnect(t, client)
	})
}

// OnConnect takes 30 s, so requests with a 1 s deadline fail. Meanwhile a connection is set up in the background, and a
// later request uses it without calling OnConnect again.
func TestConnectionOfASlowOnConnectIsLeftForTheNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		calls := 0
		options.OnConnect = func(context.Context, *redis.Conn) error {
			calls++
			time.Sleep(time.Minute / 2)
			return nil
		}
		client := newAdapter(t, redis.NewClient(options), time.Second)
		requireOnConnectPending := func() {
			conn := client.Connect()
			shortCtx := driver.WithPassiveDeadline(t.Context(), time.Now().Add(time.Second))
			require.Equal(t, "ping", conn.Do(shortCtx, [][]any{{"ping"}}, make([]wire.Result, 1)), errOnConnectPending)
			conn.Close(discardConn)
			synctest.Wait()
		}
		requireOnConnectPending()
		inBackground := server.newestConn.Load()
		requireOnConnectPending()
		server.newestConn.Store(inBackground)
		time.Sleep(time.Minute / 2)
		require.Equal(t, "the command that sets the connection up", server.takeCommands(), "info server")
		server.reply("+ok")
		mustConnect(t, client)
		require.Equal(t, "calls of OnConnect", calls, 2)
	})
}

// The server never answers GET. The call must end at its deadline or after the 1 s node timeout, whichever is earlier.
func TestEachRoundTripEndsAfterTheNodeTimeoutOrTheDeadline(t *testing.T) {
	for deadline, wantWait := range map[time.Duration]time.Duration{time.Millisecond: time.Millisecond, time.Hour: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			client := newAdapter(t, redis.NewClient(newScriptedServer().options()), time.Second)
			for name, conn := range map[string]driver.Conn{
				"first pipeline": client.Connect(),
				"stream":         mustConnect(t, client),
				"unpooled":       client.(driver.UnpooledConnector).ConnectUnpooled(),
			} {
				began := time.Now()
				ctx := driver.WithPassiveDeadline(t.Context(), began.Add(deadline))
				err := conn.Do(ctx, [][]any{{"get", "a"}}, make([]wire.Result, 1))
				require.Equal(t, name+" has a reply", nodeerror.ServerReplied(err), false)
				require.Equal(t, name+" waits", time.Since(began), wantWait)
				conn.Close(discardConn)
			}
		})
	}
}

// A context marked with driver.WithDeadlineOnly is exempt from the node timeout.
func TestDeadlineOnlyPipelineWithoutADeadlineWaitsForItsReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := mustConnect(t, newAdapter(t, redis.NewClient(server.options()), time.Second))
		returned := make(chan error, 1)
		startGets(t, conn, "a")
		go func() {
			returned <- conn.Do(driver.WithDeadlineOnly(t.Context()), [][]any{{"get", "b"}}, make([]wire.Result, 1))
		}()
		time.Sleep(time.Millisecond)
		server.reply(":1")
		time.Sleep(time.Hour)
		require.Equal(t, "calls that have returned", len(returned), 0)
		server.reply(":2")
		require.NoError(t, <-returned)
	})
}
