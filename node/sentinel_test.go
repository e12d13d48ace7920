package node_test

// These tests run in real time, because a wait for a mutex of go-redis would stop the clock of a synctest bubble.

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

	"github.com/quorumlock/redlock/redlocktest"
)

// fixedMasterSentinel names the master "127.0.0.1:1" after its latency, unless it hangs.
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

// By itself go-redis would ask the Sentinel that hangs for ever, because each dial ends with a context error.
func TestMasterIsReachedWhileASentinelHangs(t *testing.T) {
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
			near, far := net.Pipe()
			go sentinels[addr].serve(far)
			return near, nil
		},
	})
	defer client.Close()
	if err := client.Ping(t.Context()).Err(); err != nil { // go-redis chooses the Sentinel that answers first.
		t.Fatal(err)
	}
	sentinels["127.0.0.1:2"].hangs.Store(true)
	awaitGrant(t, newNodeOf(t, client), 30*time.Second)
}

// A dial to a master that has vanished hangs until its time-out. It must not delay the dial to the new master.
func TestNewMasterIsReachedWhileADialToTheOldOneHangs(t *testing.T) {
	t.Parallel()
	newMaster := redlocktest.New(t, 1).Node(0)
	var masterDials atomic.Int32
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "master",
		SentinelAddrs: []string{"127.0.0.1:2"},
		DialTimeout:   time.Minute,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "127.0.0.1:2" {
				near, far := net.Pipe()
				go new(fixedMasterSentinel).serve(far)
				return near, nil
			}
			if masterDials.Add(1) == 1 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return new(net.Dialer).DialContext(ctx, network, newMaster.Addr())
		},
	})
	defer client.Close()
	awaitGrant(t, newNodeOf(t, client), 20*time.Second)
}
