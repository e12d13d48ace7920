package chaos_test

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Judge finds two holders where nothing keeps them apart, and none with this library.
func TestJudge(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"redlock", "nothing"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fleet := redlocktest.New(t, 3)
			const ttl = 400 * time.Millisecond
			dir := t.TempDir()
			locker, err := redlock.New(fleet.Clients(), redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(ttl/8))
			if err != nil {
				t.Fatal(err)
			}
			defer locker.Close()
			found, err := chaos.Judge(t.Context(), fleet, chaos.Config{TTL: ttl, Dir: dir, Faults: []fault.Kind{fault.KillEmpty}}, chaos.Subject{
				Name: name, Tokens: name == "redlock",
				Take: func(ctx context.Context, key string, ttl time.Duration) (*chaos.Taken, error) {
					if name == "nothing" {
						return &chaos.Taken{Unlock: func(context.Context) error { return nil }}, nil
					}
					k, err := locker.Lock(ctx, key, redlock.TTL(ttl))
					if err != nil {
						return nil, err
					}
					return &chaos.Taken{Unlock: k.Unlock, Until: k.Until, Lost: k.Context().Done(), Token: k.Token()}, nil
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			if again, plan := "chaos.Load(", filepath.Join(dir, "nodes-0.plan"); name == "nothing" && !strings.Contains(found.Err().Error(), again+strconv.Quote(plan)) {
				t.Errorf("does not say how to play it again: %v", found.Err())
			}
			switch err := found.Err(); {
			case name == "redlock" && err != nil:
				t.Error(err)
			case name == "nothing" && (err == nil || !strings.Contains(err.Error(), "was granted the lock")):
				t.Errorf("two holders were not found: %v", err)
			}
		})
	}
}

// A lock that cannot be released is a mistake of its author, and named as such.
func TestJudgeWithoutUnlock(t *testing.T) {
	t.Parallel()
	for _, taken := range []*chaos.Taken{nil, {}} {
		found, err := chaos.Judge(t.Context(), redlocktest.New(t, 1), chaos.Config{TTL: 50 * time.Millisecond}, chaos.Subject{
			Take: func(context.Context, string, time.Duration) (*chaos.Taken, error) { return taken, nil },
		})
		if err != nil || !strings.Contains(found.Err().Error(), "without Unlock") {
			t.Errorf("%v: %v, %v", taken, err, found.Err())
		}
	}
}
