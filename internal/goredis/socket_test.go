//go:build unix

package goredis

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// A reset frees the socket of a proxy, but also makes it discard the requests that it has not read.
func TestDuplicateResetsOnlyTheConnectionsThatItCloses(t *testing.T) {
	for name, c := range map[string]struct {
		end     func(*pooledSocket) error
		wantErr error
	}{
		"the client closes it": {end: (*pooledSocket).Close, wantErr: syscall.ECONNRESET},
		"the program exits":    {end: func(s *pooledSocket) error { return s.Conn.Close() }, wantErr: io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			addr := listener.Addr().String()
			program := redis.NewClient(&redis.Options{Addr: addr})
			defer program.Close()
			original := newOwnConnectionsClient(program, time.Minute, 0)
			defer original.Close()
			duplicate := original.Duplicate().(*ownConnectionsClient)
			defer duplicate.Close()

			conn, _ := duplicate.dial(t.Context(), "tcp", addr)
			proxySide, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer proxySide.Close()
			if err := c.end(conn.(*pooledSocket)); err != nil {
				t.Fatal(err)
			}
			if _, err := proxySide.Read(make([]byte, 1)); !errors.Is(err, c.wantErr) {
				t.Errorf("the proxy reads %v, want %v", err, c.wantErr)
			}
		})
	}
}
