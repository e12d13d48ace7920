package timers_test

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/held/timers"
)

const maxSleep = 10 * time.Second

// fixture is a Schedule with the entries a, b and c, on a machine that the test can suspend.
type fixture struct {
	*timers.Schedule[string]
	a, b, c timers.Entry[string]

	clock     *bootclock.Clock
	suspended atomic.Int64
	began     time.Time

	mu sync.Mutex
	// runs has the time on Go's clock and the items of each call of onDue, including those without items.
	runs []string
}

func newFixture() *fixture {
	f := &fixture{a: timers.NewEntry("a"), b: timers.NewEntry("b"), c: timers.NewEntry("c"), began: time.Now()}
	f.suspended.Store(int64(time.Hour))
	f.clock = bootclock.New(func(time.Time) time.Duration { return time.Duration(f.suspended.Load()) })
	f.Schedule = timers.New(f.clock, maxSleep, func(items []string) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.runs = append(f.runs, fmt.Sprint(time.Since(f.began), items))
	})
	return f
}

func (f *fixture) inSeconds(seconds time.Duration) time.Time {
	return f.clock.Now().Add(seconds * time.Second)
}

// want lists each firing of the timer as "time [due entries]". While entries remain, the timer fires at least every
// maxSleep, in order to notice a suspension.
func TestWhenEntriesAreDue(t *testing.T) {
	for _, row := range []struct {
		title string
		want  string
		run   func(f *fixture)
	}{
		{"in the order of their times", "[1s [b] 2s [c] 3s [a]]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(3))
			f.Set(&f.b, f.inSeconds(1))
			f.Set(&f.c, f.inSeconds(2))
		}},
		{"together if they are overdue", "[0s [a] 11s [c b]]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(-1))
			time.Sleep(time.Second)
			f.Set(&f.b, f.inSeconds(30))
			f.Set(&f.c, f.inSeconds(20))
			f.suspended.Add(int64(time.Hour))
		}},
		{"Set moves an entry either way", "[1s [] 2s [b] 4s [a]]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(1))
			f.Set(&f.b, f.inSeconds(3))
			f.Set(&f.a, f.inSeconds(4))
			f.Set(&f.b, f.inSeconds(2))
		}},
		{"SetNoLaterThan only brings an entry forward", "[1s [a] 2s [b] 3s [c]]", func(f *fixture) {
			f.SetNoLaterThan(&f.a, f.inSeconds(1))
			f.SetNoLaterThan(&f.a, f.inSeconds(5))
			f.SetNoLaterThan(&f.b, f.inSeconds(6))
			f.SetNoLaterThan(&f.b, f.inSeconds(2))
			f.SetNoLaterThan(&f.c, f.inSeconds(3))
		}},
		{"a removed entry is not due", "[1s [a] 3s [c]]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(1))
			f.Set(&f.b, f.inSeconds(2))
			f.Set(&f.c, f.inSeconds(3))
			f.Remove(&f.b)
			f.Remove(&f.b)
		}},
		{"an entry is found after others have displaced it", "[1s [c] 2s [b]]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(3))
			f.Set(&f.b, f.inSeconds(2))
			f.Set(&f.c, f.inSeconds(1))
			f.Remove(&f.a)
		}},
		{"an entry can be used again", "[1s [a] 3s [a]]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(1))
			time.Sleep(2 * time.Second)
			f.Set(&f.a, f.inSeconds(1))
		}},
		{"new entries do not postpone the next clock check", "[10s [] 20s [a] 25s [b]]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(20))
			time.Sleep(5 * time.Second)
			f.Set(&f.b, f.inSeconds(20))
		}},
		{"nothing runs after Stop", "[]", func(f *fixture) {
			f.Set(&f.a, f.inSeconds(2))
			f.Stop()
			f.Remove(&f.a)
			f.SetNoLaterThan(&f.a, f.inSeconds(1))
		}},
		{"a schedule may be stopped before its first use", "[]", func(f *fixture) {
			f.Stop()
			f.Set(&f.a, f.inSeconds(1))
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture()
			row.run(f)
			time.Sleep(time.Minute)
			synctest.Wait()
			if got := fmt.Sprint(f.runs); got != row.want || f.Len() != 0 {
				t.Errorf("%s: got %s and %d entries left, want %s", row.title, got, f.Len(), row.want)
			}
		})
	}
}

// A run that is still handling its entries must not count. A finished run covers only the entries due at its start.
func TestLastFiredIsTheStartOfTheLastCompleteRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := bootclock.New(func(time.Time) time.Duration { return 0 })
		schedule := timers.New(clock, maxSleep, func([]string) { time.Sleep(2 * time.Second) })
		entry := timers.NewEntry("a")
		due := time.Now().Add(time.Second)
		schedule.Set(&entry, due)
		time.Sleep(2 * time.Second)
		during := schedule.LastFired()
		time.Sleep(2 * time.Second)
		if after := schedule.LastFired(); !during.IsZero() || !after.Equal(due) {
			t.Errorf("LastFired is %v during the run and %v after it, want zero and %v", during, after, due)
		}
	})
}

// An entry is part of its lock, which the spare capacity of the heap must not keep in memory.
func TestRemovedEntryIsGarbageCollected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		defer f.Stop()
		entry := new(timers.NewEntry("a"))
		f.Set(entry, f.inSeconds(1))
		f.Remove(entry)
		pointer := weak.Make(entry)
		runtime.GC()
		if pointer.Value() != nil {
			t.Error("the schedule still refers to the entry")
		}
	})
}
