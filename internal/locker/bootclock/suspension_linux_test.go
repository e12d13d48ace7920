package bootclock

import (
	"math"
	"slices"
	"testing"
	"time"
	"unsafe"
)

// A thread may be descheduled between two clock readings. Each row lists the delay before each reading.
func TestSchedulingDelayIsNotASuspension(t *testing.T) {
	const slept = 3 * time.Hour
	for name, waits := range map[string][]time.Duration{
		"no delay":                      {0, 0, 0},
		"before the second reading":     {0, time.Second, 0, 0, 0, 0},
		"before the third reading":      {0, 0, time.Second, 0, 0, 0},
		"in the first two measurements": {time.Second, time.Second, time.Second, time.Second, time.Second, time.Second, time.Second, 0, 0},
		"short delays":                  {0, 100 * time.Microsecond, 100 * time.Microsecond},
	} {
		now, read := time.Duration(0), 0
		monotonic := func() time.Duration {
			if read < len(waits) {
				now += waits[read]
			}
			read++
			return now
		}
		boottime := func() time.Duration { return monotonic() + slept }
		if by := clockOffset(boottime, monotonic); by < slept || by > slept+minSuspension/10 {
			t.Errorf("%s: suspended for %v, want %v", name, by, slept)
		}
	}
	// If every reading is interrupted, the one with the shortest wait counts.
	now := time.Duration(0)
	waits := func() time.Duration { now += 10 * time.Millisecond; return now }
	if by := clockOffset(waits, waits); by > minSuspension {
		t.Errorf("suspended for %v", by)
	}
}

// Every measurement equals the offset between the kernel's two clocks. The tolerance is the time that the readings
// took, so a slow machine cannot fail the test.
func TestSuspendedIsSteady(t *testing.T) {
	// The test has its own copy of the kernel's clock IDs, so that it does not share a wrong constant with the package.
	const kernelMonotonic, kernelBoottime = 1, 7
	for range 1000 {
		systemCache.last.Store(nil) // Otherwise only the first call would measure.
		start := readClock(kernelMonotonic)
		want := readClock(kernelBoottime) - start
		got := System(time.Now())
		tolerance := readClock(kernelMonotonic) - start
		if (got - want).Abs() > tolerance {
			t.Fatalf("suspended for %v, want %v ± %v", got, want, tolerance)
		}
	}
}

func TestSystemMeasuresAgainOnlyAfterASuspension(t *testing.T) {
	const cached = time.Duration(math.MinInt64) // No measurement has this result.
	systemCache.last.Store(&measurement{suspended: cached})
	defer systemCache.last.Store(nil)

	if System(processStart.Add(time.Hour)) != cached {
		t.Error("measured again although the machine was not suspended")
	}
	if System(mustAddSuspension(t, processStart, time.Hour)) == cached {
		t.Error("returned the cached measurement after a suspension")
	}
}

// mustAddSuspension returns what time.Now would return after a suspension that began at start: the wall clock has
// advanced, and the monotonic clock has not. Package time has no function that makes such a value.
func mustAddSuspension(t *testing.T, start time.Time, length time.Duration) time.Time {
	t.Helper()
	type timeLayout struct {
		_         uint64
		monotonic time.Duration
	}
	end := start.Add(length)
	(*timeLayout)(unsafe.Pointer(&end)).monotonic -= length
	if end.Sub(start) != 0 || end.Round(0).Sub(start) != length {
		t.Fatal("the layout of time.Time has changed")
	}
	return end
}

// The system calls are made only when the wall clock has moved against Go's clock.
func TestSuspensionCache(t *testing.T) {
	var s suspensionCache
	var read []time.Duration
	check := func(wall, asleep, want time.Duration) {
		t.Helper()
		got := s.get(wall, func() time.Duration { read = append(read, wall); return asleep })
		if got != want {
			t.Errorf("wall clock %v ahead: suspended for %v, want %v", wall, got, want)
		}
	}
	check(0, time.Hour, time.Hour)
	check(time.Millisecond, 0, time.Hour) // A small adjustment keeps the cached value.
	check(time.Minute, 61*time.Minute, 61*time.Minute)
	check(time.Minute, 0, 61*time.Minute)
	check(0, 62*time.Minute, 62*time.Minute) // The wall clock was set back.
	if want := []time.Duration{0, time.Minute, 0}; !slices.Equal(read, want) {
		t.Errorf("read at %v, want %v", read, want)
	}
}

// The clocks are read three times, or fifteen times if every measurement is interrupted.
func TestMeasurementIsRepeatedOnlyIfItWasSlow(t *testing.T) {
	for step, want := range map[time.Duration]int{time.Microsecond: 3, time.Millisecond / 2: 15} {
		readings := 0
		clock := func() time.Duration {
			readings++
			return time.Duration(readings) * step
		}
		clockOffset(clock, clock)
		if readings != want {
			t.Errorf("%d readings that take %v each, want %d", readings, step, want)
		}
	}
}

func TestSystemClocksCanBeRead(t *testing.T) {
	for _, id := range []uintptr{clockMonotonic, clockBoottime} {
		if readClock(id) == 0 {
			t.Errorf("clock %d reads 0", id)
		}
	}
}
