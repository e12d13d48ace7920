// Package userclient inspects an application's go-redis client where go-redis has no API: its hooks, how it dials, whether
// it follows Sentinel, whether it is closed, and which client a wrapper contains.
//
// No other package accesses unexported fields of go-redis. If a later version changes such a field, the functions here
// fall back to a default. [CheckHookFields] reports the only default that is unsafe.
package userclient

import (
	"fmt"
	"reflect"

	"github.com/redis/go-redis/v9"
)

// FailoverAddr is the address that go-redis gives to a client that follows a Sentinel. It is the only sign of such a
// client, and switches the rules for Sentinel on.
const FailoverAddr = "FailoverClient"

// CheckHookFields returns an error if the client's hooks are unreadable. client must be a non-nil result of [Unwrap].
func CheckHookFields(client redis.UniversalClient) error {
	// An AutoPipeliner is the result of Unwrap only if its client, which has the hooks, is unreadable.
	name := TypeName(client)
	if name == "" || (name != autoPipeliner && CanReadHooks(client)) {
		return nil
	}
	return fmt.Errorf("failed to inspect a %T from go-redis %s: cannot read the hooks (a DialHook or key prefix may be skipped, "+
		"so a lock could have two holders): upgrade redlock, downgrade go-redis, or use redlock.Open", client, redis.Version())
}

// fieldOf returns a field of the struct to which value leads, or the zero Value if there is none.
func fieldOf(value reflect.Value, name string) reflect.Value {
	for value.Kind() == reflect.Interface || value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	if value.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	declared, exists := value.Type().FieldByName(name)
	if !exists {
		return reflect.Value{}
	}
	field, _ := value.FieldByIndexErr(declared.Index) // A nil embedded pointer yields the zero Value.
	return field
}

// addressOfField returns nil unless the struct to which owner leads has a field of this name and type.
func addressOfField[T any](owner reflect.Value, name string) *T {
	field := fieldOf(owner, name)
	if !field.CanAddr() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}
