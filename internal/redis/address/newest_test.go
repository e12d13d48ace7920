//go:build newestgoredis

package address

import "testing"

func TestAgreesWithNewestGoRedis(t *testing.T) {
	assertSameOptionsAsGoRedis(t, "rediss://[::1]?skip_verify=1") // Older versions double the brackets.
	assertSameOptionsAsGoRedis(t, "redis://h?conn_max_lifetime_jitter=1s&conn_max_lifetime=1m")
	for _, name := range newerTuningOptions {
		if name != "dialer_retry_timeout" { // It sets a function, and functions are never equal.
			assertSameOptionsAsGoRedis(t, "redis://h?"+name+"=1")
		}
	}
}
