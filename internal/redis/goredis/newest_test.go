//go:build newestgoredis

package goredis

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestUnwrapAutoPipeliner(t *testing.T) {
	t.Parallel()
	sentinel := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}})
	defer sentinel.Close()
	pipeliner, err := sentinel.AutoPipeline()
	if err != nil {
		t.Fatal(err)
	}
	assertUnwrapsToFailoverClient(t, "an AutoPipeliner", pipeliner, sentinel)
	assertUnwrapsToFailoverClient(t, "an embedded AutoPipeliner", struct{ *redis.AutoPipeliner }{pipeliner}, sentinel)
}
