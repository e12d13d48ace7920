package servercheck

import (
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestEvictionPolicy(t *testing.T) {
	t.Parallel()
	for memory, policy := range map[string]string{
		"maxmemory:9\r\nmaxmemory_policy:volatile-lru\r\n": "volatile-lru",
		"maxmemory_policy:allkeys-lru\r\n":                 "allkeys-lru",
		"maxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\n":  "",
		"maxmemory:9\r\nmaxmemory_policy:noeviction\r\n":   "",
		"maxmemory:9\r\n": "",
	} {
		require.Equal(t, memory, EvictionPolicy(memory), policy)
	}
}
