//go:build newestgoredis

package goredis

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/driver"
)

var _ cancellableStream = auth.ContextStreamingCredentialsProvider(nil)

// With TLS, the dialer of older versions ignores its context, and so reports nothing to a dialTrace.
func TestDialerOfGoRedisAvoidsAFrozenServer(t *testing.T) {
	t.Parallel()
	wantDialPastFrozenServer(t, func(options *redis.Options) driver.DialFunc { return redis.NewDialer(options) })
}

func TestUnwrapAutoPipeliner(t *testing.T) {
	t.Parallel()
	sentinel := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}})
	defer sentinel.Close()
	pipeliner, err := sentinel.AutoPipeline()
	if err != nil {
		t.Fatal(err)
	}
	wantSentinelInside(t, "an AutoPipeliner", pipeliner, sentinel)
	wantSentinelInside(t, "an embedded AutoPipeliner", struct{ *redis.AutoPipeliner }{pipeliner}, sentinel)
}
