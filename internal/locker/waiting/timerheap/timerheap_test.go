package timerheap

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Timers are set, moved and stopped at random. A map says which of them should be set, and for when.
func TestTimersFireOnceAndInOrder(t *testing.T) {
	var h Heap
	var fired []time.Time
	deadlines := make(map[*Timer]time.Time)
	timers := make([]Timer, 12)
	for i := range timers {
		timer := &timers[i]
		timer.Fire = func() {
			fired = append(fired, deadlines[timer])
			delete(deadlines, timer)
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	now := time.Unix(1, 0)
	for step := range 1000 {
		timer := &timers[random.IntN(len(timers))]
		if random.IntN(4) == 0 {
			h.Stop(timer)
			delete(deadlines, timer)
		} else {
			deadlines[timer] = now.Add(time.Duration(random.IntN(20)))
			h.Set(timer, deadlines[timer])
		}
		if deadline, isSet := deadlines[timer]; timer.IsSet() != isSet || isSet && !timer.Deadline().Equal(deadline) {
			t.Fatalf("step %d: IsSet is %v, and Deadline is %v", step, timer.IsSet(), timer.Deadline())
		}
		pending := slices.SortedFunc(maps.Values(deadlines), time.Time.Compare)
		if want := append(pending, time.Time{})[0]; !h.Next().Equal(want) {
			t.Fatalf("step %d: Next is %v, want %v", step, h.Next(), want)
		}
		now = now.Add(time.Duration(random.IntN(3)))
		fired = nil
		h.FireDue(now)
		if due := slices.DeleteFunc(pending, now.Before); !slices.Equal(fired, due) {
			t.Fatalf("step %d: the timers for %v have fired, want %v", step, fired, due)
		}
	}
}
