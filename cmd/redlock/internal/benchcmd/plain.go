package benchcmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
)

// compareAndDelete is the usual script that releases a lock on one node.
var compareAndDelete = redis.NewScript(
	`if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`)

// plainLock is the baseline of the comparison: SET with NX and an expiry on one node, released by compareAndDelete.
type plainLock struct {
	nodeName string
	ttl      time.Duration
	keys     [maxCallers]string
	// connections has one entry for each caller if the server has room, so that sharing does not slow the baseline
	// down.
	connections []plainConnection
}

// plainConnection is a client that one caller uses at a time, so it opens only one connection.
type plainConnection struct {
	mu     sync.Mutex
	client redis.UniversalClient
}

// newPlainLock returns a plain lock on one node of a fleet, whose cleanup also covers its keys.
func newPlainLock(ctx context.Context, fleet *privateFleet, n connect.Node) *plainLock {
	timeout := fleet.flags.plainTimeout()
	p := &plainLock{nodeName: n.Name(), ttl: fleet.flags.TTL}
	for caller := range p.keys {
		p.keys[caller] = fleet.lockKey(n, plainLockName(caller))
	}
	p.connections = make([]plainConnection, connectionLimit(ctx, n, timeout))
	for i := range p.connections {
		p.connections[i].client = n.NewPlainClient(timeout)
	}
	return p
}

// connectionLimit returns how many connections the plain lock may open. It leaves half of the server's free connections
// to applications, which lose their locks if they cannot reconnect.
func connectionLimit(ctx context.Context, n connect.Node, timeout time.Duration) int {
	client := n.NewPlainClient(timeout)
	defer client.Close()
	info := redis.NewInfoCmd(ctx, "info", "clients")
	_ = client.Process(ctx, info) // A failure leaves the fields empty.
	allowed, allowedErr := strconv.Atoi(info.Item("Clients", "maxclients"))
	used, usedErr := strconv.Atoi(info.Item("Clients", "connected_clients"))
	if allowedErr != nil || usedErr != nil {
		return maxCallers // Proxies and Redis 6.0 do not report a limit.
	}
	return max(1, min((allowed-used)/2, maxCallers))
}

// cycle is the [cycleFunc] of the plain lock.
func (p *plainLock) cycle(ctx context.Context, caller int) (time.Duration, error) {
	connection := &p.connections[caller%len(p.connections)]
	key := p.keys[caller]
	began := time.Now()
	connection.mu.Lock()
	defer connection.mu.Unlock()
	value := rand.Text()
	err := connection.client.SetArgs(ctx, key, value, redis.SetArgs{Mode: "NX", TTL: p.ttl}).Err()
	took := time.Since(began)
	if err == nil {
		err = compareAndDelete.Run(ctx, connection.client, []string{key}, value).Err()
	}
	if err != nil {
		return took, fmt.Errorf("redlock: plain SET NX lock on node %s: %w", p.nodeName, err)
	}
	return took, nil
}

func (p *plainLock) close() {
	for i := range p.connections {
		_ = p.connections[i].client.Close()
	}
}
