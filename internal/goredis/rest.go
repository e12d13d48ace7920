package goredis

import (
	"reflect"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/goredis/userclient"
)

// DropIdle implements driver.IdleDropper.
func (c *ownConnectionsClient) DropIdle() {
	c.pool.dropIdle()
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
		return newGuardedClosedCheck(userclient.Field(reflect.ValueOf(inner), "nodes"))
	case *redis.Ring:
		return newGuardedClosedCheck(userclient.Field(reflect.ValueOf(inner), "sharding"))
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
	field := userclient.Field(owner, name)
	if !field.CanAddr() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}
