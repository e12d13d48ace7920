package goredis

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
)

// answerAsSentinel names the master "master:1", and knows no other Sentinel.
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

// This test runs in real time, because a wait for a mutex of go-redis would stop the clock of a synctest bubble.
func TestDialLeavesASentinelWhoseHostHasVanished(t *testing.T) {
	t.Parallel()
	const dialTimeout = 300 * time.Millisecond
	for name, programDialsFirst := range map[string]bool{"slow time-out": false, "time-out that the pool remembers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			host, vanish := context.WithCancel(t.Context())
			defer vanish()
			var isChosen atomic.Bool
			program := redis.NewFailoverClient(&redis.FailoverOptions{
				MasterName: "m", SentinelAddrs: []string{"first:1", "second:1"},
				DialTimeout: dialTimeout, ReadTimeout: dialTimeout / 2, PoolSize: 2, DisableIdentity: true,
				Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
					if addr == "first:1" && host.Err() != nil || addr == "second:1" && !isChosen.Load() {
						limited, cancel := context.WithTimeout(ctx, dialTimeout)
						defer cancel()
						<-limited.Done()
						return nil, &net.OpError{Op: "dial", Err: context.DeadlineExceeded}
					}
					near, far := net.Pipe()
					if addr == "first:1" {
						context.AfterFunc(host, func() { _ = far.SetDeadline(time.Now()) }) // It falls silent.
					}
					go answerAsSentinel(far)
					return near, nil
				},
			})
			defer program.Close()
			d := newDialer(t.Context(), program.Options(), 50*time.Millisecond)
			awaitConnection(t, d)
			isChosen.Store(true)
			vanish()
			time.Sleep(50 * time.Millisecond)
			if programDialsFirst {
				for range 3 {
					_, _ = program.Options().Dialer(t.Context(), "tcp", userclient.FailoverAddr)
				}
			}
			awaitConnection(t, d)
		})
	}
}

func awaitConnection(t *testing.T, d *dialer) {
	t.Helper()
	for limit := time.Now().Add(10 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		conn, err := d.dialForRequest("tcp", userclient.FailoverAddr)
		if err == nil {
			_ = conn.Close()
			return
		}
		if time.Now().After(limit) {
			t.Fatal(err)
		}
	}
}
