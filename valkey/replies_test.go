// Code generated from ../rueidis/replies_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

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

const farewell = "-ERR the server is shutting down\r\n"

// cannedConn reads from a fixed stream, at most readSize bytes at a time.
type cannedConn struct {
	sink
	stream   io.Reader
	readSize int
}

func (c cannedConn) Read(buffer []byte) (int, error) {
	return c.stream.Read(buffer[:min(c.readSize, len(buffer))])
}

func TestStreamEndsBeforeUnsolicitedReply(t *testing.T) {
	replies := []string{
		"+OK\r\n", "-ERR 12\r\n", ":-7\r\n", "$-1\r\n", "*-1\r\n", "*0\r\n", "$0\r\n\r\n", "%1\r\n+a\r\n:1\r\n",
		"*2\r\n*2\r\n:1\r\n$-1\r\n$10\r\n\r\n*3\r\n-a\r\n\r\n",
	}
	commands := strings.Repeat("*2\r\n$3\r\nGET\r\n$4\r\n*1\r\n\r\n", len(replies))
	want := strings.Join(replies, "")
	for size := 1; size <= len(commands); size++ {
		conn := &replyLimitConn{Conn: cannedConn{stream: strings.NewReader(want + farewell), readSize: size}}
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

// farewellConn puts an error of the server before the end of the stream.
type farewellConn struct {
	net.Conn
	signalClosed func()
}

func (c farewellConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	if err != nil {
		return copy(buffer, farewell), nil
	}
	return n, nil
}

func (c farewellConn) Close() error {
	c.signalClosed()
	return c.Conn.Close()
}

// The library panics if it reads a reply while no command waits for one.
func TestUnsolicitedErrorOnIdleConnection(t *testing.T) {
	server := redlocktest.New(t, 1).Node(0)
	closed := make(chan struct{})
	signalClosed := sync.OnceFunc(func() { close(closed) })
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return farewellConn{Conn: conn, signalClosed: signalClosed}, err
	}
	c := Client(option(dial, server.Addr()))
	defer c.Close()
	conn := c.Connect()
	defer conn.Close(false)
	ctx, cancel := context.WithTimeout(t.Context(), ample)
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
