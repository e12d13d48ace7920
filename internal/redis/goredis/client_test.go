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
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
	"github.com/quorumlock/redlock/internal/test/require"
)

func refuseDial(context.Context, string, string) (net.Conn, error) { return nil, errHostDown }

func TestTuningOfTheProgramDoesNotReachOwnConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		options.ReadTimeout, options.WriteTimeout = time.Hour, time.Hour
		options.MaxRetries = 5
		options.PoolSize, options.MinIdleConns, options.MaxIdleConns, options.MaxActiveConns = 9, 2, 3, 9
		options.Protocol = 3
		options.PushNotificationProcessor = redis.NewPushNotificationProcessor()
		program := redis.NewClient(options)
		own := adapt(t, program, time.Second).(*ownConnectionsClient).subscriptionClient.Options()
		synctest.Wait()

		require.Equal(t, "time-outs", [2]time.Duration{own.ReadTimeout, own.WriteTimeout}, [2]time.Duration{time.Second, time.Second})
		require.Equal(t, "go-redis limits a dial", own.DialTimeout > 0, false)
		require.Equal(t, "deadlines count", own.ContextTimeoutEnabled, true)
		require.Equal(t, "retries", own.MaxRetries, 0)
		require.Equal(t, "pool", [4]int{own.PoolSize, own.MinIdleConns, own.MaxIdleConns, own.MaxActiveConns}, [4]int{1, 0, 0, 0})
		require.Equal(t, "protocol", own.Protocol, 2)
		require.Equal(t, "the program's processor is shared", own.PushNotificationProcessor == options.PushNotificationProcessor, false)
		require.Equal(t, "notifications", own.MaintNotificationsConfig.Mode, maintnotifications.ModeDisabled)
		require.Equal(t, "CLIENT SETINFO is left out", own.DisableIdentity, true)
		require.Equal(t, "the program's retries", program.Options().MaxRetries, 5)
	})
}

func TestTargetOfEachKindOfClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", DB: 2, TLSConfig: new(tls.Config), Dialer: refuseDial})
		failover := redis.NewClient(newDialScript().options(userclient.FailoverAddr))
		cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:1", "127.0.0.1:2"}, Dialer: refuseDial})
		for _, c := range []struct {
			program    redis.UniversalClient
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
			client := New(c.program, time.Second, c.nodeNumber)
			require.Equal(t, "target", client.Target(), c.want)
			client.Close()
			_ = c.program.Close()
		}
	})
}

// writeRecorder is a connection that appends what is written to a text.
type writeRecorder struct {
	net.Conn
	written *strings.Builder
}

func (r writeRecorder) Write(p []byte) (int, error) {
	r.written.Write(p)
	return r.Conn.Write(p)
}

// A proxy such as twemproxy closes the connection on HELLO.
func TestLanesToAProxyOmitHello(t *testing.T) {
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
			connectStream(t, client).Close(false)
			return strings.Contains(written.String(), "hello")
		}
		program := redis.NewClient(options)
		own := adapt(t, program, time.Second).(*ownConnectionsClient)
		require.Equal(t, "a duplicate", sendsHello(own.Duplicate()), true)
		own.OmitHello()
		require.Equal(t, "a duplicate after OmitHello", sendsHello(own.Duplicate()), false)
		written.Reset()
		<-own.backgroundConnect.start()
		require.Equal(t, "a connection in the background", strings.Contains(written.String(), "hello"), false)
		require.Equal(t, "the original", sendsHello(own), false)
	})
}

func TestSideConnectionsAreClosedOrReportTheirFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		sockets := countOpenSockets(options)
		client := adapt(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
		peer, err := client.FindPeer(t.Context())
		require.Equal(t, "FindPeer", err, nil)
		require.Equal(t, "peer", peer, "pipe")
		unpooled := client.ConnectUnpooled()
		_, err = send(t, unpooled, "ping")
		require.Equal(t, "ping", err, nil)
		unpooled.Close(true)
		require.Equal(t, "open sockets", sockets.Load(), 0)

		for _, dial := range []driver.DialFunc{refuseDial, driver.WithoutDialErrors(refuseDial)} {
			down := adapt(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: dial}), time.Second)
			_, err := down.(driver.PeerFinder).FindPeer(t.Context())
			require.Equal(t, "FindPeer at a host that is down", err, errHostDown)
			err = down.Subscribe(t.Context(), "news", time.Second, nil, nil)
			require.Equal(t, "Subscribe fails for that reason", errors.Is(err, errHostDown), true)
		}
		_, err = adapt(t, redis.NewRing(&redis.RingOptions{}), time.Second).(*borrowedClient).DialRaw(t.Context())
		require.Equal(t, "DialRaw of a Ring", err, errors.ErrUnsupported)
	})
}

func TestClosedConnectionStaysClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		client := adapt(t, redis.NewClient(server.options()), time.Second)
		for _, conn := range []driver.Conn{client.Connect(), connectStream(t, client)} {
			conn.Close(true)
			conn.Close(true)
			_, err := send(t, conn, "ping")
			require.Equal(t, "ping", err, net.ErrClosed)
		}
		require.Equal(t, "dials", server.dials.Load(), 1)
	})
}

// Each failure must give its place in the pool back, or later ones would wait and report a time-out.
func TestClosedClientRefusesEveryConnectionAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		client := adapt(t, redis.NewClient(server.options()), time.Second).(*ownConnectionsClient)
		inUse := connectStream(t, client)
		client.Close()
		inUse.Close(true)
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

func TestDropIdleForgetsTheClientsThatItHasClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := adapt(t, redis.NewClient(newScriptedServer().options()), time.Second).(*ownConnectionsClient)
		for _, reusable := range []bool{false, true, false} {
			connectStream(t, client).Close(reusable)
			client.DropIdle()
		}
	})
}

func TestFullPoolServesTheWaiterOrLetsItGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := adapt(t, redis.NewClient(newScriptedServer().options()), time.Second).(*ownConnectionsClient)
		var last driver.Conn
		for range poolSize {
			last = connectStream(t, client)
		}
		cancelled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		_, err := client.pool.get(cancelled)
		require.Equal(t, "a wait without a deadline", err, context.Canceled)
		time.AfterFunc(time.Millisecond, func() { last.Close(true) })
		connectStream(t, client)
	})
}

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
		client := adapt(t, redis.NewClient(options), time.Second)
		wantPending := func() {
			conn := client.Connect()
			hurried := driver.WithPassiveDeadline(t.Context(), time.Now().Add(time.Second))
			require.Equal(t, "ping", conn.Do(hurried, [][]any{{"ping"}}, make([]wire.Result, 1)), errOnConnectPending)
			conn.Close(false)
			synctest.Wait()
		}
		wantPending()
		inBackground := server.newest.Load()
		wantPending()
		server.newest.Store(inBackground)
		time.Sleep(time.Minute / 2)
		require.Equal(t, "the command that sets the connection up", server.newCommands(), "info server")
		server.reply("+ok")
		connectStream(t, client)
		require.Equal(t, "calls of OnConnect", calls, 2)
	})
}

func TestEachRoundTripEndsAfterTheNodeTimeoutOrTheDeadline(t *testing.T) {
	for deadline, wantWait := range map[time.Duration]time.Duration{time.Millisecond: time.Millisecond, time.Hour: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			client := adapt(t, redis.NewClient(newScriptedServer().options()), time.Second)
			for name, conn := range map[string]driver.Conn{
				"first pipeline": client.Connect(),
				"stream":         connectStream(t, client),
				"unpooled":       client.(driver.UnpooledConnector).ConnectUnpooled(),
			} {
				began := time.Now()
				ctx := driver.WithPassiveDeadline(t.Context(), began.Add(deadline))
				err := conn.Do(ctx, [][]any{{"get", "a"}}, make([]wire.Result, 1))
				require.Equal(t, name+" has a reply", nodeerror.ServerReplied(err), false)
				require.Equal(t, name+" waits", time.Since(began), wantWait)
				conn.Close(false)
			}
		})
	}
}

func TestPatientPipelineWithoutADeadlineWaitsForItsReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := connectStream(t, adapt(t, redis.NewClient(server.options()), time.Second))
		returned := make(chan error, 1)
		startExchange(t, conn, "a")
		go func() {
			returned <- conn.Do(driver.Patient(t.Context()), [][]any{{"get", "b"}}, make([]wire.Result, 1))
		}()
		time.Sleep(time.Millisecond)
		server.reply(":1")
		time.Sleep(time.Hour)
		require.Equal(t, "it has given up", len(returned), 0)
		server.reply(":2")
		require.Equal(t, "error", <-returned, nil)
	})
}
