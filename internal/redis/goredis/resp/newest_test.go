//go:build newestgoredis

package resp

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Newer go-redis versions have a type for each of these errors. Hooks detect them with these predicates, which must
// also match this package's ServerError.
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
		require.Equal(t, text, matches(ServerError(text)), true)
	}
}
