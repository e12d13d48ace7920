package redlockrueidis

import (
	"fmt"
	"reflect"
	"sync/atomic"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
)

// maxWrapperDepth limits how deep newClosedCheck looks, because wrappers may refer to each other.
const maxWrapperDepth = 32

var errClientClosed = fmt.Errorf("%w: the client was closed: close it after the Locker, and make a new one", node.ErrClientConfig)

// newClosedCheck returns a function that reports whether the program has closed a client, or the one that it wraps.
//
// The library has no method for that, and a command would be traffic. So the function reads an unexported field, and
// reports false if there is none.
func newClosedCheck(client rueidis.Client) func() bool {
	for range maxWrapperDepth {
		value := reflect.Indirect(reflect.ValueOf(client))
		if value.Kind() != reflect.Struct {
			break
		}
		if value.Type().PkgPath() == reflect.TypeFor[rueidis.Client]().PkgPath() {
			return func() bool { return isStopped(client) }
		}
		client = wrappedClient(value)
	}
	return func() bool { return false }
}

// wrappedClient returns the client in the first field of a struct that has the type Client, or nil.
func wrappedClient(wrapper reflect.Value) rueidis.Client {
	if !wrapper.CanAddr() {
		addressable := reflect.New(wrapper.Type()).Elem()
		addressable.Set(wrapper)
		wrapper = addressable
	}
	for field, content := range wrapper.Fields() {
		if field.Type == reflect.TypeFor[rueidis.Client]() {
			return *(*rueidis.Client)(content.Addr().UnsafePointer())
		}
	}
	return nil
}

// isStopped reports whether a client of the library itself is closed.
func isStopped(client rueidis.Client) bool {
	if flag := stopFlagOf(client); flag != nil {
		return flag.Load() != 0
	}
	// A client with the option Standalone has no flag, and closes its members.
	members := client.Nodes()
	for _, member := range members {
		if flag := stopFlagOf(member); flag == nil || flag.Load() == 0 {
			return false
		}
	}
	return len(members) > 0
}

// stopFlagOf returns the field that Close sets to 1, or nil.
func stopFlagOf(client rueidis.Client) *atomic.Uint32 {
	value := reflect.Indirect(reflect.ValueOf(client))
	if value.Kind() != reflect.Struct {
		return nil
	}
	flag := value.FieldByName("stop")
	if !flag.CanAddr() || flag.Kind() != reflect.Uint32 && flag.Type() != reflect.TypeFor[atomic.Uint32]() {
		return nil
	}
	return (*atomic.Uint32)(flag.Addr().UnsafePointer())
}
