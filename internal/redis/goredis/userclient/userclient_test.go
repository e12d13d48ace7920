package userclient

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	_ "github.com/quorumlock/redlock/internal/test/nodns"
)

// If go-redis changed this address, the safety rules for Sentinel would be disabled silently.
func TestGoRedisMarksClientsOfSentinelByFailoverAddr(t *testing.T) {
	options := &redis.UniversalOptions{MasterName: "m", Addrs: []string{"127.0.0.1:1"}}
	for _, client := range []redis.UniversalClient{redis.NewFailoverClient(options.Failover()), redis.NewUniversalClient(options)} {
		if addr := client.(*redis.Client).Options().Addr; addr != FailoverAddr {
			t.Errorf("go-redis %s gives the address %q, want %q", redis.Version(), addr, FailoverAddr)
		}
		_ = client.Close()
	}
}

// suffixHook appends itself to the address of a dial, and hides the type of the connection.
type suffixHook string

func (suffixHook) ProcessHook(redis.ProcessHook) redis.ProcessHook { return nil }
func (suffixHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return nil
}

func (h suffixHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := next(ctx, network, addr+string(h))
		return struct{ net.Conn }{conn}, err
	}
}

func TestHooksAreFoundInTheirOrder(t *testing.T) {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer client.Close()
	var added []redis.Hook
	for _, next := range []suffixHook{"a", "b", "c"} {
		if hooks, ok := Hooks(client), CanReadHooks(client); !ok || !slices.Equal(hooks, added) {
			t.Fatalf("go-redis %s: got %v, %v, want %v", redis.Version(), hooks, ok, added)
		}
		client.AddHook(next)
		added = append(added, next)
	}
}

// Despite WithoutHooks, the first dial and the dial after a failure (the third dial fails) run the hooks. The hook
// appends "hooked" to the address.
func TestDialSkipsHooksOnlyWhileThePlainDialerWorks(t *testing.T) {
	var dialed []string
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		dialed = append(dialed, addr)
		if len(dialed) == 3 {
			return nil, io.EOF
		}
		return new(tunnelConn), nil
	}
	hooked := Dialer(&redis.Options{Dialer: dial}, []redis.Hook{suffixHook("hooked")})
	for range 4 {
		_, _ = hooked(driver.WithoutHooks(t.Context()), "tcp", "")
	}
	if want := []string{"hooked", "", "", "hooked"}; !slices.Equal(dialed, want) {
		t.Errorf("dialed %q, want %q", dialed, want)
	}
}

// tunnelConn refuses deadlines, and records a reset.
type tunnelConn struct {
	net.Conn
	isReset bool
}

func (*tunnelConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (*tunnelConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }

func (c *tunnelConn) SetLinger(seconds int) error {
	c.isReset = seconds == 0
	return nil
}

func TestDialerRunsHooksAndAddsDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, server := net.Pipe()
		tunnel := &tunnelConn{Conn: near}
		var dialedAddr string
		dial := func(_ context.Context, _, addr string) (net.Conn, error) {
			dialedAddr = addr
			return tunnel, nil
		}
		client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: dial, ReadTimeout: -2})
		defer client.Close()
		conn, err := Dialer(client.Options(), []redis.Hook{suffixHook("a"), suffixHook("b")})(t.Context(), "tcp", "host-")
		if err != nil || dialedAddr != "host-ab" {
			t.Fatalf("dialed %q: %v", dialedAddr, err)
		}
		defer conn.Close()
		requireErrorIs := func(step string, got, want error) {
			t.Helper()
			if !errors.Is(got, want) {
				t.Fatalf("%s: got %v, want %v", step, got, want)
			}
		}

		buffer := make([]byte, 1)
		requireErrorIs("setting a deadline", conn.SetReadDeadline(time.Now().Add(time.Second)), nil)
		_, err = conn.Read(buffer)
		requireErrorIs("a read from an unresponsive server", err, os.ErrDeadlineExceeded)

		// A subscription continues to read after a timeout.
		go io.WriteString(server, "x")
		requireErrorIs("removing the deadline", conn.SetReadDeadline(time.Time{}), nil)
		_, err = conn.Read(buffer)
		requireErrorIs("a later read", err, nil)

		requireErrorIs("setting a deadline", conn.SetWriteDeadline(time.Now().Add(time.Second)), nil)
		_, err = conn.Write(buffer)
		requireErrorIs("a write that the tunnel does not accept", err, os.ErrDeadlineExceeded)

		driver.ResetOnClose(conn)
		if !tunnel.isReset {
			t.Error("the reset has not reached the socket")
		}

		_ = server.Close()
		synctest.Wait()
		requireErrorIs("a deadline after the server has closed", conn.SetWriteDeadline(time.Time{}), io.EOF)
	})
}
