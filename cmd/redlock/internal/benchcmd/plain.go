package benchcmd

import (
	"context"
	"crypto/rand"
	"fmt"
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
	// clients has one client for each caller, so that waiting for a pooled connection does not slow the baseline down.
	clients [maxCallers]redis.UniversalClient
	keys    [maxCallers]string
}

// newPlainLock returns a plain lock on one node of a fleet, whose cleanup also covers its keys.
func newPlainLock(fleet *privateFleet, n connect.Node) *plainLock {
	p := &plainLock{nodeName: n.Name(), ttl: fleet.flags.TTL}
	for caller := range maxCallers {
		p.clients[caller] = n.NewPlainClient(fleet.flags.plainTimeout())
		p.keys[caller] = fleet.lockKey(n, plainLockName(caller))
	}
	return p
}

// cycle is the [cycleFunc] of the plain lock.
func (p *plainLock) cycle(ctx context.Context, caller int) (time.Duration, error) {
	client := p.clients[caller]
	key := p.keys[caller]
	began := time.Now()
	value := rand.Text()
	err := client.SetArgs(ctx, key, value, redis.SetArgs{Mode: "NX", TTL: p.ttl}).Err()
	took := time.Since(began)
	if err == nil {
		err = compareAndDelete.Run(ctx, client, []string{key}, value).Err()
	}
	if err != nil {
		return took, fmt.Errorf("redlock: plain SET NX lock on node %s: %w", p.nodeName, err)
	}
	return took, nil
}

func (p *plainLock) close() {
	for _, client := range p.clients {
		_ = client.Close()
	}
}
