//go:build newestgoredis

package goredis

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

var _ cancellableStream = auth.ContextStreamingCredentialsProvider(nil)

// With TLS, the dialer of older versions ignores its context, and so reports nothing to a dialTrace.
func TestDialerOfGoRedisAvoidsAFrozenServer(t *testing.T) {
	t.Parallel()
	requireDialSkipsFrozenServer(t, func(options *redis.Options) driver.DialFunc { return redis.NewDialer(options) })
}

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

// Newer go-redis versions have a type for each of these errors. Hooks detect them with these predicates, which must
// also match this package's serverError.
func TestHooksRecogniseTheErrorsOfAStream(t *testing.T) {
	isMoved := func(err error) bool {
		addr, ok := redis.IsMovedError(err)
		return ok && addr == "127.0.0.1:2"
	}
	for text, matches := range map[string]func(error) bool{
		"LOADING wait":        redis.IsLoadingError,
		"READONLY replica":    redis.IsReadOnlyError,
		"CLUSTERDOWN down":    redis.IsClusterDownError,
		"TRYAGAIN later":      redis.IsTryAgainError,
		"MASTERDOWN down":     redis.IsMasterDownError,
		"NOREPLICAS too few":  redis.IsNoReplicasError,
		"NOAUTH log in":       redis.IsAuthError,
		"NOPERM no right":     redis.IsPermissionError,
		"OOM full":            redis.IsOOMError,
		"MOVED 1 127.0.0.1:2": isMoved,
	} {
		require.Equal(t, text, matches(serverError(text)), true)
	}
}
