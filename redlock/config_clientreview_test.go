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

// In the oldest supported go-redis, a zero Ring has a list of hooks but no closed state.
func TestUnreadableClosedStateGetsOneWarning(t *testing.T) {
	review := clientReview{settings: new(settings.Locker)}
	for range 3 {
		if err := review.checkNode(new(redis.Ring)); err != nil {
			t.Fatal(err)
		}
	}
	if len(review.warnings) != 1 || !strings.Contains(review.warnings[0], "closed state") {
		t.Errorf("got the warnings %q", review.warnings)
	}
}
