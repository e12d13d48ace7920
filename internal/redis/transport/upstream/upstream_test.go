package upstream

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// The advice is only for nodes that have never answered, and for clients with TLS.
func TestTimeoutsAreNotBlamedOnTLS(t *testing.T) {
	t.Parallel()
	for _, r := range []*Facts{{target: driver.Target{TLS: true}}, {}} {
		r.everReplied.Store(r.target.TLS)
		err, _ := r.Explain(context.DeadlineExceeded)
		want(t, "error", err, nodeerror.ErrTimeout)
	}
}

// Each search costs the master a login, and a replica may be away for hours.
func TestSearchesBehindSentinelSlowDown(t *testing.T) {
	t.Parallel()
	var state sentinel
	now := time.Unix(1000, 0)
	pausesWithin := func(span time.Duration) (pauses []time.Duration) {
		last := now
		for end := now.Add(span); now.Before(end); now = now.Add(25 * time.Millisecond) {
			if state.startSearch(now) {
				pauses = append(pauses, now.Sub(last))
				last = now
			}
		}
		return pauses
	}
	const atFirst = "[0s 500ms 500ms 500ms 500ms 500ms 625ms]"
	want(t, "the first pauses", fmt.Sprint(pausesWithin(3500*time.Millisecond)), atFirst)
	pauses := pausesWithin(time.Minute)
	want(t, "the pause in the end", pauses[len(pauses)-1], maxSearchPause)
	now = now.Add(time.Minute)
	want(t, "the pauses after the replicas were back", fmt.Sprint(pausesWithin(3500*time.Millisecond)), atFirst)
}

func want[T comparable](t *testing.T, what string, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Fatalf("%s: got %v, want %v", what, got, wanted)
	}
}
