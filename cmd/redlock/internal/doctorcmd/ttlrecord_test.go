package doctorcmd

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// A node records TTLs in a sorted set. A member is a TTL in ms, and its score is the Unix time in ms by which those
// locks have expired. The suffix ".0" marks long locks, whose TTL exceeds the MaxTTL.
func TestRecordedTTLs(t *testing.T) {
	t.Parallel()
	until := time.UnixMilli(5000)
	for member, want := range map[string]recordedTTL{
		"30000":   {TTL: 30 * time.Second, Until: until},
		"30000.0": {TTL: 30 * time.Second, IsOfLongLocks: true, Until: until},
		"x":       {Until: until},
	} {
		require.Equal(t, member, parseRecordedTTL(member, 5000), want)
	}
	recorded := recordedTTL{Until: until}
	require.Equal(t, "expired in its last millisecond", recorded.HasEnded(until.Add(time.Millisecond-1)), false)
	require.Equal(t, "expired afterwards", recorded.HasEnded(until.Add(time.Millisecond)), true)
}
