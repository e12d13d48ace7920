package userclient

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// ClosedCheck returns a function that reports whether the application has closed a Client, ClusterClient or Ring. Any
// other client counts as open, as does a client whose fields are unreadable.
//
// The only exported way is to run a command and look for redis.ErrClosed, but hooks would see each such command.
func ClosedCheck(client redis.UniversalClient) func() bool {
	value := reflect.ValueOf(client)
	switch client.(type) {
	case *redis.Client:
		return poolClosedCheck(fieldOf(value, "connPool"))
	case *redis.ClusterClient:
		return guardedClosedCheck(fieldOf(value, "nodes"))
	case *redis.Ring:
		return guardedClosedCheck(fieldOf(value, "sharding"))
	}
	return neverClosed
}

func neverClosed() bool { return false }

// poolClosedCheck is ClosedCheck for a connection pool, whose flag has a different type in older versions.
func poolClosedCheck(pool reflect.Value) func() bool {
	if flag := addressOfField[atomic.Uint32](pool, "_closed"); flag != nil {
		return func() bool { return flag.Load() != 0 }
	}
	if flag := addressOfField[uint32](pool, "_closed"); flag != nil {
		return func() bool { return atomic.LoadUint32(flag) != 0 }
	}
	return neverClosed
}

// guardedClosedCheck is ClosedCheck for a struct whose field mu guards its field closed.
func guardedClosedCheck(owner reflect.Value) func() bool {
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
