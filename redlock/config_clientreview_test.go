package redlock

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/settings"
)

// A zero Client stands in for a go-redis that has renamed its unexported fields.
func TestClientTypeWithUnreadableHooksIsRefused(t *testing.T) {
	for _, skipsHooks := range []bool{false, true} {
		review := clientReview{settings: new(settings.Locker)}
		review.settings.SkipsHooks = skipsHooks
		if err := review.checkNode(new(redis.Client)); !strings.Contains(fmt.Sprint(err), "cannot read the hooks") {
			t.Errorf("skipsHooks=%v: got %v", skipsHooks, err)
		}
	}
}
