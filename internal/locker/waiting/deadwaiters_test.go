package waiting

import (
	"testing"
	"time"
)

// The waiter may have died, so a lock with a long TTL is handed off for only a short time.
func TestHandoffTTL(t *testing.T) {
	t.Parallel()
	const second = time.Second
	tests := []struct {
		name              string
		ttl, maxTTL, want time.Duration
	}{
		{"the defaults need no extension", 10 * second, 10 * second, 10 * second},
		{"a long lock", 11 * second, 10 * second, 3 * second},
		{"a minute within the MaxTTL", time.Minute, time.Hour, time.Minute},
		{"more than a minute within the MaxTTL", 61 * second, time.Hour, 3 * second},
		{"a MaxTTL below the short handoff", time.Hour, 2 * second, 2 * second},
	}
	for _, test := range tests {
		if got := handoffTTL(&Call{TTL: test.ttl, MaxTTL: test.maxTTL}); got != test.want {
			t.Errorf("%s: handed off for %v, want %v", test.name, got, test.want)
		}
	}
}
