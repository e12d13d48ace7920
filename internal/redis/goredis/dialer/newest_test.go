//go:build newestgoredis

package dialer

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// With TLS, the dialer of older versions ignores its context, and so reports nothing to a dialTrace.
func TestDialerOfGoRedisAvoidsAFrozenServer(t *testing.T) {
	t.Parallel()
	requireDialSkipsFrozenServer(t, func(options *redis.Options) driver.DialFunc { return redis.NewDialer(options) })
}
