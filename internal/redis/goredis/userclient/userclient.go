// Package userclient inspects an application's go-redis client where go-redis has no API: its hooks, how it dials, whether
// it follows Sentinel, whether it is closed, and which client a wrapper contains.
//
// No other package accesses unexported fields of go-redis. If a later version changes such a field, the functions here
// fall back to a default, and [CheckFields] reports the consequences.
package userclient

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/redis/go-redis/v9"
)

// FailoverAddr is the address that go-redis gives to a client that follows a Sentinel. It is the only sign of such a
// client, and switches the rules for Sentinel on.
const FailoverAddr = "FailoverClient"

// CheckFields returns an error if this package cannot access an unexported field that it needs. client must be a non-nil
// result of [Unwrap].
func CheckFields(client redis.UniversalClient) error {
	var unreadable []string
	switch TypeName(client) {
	case "":
		return nil
	case autoPipeliner:
		unreadable = append(unreadable, "the underlying client (its hooks and topology are not checked)")
	default:
		if !CanReadHooks(client) {
			unreadable = append(unreadable, "the hooks (a DialHook or key prefix may be skipped, so a lock can have two holders)")
		}
		if findClosedCheck(client) == nil {
			unreadable = append(unreadable, "the closed state (closing the client does not stop the Locker)")
		}
	}
	if len(unreadable) == 0 {
		return nil
	}
	return fmt.Errorf("failed to inspect a %T from go-redis %s: cannot read %s: upgrade redlock, or downgrade go-redis",
		client, redis.Version(), strings.Join(unreadable, " or "))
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
