package goredis

import (
	"reflect"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/goredis/userclient"
)

// closedFlagOf returns the flag that go-redis sets to 1 when the program closes its client.
//
// go-redis has no method for that, so the flag is an unexported field of the connection pool. The only exported way is
// to run a command and look for redis.ErrClosed, but the program's hooks would see each such command fail. If a later
// version of go-redis lacks the field, the result is a flag that is never set, and the node goes on working over its own
// connections.
func closedFlagOf(client *redis.Client) *atomic.Uint32 {
	flag := userclient.Field(userclient.Field(reflect.ValueOf(client), "connPool"), "_closed")
	// Older versions have a uint32 that they access atomically. An atomic.Uint32 is nothing else.
	if flag.CanAddr() && (flag.Kind() == reflect.Uint32 || flag.Type() == reflect.TypeFor[atomic.Uint32]()) {
		return (*atomic.Uint32)(flag.Addr().UnsafePointer())
	}
	return new(atomic.Uint32)
}
