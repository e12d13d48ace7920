// Code generated from ../rueidis/setup_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// hangTimeout is long enough for any reply on a busy machine.
const hangTimeout = 10 * time.Second

func startServer(t *testing.T, args ...string) *redlocktest.Node {
	redlocktest.RequireServer(t)
	return redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Args(args...)).Node(0)
}

func listen(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// startSentinel starts a Sentinel that monitors master, and returns a ClientOption that connects through it.
func startSentinel(t *testing.T, master *redlocktest.Node) valkey.ClientOption {
	addr, reservation, err := ports.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reservation.Close() })
	_, port, _ := net.SplitHostPort(addr)
	conf := filepath.Join(t.TempDir(), "sentinel.conf")
	text := fmt.Sprintf("bind 127.0.0.1\nport %s\nsentinel monitor main %s 1\n", port, strings.Replace(master.Addr(), ":", " ", 1))
	server := exec.Command("redis-server", conf, "--sentinel")
	if err := errors.Join(os.WriteFile(conf, []byte(text), 0o600), server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	require.EventuallyNoError(t, hangTimeout, func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return valkey.ClientOption{InitAddress: []string{addr}, Sentinel: valkey.SentinelOption{MasterSet: "main"}}
}

// sendOnce sends a command over a new connection.
func sendOnce(client node.Client, timeout time.Duration, words ...any) (node.Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn := client.Connect()
	defer conn.Close(true)
	results := make([]node.Result, 1)
	err := conn.Do(ctx, [][]any{words}, results)
	return results[0], err
}

func ping(client node.Client, timeout time.Duration) error {
	_, err := sendOnce(client, timeout, "PING")
	return err
}

// Options that change how the client library manages connections must not break the adapter. With each of them,
// directly and through Sentinel, one connection carries successive batches and a subscription receives messages.
func TestOptionsLeaveRequestsAndMessagesWorking(t *testing.T) {
	t.Parallel()
	const lifetime = 50 * time.Millisecond
	server := startServer(t)
	direct := clientOption(nil, server.Addr())
	for name, change := range map[string]func(*valkey.ClientOption){
		"DisableAutoPipelining": func(o *valkey.ClientOption) { o.DisableAutoPipelining = true },
		"BlockingPipeline":      func(o *valkey.ClientOption) { o.BlockingPipeline = 2 },
		"ConnLifetime":          func(o *valkey.ClientOption) { o.ConnLifetime = lifetime },
		"ReplicaOnly":           func(o *valkey.ClientOption) { o.ReplicaOnly = true },
		"SendToReplicas":        func(o *valkey.ClientOption) { o.SendToReplicas = func(valkey.Completed) bool { return true } },
		"others": func(o *valkey.ClientOption) {
			o.PipelineMultiplex = 3
			o.AlwaysPipelining = true
			o.RingScaleEachConn = 1
			o.BlockingPoolSize = 1
			o.MaxFlushDelay = time.Millisecond
			o.ShuffleInit = true
			o.ClientName = "locks"
			o.ClientTrackingOptions = []string{"BCAST"}
			o.Sentinel.TopologyRefreshInterval = time.Millisecond
			o.AuthCredentialsFn = func(valkey.AuthCredentialsContext) (valkey.AuthCredentials, error) {
				return valkey.AuthCredentials{RefreshAfter: time.Now().Add(lifetime)}, nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, o := range []valkey.ClientOption{direct, startSentinel(t, server)} {
				change(&o)
				client := Client(o)
				defer client.Close()
				ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
				defer cancel()
				conn := client.Connect()
				defer conn.Close(true)
				publish := func() {
					time.Sleep(2 * lifetime)
					if err := conn.Do(ctx, [][]any{{"PING"}, {"PUBLISH", name, "news"}}, make([]node.Result, 2)); err != nil {
						t.Error(err)
					}
				}
				publish()
				message := ""
				err := client.Subscribe(ctx, name, hangTimeout, publish, func(text string) {
					message = text
					cancel()
				})
				if message != "news" {
					t.Errorf("no message from %v: %v", o.InitAddress, err)
				}
			}
		})
	}
}

// The client reaches the master even though the first Sentinel accepts connections and never responds.
func TestFirstSentinelHangs(t *testing.T) {
	t.Parallel()
	o := startSentinel(t, startServer(t))
	o.InitAddress = append([]string{listen(t).Addr().String()}, o.InitAddress...)

	// This request has enough time to try both Sentinels. Later connections start with the one that responded.
	client := newClient(o)
	defer client.Close()
	if err := ping(client, 3*time.Second); err != nil || client.firstSentinel.Load() != 1 {
		t.Errorf("Sentinel %d is asked first, and the error is %v", client.firstSentinel.Load(), err)
	}

	// The client also moves on to the second Sentinel if each request is cancelled long before its deadline.
	client = newClient(o)
	defer client.Close()
	require.EventuallyNoError(t, hangTimeout, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		time.AfterFunc(250*time.Millisecond, cancel)
		conn := client.Connect()
		defer conn.Close(true)
		return conn.Do(ctx, [][]any{{"PING"}}, make([]node.Result, 1))
	})
}

