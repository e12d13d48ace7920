package goredis

import (
	"reflect"

	"github.com/redis/go-redis/v9"
)

// maxWrappers limits the depth to which Unwrap looks, because wrappers may refer to each other.
const maxWrappers = 32

// Unwrap returns the go-redis client that carries the commands of client. It looks through a
// redis.AutoPipeliner and through the program's own structs, at any depth. Of a struct it
// takes the embedded client, or else the only field that holds one. A client that it cannot
// look into is returned itself.
func Unwrap(client redis.UniversalClient) redis.UniversalClient {
	for range maxWrappers {
		inner := wrappedBy(client)
		if inner == nil {
			break
		}
		client = inner
	}
	return client
}

// wrappedBy returns the client that is directly inside wrapper, or nil.
func wrappedBy(wrapper redis.UniversalClient) redis.UniversalClient {
	value := reflect.Indirect(reflect.ValueOf(wrapper))
	if value.Kind() != reflect.Struct {
		return nil
	}
	// The other types of go-redis choose their servers themselves, whatever clients they hold.
	pipeliner := reflect.TypeFor[redis.AutoPipeliner]()
	if value.Type().PkgPath() == pipeliner.PkgPath() && value.Type() != pipeliner {
		return nil
	}
	if !value.CanAddr() {
		addressable := reflect.New(value.Type()).Elem()
		addressable.Set(value)
		value = addressable
	}
	var named []redis.UniversalClient
	for field, content := range value.Fields() {
		inner := clientIn(content)
		if inner == nil {
			continue
		}
		if field.Anonymous {
			return inner
		}
		named = append(named, inner)
	}
	if len(named) != 1 {
		return nil
	}
	return named[0]
}

// clientIn returns the client that an addressable field holds, or nil. It reads only fields
// whose type has the commands of a client: other goroutines may be writing to the rest.
func clientIn(field reflect.Value) redis.UniversalClient {
	// The field may be unexported, as that of an AutoPipeliner is. Only a new pointer to it
	// may be turned into an interface.
	pointer := reflect.NewAt(field.Type(), field.Addr().UnsafePointer())
	client, ok := pointer.Interface().(redis.UniversalClient)
	if ok {
		return client // The field is a struct, not a pointer to one.
	}
	if !field.Type().Implements(reflect.TypeFor[redis.Cmdable]()) || field.IsZero() {
		return nil
	}
	client, _ = pointer.Elem().Interface().(redis.UniversalClient)
	return client
}
