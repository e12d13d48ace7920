package servercheck

import "testing"

func TestEvictionPolicy(t *testing.T) {
	t.Parallel()
	for memory, policy := range map[string]string{
		"maxmemory:9\r\nmaxmemory_policy:volatile-lru\r\n": "volatile-lru",
		"maxmemory_policy:allkeys-lru\r\n":                 "allkeys-lru",
		"maxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\n":  "",
		"maxmemory:9\r\nmaxmemory_policy:noeviction\r\n":   "",
		"maxmemory:9\r\n": "",
	} {
		want(t, memory, EvictionPolicy(memory), policy)
	}
}

func want[T comparable](t *testing.T, what string, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Fatalf("%s: got %v, want %v", what, got, wanted)
	}
}
