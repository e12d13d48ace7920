//go:build newestgoredis

package neweroptions

import (
	"reflect"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Unknown field names are skipped silently, so only this test detects a misspelt or renamed option.
func TestEachOptionIsReached(t *testing.T) {
	options := &redis.Options{
		Addr:                                   "server:1",
		PipelineMinIdleConns:                   1,
		PipelineReadBufferSize:                 1,
		PipelineWriteBufferSize:                1,
		MaxConcurrentDials:                     1,
		ClientSideCache:                        redis.NewLocalCache(redis.CacheConfig{}),
		ClientSideCacheConfig:                  &redis.ClientSideCacheConfig{},
		ClientSideCacheInvalidationBatchWindow: 1,
	}
	DisablePipelinePool(options)
	ClearPipelineMinIdleConns(options)
	ClearMaxConcurrentDials(options)
	DisableClientSideCache(options)
	InheritFromCluster(options, &redis.ClusterOptions{AuthEmptyPassword: true})

	want := &redis.Options{Addr: "server:1", NodeAddress: "server:1", PipelinePoolSize: -1, AuthEmptyPassword: true}
	if !reflect.DeepEqual(options, want) {
		t.Errorf("got %+v, want %+v", options, want)
	}
	if !AuthEmptyPassword(options) || AuthEmptyPassword(&redis.Options{}) {
		t.Error("AuthEmptyPassword does not report the option")
	}
}
