package redlock

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/settings"
)

// A zero Client stands in for a go-redis that has renamed its unexported fields.
func TestClientTypeWithUnreadableFieldsGetsOneWarning(t *testing.T) {
	for _, skipsHooks := range []bool{false, true} {
		review := clientReview{settings: new(settings.Locker)}
		review.settings.SkipsHooks = skipsHooks
		for range 3 {
			if err := review.checkNode(new(redis.Client)); err != nil {
				t.Fatal(err)
			}
		}
		if len(review.warnings) != 1 || !strings.Contains(review.warnings[0], "upgrade redlock") {
			t.Errorf("skipsHooks=%v: got the warnings %q", skipsHooks, review.warnings)
		}
	}
}
