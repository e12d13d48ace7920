//go:build unix

package address

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

func TestClusterClientResetsAnUnresponsiveConnection(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	addr := listener.Addr().String()
	addresses, _ := ParseList([]string{"redis+cluster://" + addr + "?guard=best-effort&dial_timeout=200ms"})
	cluster := addresses[0].NewClusterClient(time.Millisecond)
	defer cluster.Close()
	client := cluster.Options().NewClient(&redis.Options{Addr: addr})
	if client.Ping(t.Context()).Err() == nil {
		t.Error("PING succeeded although the server never replied")
	}
	_ = client.Close()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	_ = server.SetDeadline(time.Now().Add(time.Minute)) // A leaked socket is reset by the garbage collector after two minutes.
	if _, err := io.ReadAll(server); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server reads %v, want a reset", err)
	}
}
