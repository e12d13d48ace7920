package address

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

// startServer listens on a free loopback port, calls serve for each connection, and returns the address.
func startServer(t *testing.T, serve func(net.Conn)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	return listener.Addr().String()
}

// A TLS handshake may take two node timeouts.
func TestDialTimesOutAfterTwoNodeTimeouts(t *testing.T) {
	t.Parallel()
	const timeout = 100 * time.Millisecond
	a, err := Parse("rediss://" + startServer(t, func(net.Conn) { <-t.Context().Done() }))
	require.NoError(t, err)
	client := a.NewClient(timeout)
	defer client.Close()
	began := time.Now()
	conn, _ := client.Options().Dialer(t.Context(), "tcp", a.Name())
	_, err = conn.Write(nil)
	require.Equal(t, fmt.Sprint(err), errors.Is(err, context.DeadlineExceeded) && time.Since(began) >= 2*timeout, true)
}

// A Locker's dial timeout defaults to 5 s, to allow for a slow DNS lookup or Sentinel. It is never shorter than two
// node timeouts.
func TestDialTimeoutOfALocker(t *testing.T) {
	for text, dialTimeout := range map[string]time.Duration{
		"redis://h":                   5 * time.Second,
		"redis+sentinel://h/m":        5 * time.Second,
		"redis://h?dial_timeout=20s":  20 * time.Second,
		"redis://h?dial_timeout=0":    5 * time.Second,
		"redis://h?dial_timeout=10ms": 200 * time.Millisecond,
	} {
		a, err := Parse(text)
		require.Equal(t, text, err, nil)
		client := a.NewLockerClient(100 * time.Millisecond)
		require.Equal(t, text, client.Options().DialTimeout, dialTimeout)
		_ = client.Close()
	}
}

// If a server accepts the connection and then hangs, authentication fails long before the dial timeout.
func TestLoginUsesTheCommandTimeout(t *testing.T) {
	t.Parallel()
	a, err := Parse("redis://secret@" + startServer(t, func(net.Conn) { <-t.Context().Done() }) + "?dial_timeout=1m")
	require.NoError(t, err)
	client := a.NewLockerClient(20 * time.Millisecond)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*hangTimeout)
	defer cancel()
	began := time.Now()
	_, _ = client.Options().Dialer(ctx, "tcp", a.Name())
	require.Equal(t, "gave up early", time.Since(began) < hangTimeout, true)
}

// The dialer probes whether the server requires a password. If the server rejects the connection instead, the client
// must still see that error.
func TestRefusalReachesTheClient(t *testing.T) {
	t.Parallel()
	var closed atomic.Int32
	options, err := ParseOptions("redis://secret@" + startServer(t, func(conn net.Conn) {
		fmt.Fprint(conn, "-ERR max number of clients reached\r\n")
		_, _ = io.Copy(io.Discard, conn)
		closed.Add(1)
	}))
	require.NoError(t, err)
	conn, err := options.Dialer(t.Context(), "tcp", options.Addr)
	require.NoError(t, err)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(hangTimeout))
	line, _ := bufio.NewReader(conn).ReadString('\n')
	require.Equal(t, line, strings.Contains(line, "max number"), true)
	require.Eventually(t, hangTimeout, "the probe connection is closed", func() bool { return closed.Load() == 1 })
}

// A master's former address may have been reassigned, so the password is sent only to members with a known ID.
func TestOnlyMembersOfAClusterGetThePassword(t *testing.T) {
	t.Parallel()
	for _, login := range []string{"user:secret@", "secret@"} {
		for id, isMember := range map[string]bool{"id": true, "": false} {
			var gotPassword atomic.Bool
			addr := startServer(t, func(conn net.Conn) {
				reader := bufio.NewReader(conn)
				for words, err := readCommand(reader); err == nil; words, err = readCommand(reader) {
					if slices.Contains(words, "secret") {
						gotPassword.Store(true)
					}
					fmt.Fprint(conn, "-NOAUTH Authentication required.\r\n")
				}
			})
			a, err := Parse("redis+cluster://" + login + addr)
			require.NoError(t, err)
			client, slot := a.Cluster(hangTimeout).NewVoter(driver.HashSlot{})
			_, err = slot.Members.Ask(t.Context(), driver.Member{ID: id, Addr: addr})
			_ = client.Close()
			require.Equal(t, fmt.Sprint("refusal: ", err), err != nil && nodeerror.ServerReplied(err), true)
			require.Equal(t, fmt.Sprintf("%s is sent to the ID %q", login, id), gotPassword.Load(), isMember)
		}
	}
}
