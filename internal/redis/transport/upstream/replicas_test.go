package upstream

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// While a replica is missing, the node searches for a new master at growing intervals. Each search opens a connection
// to the master, and a replica may be down for hours.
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
	require.Equal(t, "the first pauses", fmt.Sprint(pausesWithin(3500*time.Millisecond)), atFirst)
	pauses := pausesWithin(time.Minute)
	require.Equal(t, "the final pause", pauses[len(pauses)-1], maxSearchPause)
	now = now.Add(time.Minute)
	require.Equal(t, "the pauses after the replicas were back", fmt.Sprint(pausesWithin(3500*time.Millisecond)), atFirst)
}
