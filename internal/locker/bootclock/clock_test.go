package bootclock

import (
	"testing"
	"testing/synctest"
	"time"
)

// The clock ignores reported suspensions up to minSuspension, and never moves backwards.
func TestClockCountsSuspensionsButNotNoise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const atStart = -time.Hour
		reported := atStart
		clock := New(func(time.Time) time.Duration { return reported })
		for _, step := range []struct{ reported, counted time.Duration }{
			{0, 0},
			{minSuspension, 0},
			{minSuspension + 1, minSuspension + 1},
			{time.Minute, time.Minute},
			{time.Second, time.Minute},
		} {
			reported = atStart + step.reported
			now := clock.Now()
			if got := time.Until(now) - atStart; got != step.counted || !clock.ToGoTime(now).Equal(time.Now()) {
				t.Errorf("after a report of %v the clock counts %v, want %v", step.reported, got, step.counted)
			}
		}
	})
}
