package goredis

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/testnode"
)

func TestLenderClosed(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no network") }
	const addr = "127.0.0.1:1"
	for name, lender := range map[string]redis.UniversalClient{
		"client":   redis.NewClient(&redis.Options{Addr: addr, Dialer: refuse}),
		"failover": redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{addr}, Dialer: refuse}),
		"cluster":  redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, Dialer: refuse}),
		"ring":     redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": addr}, Dialer: refuse}),
	} {
		client := adapt(t, struct{ redis.UniversalClient }{lender}, time.Second).(driver.Borrower)
		want(t, name+" is closed before Close", client.LenderClosed(), false)
		_ = lender.Close()
		want(t, name+" is closed after Close", client.LenderClosed(), true)
	}
}

func TestDropIdleEmptiesThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		program := redis.NewClient(testnode.New(t, testnode.Piped()).Options())
		client := adapt(t, program, time.Second).(*ownConnectionsClient)
		for range 2 {
			conns := []driver.Conn{client.Connect(), client.Connect()}
			for _, conn := range conns {
				_, err := send(t, conn, "ping")
				want(t, "ping", err, nil)
			}
			for _, conn := range conns {
				conn.Close(true)
			}
			want(t, "connections before", client.dedicatedClient.PoolStats().TotalConns, 2)
			client.DropIdle()
			want(t, "connections after", client.dedicatedClient.PoolStats().TotalConns, 0)
		}
	})
}
