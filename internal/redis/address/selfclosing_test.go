package address

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// rejectUntilClosed answers every request of one connection with reply, and returns the error that ends the connection.
func rejectUntilClosed(listener net.Listener, reply string) error {
	conn, err := listener.Accept()
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(hangTimeout))
	request := make([]byte, 1024)
	for {
		if _, err := conn.Read(request); err != nil {
			return err
		}
		_, _ = io.WriteString(conn, reply)
	}
}

// This test is not parallel, because a garbage collection caused by other tests would close a leaked socket.
func TestWholeClusterClosesSocketAfterFailedSetup(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for name, c := range map[string]struct {
		credentials, query, reply, wantErr string
		usesTLS                            bool
	}{
		"wrong password over TLS": {usesTLS: true, credentials: ":secret@", reply: "-WRONGPASS invalid\r\n", wantErr: "WRONGPASS"},
		"wrong password":          {credentials: ":secret@", reply: "-WRONGPASS invalid\r\n", wantErr: "WRONGPASS"},
		"forbidden client name":   {query: "&client_name=app", reply: "-NOPERM denied\r\n", wantErr: "NOPERM"},
		"unresponsive server":     {query: "&dial_timeout=200ms", wantErr: "timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			scheme := "redis+cluster://"
			if c.usesTLS {
				certified := httptest.NewTLSServer(http.NotFoundHandler()) // Only its certificate is used.
				certified.Close()
				listener = tls.NewListener(listener, certified.TLS)
				scheme = "rediss+cluster://"
				c.query += "&skip_verify=true"
			}
			ended := make(chan error, 1)
			go func() { ended <- rejectUntilClosed(listener, c.reply) }()

			addr := listener.Addr().String()
			address, err := Parse(scheme + c.credentials + addr + "?guard=best-effort" + c.query)
			if err != nil {
				t.Fatal(err)
			}
			cluster := address.NewClusterClient(time.Millisecond)
			defer cluster.Close()
			client := cluster.Options().NewClient(&redis.Options{Addr: addr})
			defer client.Close()
			if err := client.Ping(t.Context()).Err(); err == nil || !strings.Contains(err.Error(), c.wantErr) {
				t.Fatalf("got %v, want %s", err, c.wantErr)
			}
			if errors.Is(<-ended, os.ErrDeadlineExceeded) {
				t.Errorf("go-redis %s: the socket is still open", redis.Version())
			}
		})
	}
}
