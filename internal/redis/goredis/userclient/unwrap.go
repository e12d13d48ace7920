package userclient

import (
	"reflect"

	"github.com/redis/go-redis/v9"
)

// maxUnwrapDepth limits the depth to which Unwrap looks, because wrappers may refer to each other.
const maxUnwrapDepth = 32

// autoPipeliner is the [TypeName] of the wrapper that go-redis has had since 9.22.
const autoPipeliner = "AutoPipeliner"

// Unwrap returns the innermost go-redis client inside client. It looks through a redis.AutoPipeliner and through the
// application's own wrapper structs, at any depth. In a struct it follows the embedded client, or else the only field
// that holds a client. If there is nothing to follow, it returns client itself.
func Unwrap(client redis.UniversalClient) redis.UniversalClient {
	for range maxUnwrapDepth {
		inner := innerClientOf(client)
		if inner == nil {
			break
		}
		client = inner
	}
	return client
}

// TypeName returns the name of the client's type if go-redis declares that type, and otherwise "". Types that the
// go-redis in go.mod lacks can be recognised only by their names. The client must not be a nil pointer.
func TypeName(client redis.UniversalClient) string {
	declared := reflect.Indirect(reflect.ValueOf(client)).Type()
	if declared.PkgPath() != reflect.TypeFor[redis.Client]().PkgPath() {
		return ""
	}
	return declared.Name()
}

// innerClientOf returns the client that is directly inside wrapper, or nil.
func innerClientOf(wrapper redis.UniversalClient) redis.UniversalClient {
	value := reflect.Indirect(reflect.ValueOf(wrapper))
	if value.Kind() != reflect.Struct {
		return nil
	}
	// Apart from AutoPipeliner, a type of go-redis is not a wrapper: it chooses its servers itself, even if it
	// holds other clients.
	if name := TypeName(wrapper); name != "" && name != autoPipeliner {
		return nil
	}
	if !value.CanAddr() {
		addressable := reflect.New(value.Type()).Elem()
		addressable.Set(value)
		value = addressable
	}
	var named []redis.UniversalClient
	for field, content := range value.Fields() {
		inner := clientInField(content)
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

// clientInField returns the client that an addressable field holds, or nil. It reads only fields
// whose type has the commands of a client: other goroutines may be writing to the rest.
func clientInField(field reflect.Value) redis.UniversalClient {
	// The field may be unexported, as in an AutoPipeliner. reflect refuses Interface on such a field, but allows
	// it on a new pointer to the field.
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
