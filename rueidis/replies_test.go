package redlockrueidis

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

const shutdownError = "-ERR the server is shutting down\r\n"

// cannedConn reads from a fixed stream, at most readSize bytes at a time.
type cannedConn struct {
	discardConn
	stream   io.Reader
	readSize int
}

func (c cannedConn) Read(buffer []byte) (int, error) {
	return c.stream.Read(buffer[:min(c.readSize, len(buffer))])
}

// replyLimitConn passes on one reply per written command. At the first extra reply, and on every later read, it returns
// errUnsolicitedReply. The result must not depend on how the streams are split into reads and writes.
func TestStreamEndsBeforeUnsolicitedReply(t *testing.T) {
	replies := []string{
		"+OK\r\n", "-ERR 12\r\n", ":-7\r\n", "$-1\r\n", "*-1\r\n", "*0\r\n", "$0\r\n\r\n", "%1\r\n+a\r\n:1\r\n",
		"*2\r\n*2\r\n:1\r\n$-1\r\n$10\r\n\r\n*3\r\n-a\r\n\r\n",
	}
	commands := strings.Repeat("*2\r\n$3\r\nGET\r\n$4\r\n*1\r\n\r\n", len(replies))
	want := strings.Join(replies, "")
	for size := 1; size <= len(commands); size++ {
		conn := &replyLimitConn{Conn: cannedConn{stream: strings.NewReader(want + shutdownError), readSize: size}}
		for start := 0; start < len(commands); start += size {
			_, _ = conn.Write([]byte(commands[start:min(start+size, len(commands))]))
		}
		for _, want := range []string{want, ""} {
			got, err := io.ReadAll(conn)
			if string(got) != want || !errors.Is(err, errUnsolicitedReply) {
				t.Fatalf("in pieces of %d bytes: got %q and %v, want %q", size, got, err, want)
			}
		}
	}
}

// shutdownErrorConn returns shutdownError as data when the underlying connection is closed or fails.
type shutdownErrorConn struct {
	net.Conn
	signalClosed func()
}

func (c shutdownErrorConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	if err != nil {
		return copy(buffer, shutdownError), nil
	}
	return n, nil
}

func (c shutdownErrorConn) Close() error {
	c.signalClosed()
	return c.Conn.Close()
}

// A server may send an error before closing an idle connection. The client library panics on a reply without a pending
// command, so the adapter must report a closed connection instead.
func TestUnsolicitedErrorOnIdleConnection(t *testing.T) {
	server := redlocktest.New(t, 1).Node(0)
	closed := make(chan struct{})
	signalClosed := sync.OnceFunc(func() { close(closed) })
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return shutdownErrorConn{Conn: conn, signalClosed: signalClosed}, err
	}
	c := Client(clientOption(dial, server.Addr()))
	defer c.Close()
	conn := c.Connect()
	defer conn.Close(false)
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	get := func() error { return conn.Do(ctx, [][]any{{"GET", "k"}}, make([]node.Result, 1)) }
	if err := get(); err != nil {
		t.Fatal(err)
	}

	server.CloseConnections()
	select {
	case <-closed:
	case <-ctx.Done():
		t.Fatal("the connection stays open")
	}
	if err := get(); !nodeerror.IsClosedByServer(err) {
		t.Errorf("got %v, want the error of a connection that the server has closed", err)
	}
}
