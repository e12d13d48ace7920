package servercheck

import "testing"

// The restart guard needs the evicted_keys count from INFO. An allkeys policy can also evict the guard's own keys,
// which is unsafe if scripts cannot call INFO (needsWitness).
func TestEvictionsThatTheGuardCanHandle(t *testing.T) {
	t.Parallel()
	for _, server := range []struct {
		policy, count                string
		needsWitness, wantDetectable bool
	}{
		{"volatile-lru", "7", false, true},
		{"volatile-lru", "0", true, true},
		{"allkeys-lru", "7", false, true},
		{"allkeys-lru", "0", true, false},
		{"allkeys-lru", "", false, false},
		{"unknown", "0", false, false},
	} {
		description := Description{EvictionPolicy: server.policy, EvictedKeys: server.count, NeedsWitness: server.needsWitness}
		if err := description.CheckEvictionsDetectable(); (err == nil) != server.wantDetectable {
			t.Errorf("%+v: got %v", server, err)
		}
	}
}
