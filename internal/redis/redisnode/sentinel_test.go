package redisnode_test

// These tests run in real time, because blocking on a go-redis mutex would stop the clock of a synctest bubble.

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// fixedMasterSentinel is a fake Sentinel that reports "127.0.0.1:1" as the master after latency, unless hangs is set.
type fixedMasterSentinel struct {
	latency time.Duration
	hangs   atomic.Bool
}

func (s *fixedMasterSentinel) serve(conn net.Conn) {
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		var wordCount int
		_, _ = fmt.Sscanf(lines.Text(), "*%d", &wordCount)
		var command strings.Builder
		for range 2 * wordCount { // Each word follows a line with its length.
			lines.Scan()
			command.WriteString(lines.Text())
		}
		if s.hangs.Load() {
			continue
		}
		reply := "-ERR unknown command\r\n"
		switch {
		case strings.Contains(command.String(), "get-master-addr-by-name"):
			time.Sleep(s.latency)
			reply = "*2\r\n+127.0.0.1\r\n+1\r\n"
		case strings.Contains(command.String(), "sentinels"):
			reply = "*0\r\n"
		case strings.Contains(command.String(), "subscribe"), strings.Contains(command.String(), "ping"):
			continue
		}
		_, _ = io.WriteString(conn, reply)
	}
}

// The node must switch to the second Sentinel when the first hangs. On its own, go-redis would keep querying the first,
// because each dial fails with a context error.
func TestMasterIsReachedWhileASentinelHangs(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	master := redlocktest.New(t, 1, redlocktest.Piped()).Node(0)
	sentinels := map[string]*fixedMasterSentinel{"127.0.0.1:2": {}, "127.0.0.1:3": {latency: 50 * time.Millisecond}}
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "master",
		SentinelAddrs: []string{"127.0.0.1:2", "127.0.0.1:3"},
		DialTimeout:   time.Second,
		ReadTimeout:   time.Second,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			if sentinels[addr] == nil {
				return master.Options().Dialer(ctx, network, addr)
			}
			clientConn, serverConn := net.Pipe()
			go sentinels[addr].serve(serverConn)
			return clientConn, nil
		},
	})
	defer client.Close()
	if err := client.Ping(t.Context()).Err(); err != nil { // go-redis chooses the Sentinel that answers first.
		t.Fatal(err)
	}
	sentinels["127.0.0.1:2"].hangs.Store(true)
	waitForGrant(t, newNode(t, client), 30*time.Second)
}

// A dial to an unreachable master hangs until it times out. It must not delay the dial to the new master.
func TestNewMasterIsReachedWhileADialToTheOldOneHangs(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	newMaster := redlocktest.New(t, 1).Node(0)
	var masterDials atomic.Int32
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "master",
		SentinelAddrs: []string{"127.0.0.1:2"},
		DialTimeout:   time.Minute,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "127.0.0.1:2" {
				clientConn, serverConn := net.Pipe()
				go new(fixedMasterSentinel).serve(serverConn)
				return clientConn, nil
			}
			if masterDials.Add(1) == 1 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return new(net.Dialer).DialContext(ctx, network, newMaster.Addr())
		},
	})
	defer client.Close()
	waitForGrant(t, newNode(t, client), 20*time.Second)
}
