//go:build unix

package address

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

func TestClientOfAWholeClusterResetsASilentConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	addr := listener.Addr().String()
	addresses, _ := ParseList([]string{"redis+cluster://" + addr + "?guard=best-effort"})
	client := addresses[0].cluster(200*time.Millisecond, time.Minute).NewClient(addr)
	if client.Ping(t.Context()).Err() == nil {
		t.Error("a silent server has answered")
	}
	_ = client.Close()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if _, err := io.ReadAll(server); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server reads %v, want a reset", err)
	}
}
