// Package neweroptions reads and sets options that were added to go-redis after the version in go.mod.
//
// The application chooses the go-redis version, so the library cannot refer to these fields directly and uses
// reflection. If a field is missing, so is the feature that it controls, and no action is needed.
package neweroptions

import (
	"fmt"
	"reflect"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// DisablePipelinePool makes pipelines use the client's ordinary pool.
func DisablePipelinePool(options *redis.Options) {
	*field[int](options, "PipelinePoolSize") = -1
	// go-redis 9.22 ignores the negative size, and creates the pool if it has a buffer size.
	clearFields(options, "PipelineReadBufferSize", "PipelineWriteBufferSize")
}

// PipelineMinIdleConns returns how many connections the pool for pipelines dials in advance.
func PipelineMinIdleConns(options *redis.Options) int {
	return *field[int](options, "PipelineMinIdleConns")
}

// ClearPipelineMinIdleConns keeps the pool for pipelines from dialling before a connection is needed.
func ClearPipelineMinIdleConns(options *redis.Options) { clearFields(options, "PipelineMinIdleConns") }

// ClearMaxConcurrentDials lets all connections of the pool be dialled at once.
func ClearMaxConcurrentDials(options *redis.Options) { clearFields(options, "MaxConcurrentDials") }

// DisableClientSideCache turns the client-side cache off.
func DisableClientSideCache(options *redis.Options) {
	clearFields(options, "ClientSideCache", "ClientSideCacheConfig", "ClientSideCacheInvalidationBatchWindow")
}

// NoMaintNotifications returns the configuration that disables maintenance notifications. Without an EndpointType,
// NewClient in go-redis 9.19 to 9.22 would still wait up to 2 s for a DNS lookup to choose one.
func NoMaintNotifications() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled, EndpointType: maintnotifications.EndpointTypeNone}
}

// AuthEmptyPassword reports whether the client logs in even if its password is empty.
func AuthEmptyPassword(options *redis.Options) bool {
	return *field[bool](options, "AuthEmptyPassword")
}

// InheritFromCluster gives the options for one server of a cluster what a redis.ClusterClient would give them.
func InheritFromCluster(server *redis.Options, cluster *redis.ClusterOptions) {
	*field[string](server, "NodeAddress") = server.Addr
	*field[bool](server, "AuthEmptyPassword") = *field[bool](cluster, "AuthEmptyPassword")
}

// MayKeepUnreachableSentinel reports whether go-redis is older than 9.24, the first that is known to leave such a Sentinel.
func MayKeepUnreachableSentinel() bool {
	var minor int
	_, err := fmt.Sscanf(redis.Version(), "9.%d", &minor)
	return err == nil && minor < 24
}

// field returns the address of a field. If go-redis has no field of that name and type, it returns the address of
// a new zero value.
func field[T any, O redis.Options | redis.ClusterOptions](options *O, name string) *T {
	value := reflect.ValueOf(options).Elem().FieldByName(name)
	if !value.IsValid() || value.Type() != reflect.TypeFor[T]() {
		return new(T)
	}
	return value.Addr().Interface().(*T)
}

func clearFields(options *redis.Options, names ...string) {
	for _, name := range names {
		if value := reflect.ValueOf(options).Elem().FieldByName(name); value.IsValid() {
			value.SetZero()
		}
	}
}
