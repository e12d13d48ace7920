// Package userclient finds out about a program's go-redis client what go-redis has no method for: whether it follows
// Sentinel, which hooks it has, and how it dials. All of that rests on details of go-redis, so the gate also runs the
// tests of this package with the newest version.
package userclient

import "reflect"

// FailoverAddr is the address that go-redis gives to a client that follows a Sentinel. It is the only sign of such a
// client, and switches the rules for Sentinel on.
const FailoverAddr = "FailoverClient"

// Field returns a field of the struct to which value leads, or the zero Value if there is none.
func Field(value reflect.Value, name string) reflect.Value {
	for value.Kind() == reflect.Interface || value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	if value.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return value.FieldByName(name)
}
