package dialer

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// answerAsSentinel reports "master:1" as the master, and reports no other Sentinels.
func answerAsSentinel(conn net.Conn) {
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		switch strings.ToLower(lines.Text()) {
		case "hello", "client", "sentinels":
			go io.WriteString(conn, "-ERR unknown command\r\n")
		case "get-master-addr-by-name":
			go io.WriteString(conn, "*2\r\n+master\r\n+1\r\n")
		}
	}
}

// The client uses the first Sentinel until that host becomes unreachable, and must then switch to the second. The test
// runs in real time, because waiting for a go-redis mutex would stop the clock of a synctest bubble.
func TestDialSwitchesFromAnUnreachableSentinel(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	const dialTimeout = 300 * time.Millisecond
	for name, appDialsFirst := range map[string]bool{"slow timeout": false, "timeout that the pool remembers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			host, stopHost := context.WithCancel(t.Context())
			defer stopHost()
			var isFirstChosen atomic.Bool
			appClient := redis.NewFailoverClient(&redis.FailoverOptions{
				MasterName: "m", SentinelAddrs: []string{"first:1", "second:1"},
				DialTimeout: dialTimeout, ReadTimeout: dialTimeout / 2, PoolSize: 2, DisableIdentity: true,
				Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
					if addr == "first:1" && host.Err() != nil || addr == "second:1" && !isFirstChosen.Load() {
						limited, cancel := context.WithTimeout(ctx, dialTimeout)
						defer cancel()
						<-limited.Done()
						return nil, &net.OpError{Op: "dial", Err: context.DeadlineExceeded}
					}
					near, far := net.Pipe()
					if addr == "first:1" {
						context.AfterFunc(host, func() { _ = far.SetDeadline(time.Now()) }) // The Sentinel stops responding.
					}
					go answerAsSentinel(far)
					return near, nil
				},
			})
			defer appClient.Close()
			d := New(t.Context(), appClient.Options(), 50*time.Millisecond)
			waitForConnection(t, d)
			isFirstChosen.Store(true)
			stopHost()
			time.Sleep(50 * time.Millisecond)
			if appDialsFirst {
				for range 3 {
					_, _ = appClient.Options().Dialer(t.Context(), "tcp", userclient.FailoverAddr)
				}
			}
			waitForConnection(t, d)
		})
	}
}

// waitForConnection dials every 200 ms until a dial succeeds, and fails the test after 10 s.
func waitForConnection(t *testing.T, d *Dialer) {
	t.Helper()
	for limit := time.Now().Add(10 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		conn, err := d.DialForRequest("tcp", userclient.FailoverAddr)
		if err == nil {
			_ = conn.Close()
			return
		}
		if time.Now().After(limit) {
			t.Fatal(err)
		}
	}
}
