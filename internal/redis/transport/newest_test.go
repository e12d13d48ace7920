//go:build newestgoredis

package transport

import (
	"time"

	"github.com/redis/go-redis/v9"
)

func init() {
	cache := redis.NewLocalCache(redis.CacheConfig{})
	optionsWithNewerTypes = []fields{
		{"AutoPipelineOptions": redis.DefaultAutoPipelineOptions()},
		{"CommandMetadata": &redis.CommandMetadataConfig{Mode: redis.CommandMetadataPreferLive}},
		{"ClientSideCacheConfig": &redis.ClientSideCacheConfig{}},
		{"ClientSideCacheStrategy": redis.CSCStrategySharedTracking},
		{"ClientSideCache": cache},
		{"ClientSideCache": cache, "ClientSideCacheTrackingMode": redis.TrackingModeOptOut},
		{"ClientSideCache": cache, "ClientSideCacheable": func(string, []string) bool { return true }},
		{"ClientSideCache": cache, "ClientSideCacheRefreshOnInvalidate": true},
		{"ClientSideCache": cache, "ClientSideCacheCoalesceMisses": true},
		{"ClientSideCache": cache, "ClientSideCacheInvalidationBatchWindow": time.Millisecond},
	}
}
