package goredis

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/driver"
)

// DropIdle implements driver.IdleDropper.
func (c *ownConnectionsClient) DropIdle() {
	// go-redis cannot empty a pool without closing it for good, but it closes a socket after a time-out. So each of
	// these commands is made to time out, before anything is written.
	expired := driver.WithPassiveDeadline(context.Background(), time.Unix(1, 0))
	for range poolSize {
		if c.dedicatedClient.PoolStats().IdleConns == 0 {
			break
		}
		_ = c.dedicatedClient.Ping(expired).Err()
	}
	if c.credentials != nil {
		c.credentials.close() // The next connection subscribes again.
	}
}

// newClosedCheck returns a function that reports whether the program has closed a client of go-redis. Like
// closedFlagOf it reads unexported fields, and reports false if go-redis lacks them.
func newClosedCheck(client redis.UniversalClient) func() bool {
	switch inner := client.(type) {
	case *redis.Client:
		flag := closedFlagOf(inner)
		return func() bool { return flag.Load() != 0 }
	case *redis.ClusterClient:
		return newGuardedClosedCheck(fieldOf(reflect.ValueOf(inner), "nodes"))
	case *redis.Ring:
		return newGuardedClosedCheck(fieldOf(reflect.ValueOf(inner), "sharding"))
	}
	return neverClosed
}

// newGuardedClosedCheck is newClosedCheck for a struct whose field mu guards its field closed.
func newGuardedClosedCheck(owner reflect.Value) func() bool {
	mu := addressOfField[sync.RWMutex](owner, "mu")
	closed := addressOfField[bool](owner, "closed")
	if mu == nil || closed == nil {
		return neverClosed
	}
	return func() bool {
		mu.RLock()
		defer mu.RUnlock()
		return *closed
	}
}

func neverClosed() bool { return false }

// addressOfField returns nil unless the struct to which owner leads has a field of this name and type.
func addressOfField[T any](owner reflect.Value, name string) *T {
	field := fieldOf(owner, name)
	if !field.CanAddr() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}
