//go:build newestgoredis

package address

import "testing"

func TestAgreesWithNewestGoRedis(t *testing.T) {
	wantAgreementWithGoRedis(t, "rediss://[::1]?skip_verify=1") // Older versions double the brackets.
	wantAgreementWithGoRedis(t, "redis://h?conn_max_lifetime_jitter=1s&conn_max_lifetime=1m")
	for _, name := range newerTuningOptions {
		if name != "dialer_retry_timeout" { // It sets a function, and functions are never equal.
			wantAgreementWithGoRedis(t, "redis://h?"+name+"=1")
		}
	}
}
