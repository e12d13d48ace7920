package acquire

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// A multi-lock acquires its parts one by one. A part that refuses is tried first next time: immediately if it sorts
// before the current first part, and otherwise only after four refusals. want is the order of the next attempt.
func TestPartOrderAfterRefusals(t *testing.T) {
	parts := []*setPart{{names: []string{"a"}}, {names: []string{"b"}}, {names: []string{"c"}}}
	order := partOrder{sorted: parts}
	steps := []struct {
		refusedBy int
		times     int
		want      string
	}{
		{refusedBy: 2, times: 3, want: "abc"},
		{refusedBy: 2, times: 1, want: "cab"},
		{refusedBy: 1, times: 1, want: "bac"},
		{refusedBy: 0, times: 1, want: "abc"},
		{refusedBy: 1, times: 3, want: "abc"},
		{refusedBy: 1, times: 1, want: "bac"},
	}
	for i, step := range steps {
		for range step.times {
			order.recordRefusal(parts[step.refusedBy])
		}
		got := ""
		for _, part := range order.next() {
			got += part.names[0]
		}
		if got != step.want {
			t.Fatalf("after step %d the order is %s, want %s", i, got, step.want)
		}
	}
}

func TestPartOfMultiLockInheritsTimeLimitAfterQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := bootclock.New(func(time.Time) time.Duration { return 0 })
		part := &setPart{
			acquirer: &Acquirer{Group: &broadcast.Group{Clock: clock, Settings: new(settings.Locker)}},
			options:  settings.Lock{WaitGiven: true, WaitForNodes: time.Minute, DeferredMinHold: time.Second},
		}
		outer := part.newCall(t.Context(), part.options)
		time.Sleep(10 * time.Second)
		outer.recordQuarantine()
		inner := outer.newCallForPart(part)
		if got, want := inner.timeToTakeLock(), outer.timeToTakeLock(); got != want {
			t.Errorf("the part has %v, want %v", got, want)
		}
	})
}