// With a nonexistent database or an unexpected password, Lock fails with advice instead of retrying until its deadline.
func TestLockFailsFastOnMisconfiguration(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	behindSentinels := startSentinel(t, server)
	behindSentinels.InitAddress = append(behindSentinels.InitAddress, startSentinel(t, server).InitAddress...)
	for _, o := range []valkey.ClientOption{clientOption(nil, server.Addr()), behindSentinels} {
		wrongDatabase, needlessPassword := o, o
		wrongDatabase.SelectDB = 99
		needlessPassword.Password = "secret"
		for advice, invalid := range map[string]valkey.ClientOption{
			"the database does not exist": wrongDatabase, "check the username": needlessPassword,
		} {
			locker, err := New([]valkey.ClientOption{invalid}, redlock.WithNodeTimeout(2*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
			_, err = locker.Lock(ctx, "name")
			if ctx.Err() != nil || !strings.Contains(fmt.Sprint(err), advice) {
				t.Errorf("got %v, want %q before the deadline", err, advice)
			}
			cancel()
			locker.Close()
		}
	}
}

func TestResultsMatchGoRedis(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	o := clientOption(nil, server.Addr())
	for _, client := range []node.Client{Client(o), borrow(newAppClient(t, o), 1)} {
		for _, words := range [][]any{
			{"CONFIG", "GET", "min-replicas-max-lag"},
			{"SELECT", 99},
			{"EVALSHA", strings.Repeat("0", 40), 0},
			// Some go-redis versions cannot read an array that contains an error with a dedicated Go type, such as OOM.
			{"EVAL", "return {1.5, true, false, {}, 'text', redis.error_reply('WRONGTYPE list'), redis.error_reply('ERR bad')}", 0},
		} {
			value, wantErr := server.Client().Do(t.Context(), words...).Result()
			if _, isMap := value.(map[any]any); isMap {
				value = []any{"min-replicas-max-lag", "10"}
			}
			result, err := sendOnce(client, hangTimeout, words...)
			if want := fmt.Sprint(node.Result{Value: value, Err: wantErr}); err != nil || fmt.Sprint(result) != want {
				t.Errorf("%v: got %v and %v, want %s", words, result, err, want)
			}
		}
		if _, err := sendOnce(client, hangTimeout, "GET", "missing"); err != nil {
			t.Errorf("a missing key counts as a broken connection: %v", err)
		}
	}
}

// Redis echoes the arguments of an unknown command, so the error for a disabled AUTH must be redacted.
func TestRefusalOfAuthShowsNoPassword(t *testing.T) {
	t.Parallel()
	o := clientOption(nil, startServer(t, "--rename-command", "AUTH", "").Addr())
	o.Password = "secret"
	client := Client(o)
	defer client.Close()
	for _, err := range []error{ping(client, hangTimeout), client.Subscribe(t.Context(), "news", hangTimeout, nil, nil)} {
		if text := fmt.Sprint(err); text != "ERR unknown command 'AUTH'" {
			t.Error(text)
		}
	}
}

func TestRefusalOfAuthByAProxyShowsNoPassword(t *testing.T) {
	t.Parallel()
	client := Client(clientOption(nil, startServer(t).Addr()))
	defer client.Close()
	const refuseLikeAProxy = "return redis.error_reply('ERR unsupported command: AUTH secret')"
	result, err := sendOnce(client, hangTimeout, "EVAL", refuseLikeAProxy, 0)
	if err != nil || fmt.Sprint(result.Err) != "ERR unsupported command: AUTH" {
		t.Errorf("got %v and %v", result.Err, err)
	}
}

// slowStepTime is how long a slow dial or provider takes. Requests wait for half of it.
const slowStepTime = 600 * time.Millisecond

// A credentials provider that outlasts a request is allowed to finish, and is not called concurrently. Errors name the
// provider as the cause, both while it is blocked and when it fails on a later call.
func TestSlowProviderFinishesAndIsNamedInErrors(t *testing.T) {
	t.Parallel()
	var calls atomic.Int32
	unblockProvider := make(chan struct{})
	o := clientOption(nil, startServer(t, "--requirepass", "secret").Addr())
	o.AuthCredentialsFn = func(valkey.AuthCredentialsContext) (valkey.AuthCredentials, error) {
		if calls.Add(1) > 1 {
			return valkey.AuthCredentials{}, context.DeadlineExceeded
		}
		<-unblockProvider
		return valkey.AuthCredentials{Password: "secret"}, nil
	}
	client := Client(o)
	defer client.Close()
	require.EventuallyNoError(t, hangTimeout, func() error {
		if err := ping(client, slowStepTime/2); err != errProviderPending {
			return fmt.Errorf("the error does not blame the provider: %v", err)
		}
		return nil
	})
	shortCtx, cancel := context.WithTimeout(t.Context(), slowStepTime/2)
	defer cancel()
	_ = client.Subscribe(shortCtx, "news", hangTimeout, nil, nil)
	if got := calls.Load(); got != 1 {
		t.Errorf("got %d concurrent provider calls, want 1", got)
	}
	close(unblockProvider)
	require.EventuallyNoError(t, hangTimeout, func() error { return ping(client, hangTimeout) })

	err := ping(client, hangTimeout)
	if errors.Is(err, context.DeadlineExceeded) || !strings.Contains(fmt.Sprint(err), "credentials provider failed") {
		t.Errorf("the error does not blame the provider: %v", err)
	}
}

// slowDial takes slowStepTime, unless it is cancelled.
func slowDial(ctx context.Context, addr string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
	select {
	case <-time.After(slowStepTime):
	case <-ctx.Done():
	}
	return d.DialContext(ctx, "tcp", addr)
}

// The client eventually connects even though every dial takes twice as long as a request waits.
func TestSlowDialFinishes(t *testing.T) {
	t.Parallel()
	o := clientOption(nil, redlocktest.New(t, 1).Node(0).Addr())
	o.DialCtxFn = slowDial
	for _, client := range []node.Client{Client(o), borrow(newAppClient(t, o), 1)} {
		require.EventuallyNoError(t, hangTimeout, func() error { return ping(client, slowStepTime/2) })
		client.Close()
	}
}

// A dial to an unreachable host hangs until it times out. It must not delay a later dial, which may reach the recovered
// host or a new master.
func TestServerIsReachedWhileAnOldDialHangs(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	for _, o := range []valkey.ClientOption{clientOption(nil, server.Addr()), startSentinel(t, server)} {
		var serverDials atomic.Int32
		o.Dialer.Timeout = time.Hour
		o.DialCtxFn = func(ctx context.Context, addr string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
			if addr == server.Addr() && serverDials.Add(1) == 1 {
				<-ctx.Done()
			}
			return d.DialContext(ctx, "tcp", addr)
		}
		client := Client(o)
		defer client.Close()
		require.EventuallyNoError(t, hangTimeout, func() error { return ping(client, slowStepTime/2) })
	}
}

func TestCloseCancelsASlowDial(t *testing.T) {
	t.Parallel()
	cancelled := make(chan struct{})
	o := clientOption(func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		close(cancelled)
		return nil, ctx.Err()
	}, "127.0.0.1:1")
	o.Dialer.Timeout = time.Hour
	client := Client(o)
	_ = ping(client, slowStepTime/2)
	client.Close()
	select {
	case <-cancelled:
	case <-time.After(hangTimeout):
		t.Error("Close did not cancel the dial")
	}
}

// serveAsTwemproxy answers PING, and closes the connection on any other command.
func serveAsTwemproxy(conn net.Conn) {
	defer conn.Close()
	request := make([]byte, 1024)
	for {
		n, _ := conn.Read(request)
		if !strings.HasSuffix(string(request[:n]), "PING\r\n") {
			return
		}
		_, _ = conn.Write([]byte("+PONG\r\n"))
	}
}

func TestTwemproxyIsRefused(t *testing.T) {
	proxy := listen(t)
	go func() {
		for {
			conn, err := proxy.Accept()
			if err != nil {
				return
			}
			go serveAsTwemproxy(conn)
		}
	}()
	_, err := New([]valkey.ClientOption{{InitAddress: []string{proxy.Addr().String()}}},
		redlock.WithTTL(10*hangTimeout), redlock.WithNodeTimeout(hangTimeout))
	if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "closes the connection on INFO") {
		t.Fatal(err)
	}
}
