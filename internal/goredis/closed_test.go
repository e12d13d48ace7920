package goredis

import (
	"reflect"
	"sync"
	"testing"
)

// A later go-redis may rename or change the unexported fields. Its clients must then count as open.
func TestClientWithUnknownFieldsCountsAsOpen(t *testing.T) {
	type known struct {
		mu     sync.RWMutex
		closed bool
	}
	type otherMutex struct {
		mu     sync.Mutex
		closed bool
	}
	type otherFlag struct {
		mu     sync.RWMutex
		closed uint8
	}
	isClosed := func(owner reflect.Value) bool { return newGuardedClosedCheck(owner)() }
	want(t, "the known fields", isClosed(reflect.ValueOf(&known{mu: sync.RWMutex{}, closed: true})), true)
	want(t, "another mutex", isClosed(reflect.ValueOf(&otherMutex{mu: sync.Mutex{}, closed: true})), false)
	want(t, "another flag", isClosed(reflect.ValueOf(&otherFlag{mu: sync.RWMutex{}, closed: 1})), false)
	want(t, "no fields", isClosed(reflect.ValueOf(new(struct{}))), false)
	want(t, "no struct", isClosed(reflect.Value{}), false)
	want(t, "a client of another type", newClosedCheck(unexportedWrapper{})(), false)
}
