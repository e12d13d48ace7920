package goredis

import (
	"reflect"

	"github.com/redis/go-redis/v9"
)

// maxUnwrapDepth limits the depth to which Unwrap looks, because wrappers may refer to each other.
const maxUnwrapDepth = 32

// Unwrap returns the innermost go-redis client inside client. It looks through a redis.AutoPipeliner and through
// the program's own wrapper structs, at any depth. In a struct it follows the embedded client, or else the only
// field that holds a client. If there is nothing to follow, it returns client itself.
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

// clientThatRunsPipelines returns the *redis.Client to which a wrapper leaves its pipelines, or nil if that is not evident.
// A wrapper with a second client might choose between them, and one with its own type of pipeline might change the keys.
func clientThatRunsPipelines(wrapper redis.UniversalClient) *redis.Client {
	if _, isPlain := wrapper.Pipeline().(*redis.Pipeline); !isPlain {
		return nil
	}
	for range maxUnwrapDepth {
		embedded, named := clientsInside(wrapper)
		all := append(embedded, named...)
		if len(all) != 1 {
			return nil
		}
		if inner, ok := all[0].(*redis.Client); ok {
			return inner
		}
		wrapper = all[0]
	}
	return nil
}

// innerClientOf returns the client that is directly inside wrapper, or nil.
func innerClientOf(wrapper redis.UniversalClient) redis.UniversalClient {
	embedded, named := clientsInside(wrapper)
	switch {
	case len(embedded) > 0:
		return embedded[0]
	case len(named) == 1:
		return named[0]
	}
	return nil
}

// clientsInside returns the clients in the fields of wrapper.
func clientsInside(wrapper redis.UniversalClient) (embedded, named []redis.UniversalClient) {
	value := reflect.Indirect(reflect.ValueOf(wrapper))
	if value.Kind() != reflect.Struct {
		return nil, nil
	}
	// Apart from AutoPipeliner, a type of go-redis is not a wrapper: it chooses its servers itself, even if it
	// holds other clients.
	if name := TypeName(wrapper); name != "" && name != "AutoPipeliner" {
		return nil, nil
	}
	if !value.CanAddr() {
		addressable := reflect.New(value.Type()).Elem()
		addressable.Set(value)
		value = addressable
	}
	for field, content := range value.Fields() {
		inner := clientInField(content)
		switch {
		case inner == nil:
		case field.Anonymous:
			embedded = append(embedded, inner)
		default:
			named = append(named, inner)
		}
	}
	return embedded, named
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
