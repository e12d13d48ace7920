package backlog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The expected logs consist of "time:event" entries. "1s:a+b" means that a bundle with the renewals a and b is sent
// after one second, and "2s:true" that the Backlog reports an overload. One bundle is in flight at a time, for a
// second. A renewal is late after waiting for 1.5 s.

const maxLocksPerBundle = 256

// recorder logs what a Backlog does, with the time.
type recorder struct {
	began time.Time
	log   []string
}

func (r *recorder) record(what any) {
	r.log = append(r.log, fmt.Sprint(time.Since(r.began), ":", what))
}

// renewals returns renewals with one name, which may wait for 1.5 s.
func (r *recorder) renewals(name string, count int, deadline time.Duration) []Renewal[string] {
	renewal := Renewal[string]{Item: name, Deadline: r.began.Add(deadline), OverloadedAt: time.Now().Add(1500 * time.Millisecond)}
	return slices.Repeat([]Renewal[string]{renewal}, count)
}

// makeBundles returns one bundle, which is alone in flight for a second unless its name is "instant".
func (r *recorder) makeBundles(names []string) []Bundle {
	name := strings.Join(slices.Compact(names), "+")
	return []Bundle{func(onDecided func()) int {
		r.record(name)
		if name == "instant" {
			onDecided()
		} else {
			time.AfterFunc(time.Second, onDecided)
		}
		return maxCostInFlight
	}}
}

// runAndAssertLog runs f in virtual time, lets the Backlog drain, and compares the log with want.
func runAndAssertLog(t *testing.T, want string, f func(*Backlog[string], *recorder)) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{began: time.Now()}
		f(New(time.Now, func() int { return maxLocksPerBundle }, r.makeBundles, func(overloaded bool) { r.record(overloaded) }), r)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := fmt.Sprint(r.log); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// One bundle of renewals is sent per second. "1s:urgent+b" means that the bundle at 1 s has renewals with these names.
func TestEarliestDeadlineGoesFirst(t *testing.T) {
	runAndAssertLog(t, "[0s:a 1s:urgent+b 2s:b+c]", func(b *Backlog[string], r *recorder) {
		b.Add(r.renewals("a", maxLocksPerBundle, time.Hour)...)
		b.Add(r.renewals("b", maxLocksPerBundle, time.Hour)...)
		b.Add(r.renewals("c", 1, time.Hour)...)
		time.Sleep(time.Millisecond)
		b.Add(r.renewals("urgent", 1, time.Minute)...)
	})
}

// The first bundle is in flight for a second. Each log entry reads "send time:renewals in the bundle".
func TestRenewalsThatWaitShareABundle(t *testing.T) {
	runAndAssertLog(t, "[0s:a 1s:b+c+d]", func(b *Backlog[string], r *recorder) {
		for _, name := range []string{"a", "b", "c", "d"} {
			b.Add(r.renewals(name, 1, time.Hour)...)
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// One bundle is sent per second, earliest deadlines first. Each log entry reads "send time:renewals in the bundle".
func TestUrgentRenewalDoesNotPromoteOthersAddedWithIt(t *testing.T) {
	runAndAssertLog(t, "[0s:a 1s:urgent+soon 2s:late]", func(b *Backlog[string], r *recorder) {
		b.Add(r.renewals("a", 1, time.Hour)...)
		time.Sleep(time.Millisecond)
		b.Add(r.renewals("soon", maxLocksPerBundle-1, 2*time.Minute)...)
		b.Add(slices.Concat(r.renewals("late", 100, time.Hour), r.renewals("urgent", 1, time.Minute))...)
	})
}

// One bundle is sent per second, and a renewal is late after 1.5 s. In the log, "2s:c" is the sending of bundle c, and
// true and false are the start and end of the overload.
func TestOverloadedUntilNothingWaits(t *testing.T) {
	runAndAssertLog(t, "[0s:a 1s:b 2s:true 2s:c 3s:d 4s:false 4s:e]", func(b *Backlog[string], r *recorder) {
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			b.Add(r.renewals(name, maxLocksPerBundle, time.Hour)...)
		}
	})
}

// The bundle named "instant" is decided before its send returns, as happens when the nodes' circuit breakers are open.
// The next bundle must then also be sent at 0 s.
func TestDecisionDuringSendLeavesNoCostInFlight(t *testing.T) {
	runAndAssertLog(t, "[0s:instant 0s:next]", func(b *Backlog[string], r *recorder) {
		b.Add(r.renewals("instant", maxLocksPerBundle, time.Minute)...)
		b.Add(r.renewals("next", 1, time.Hour)...)
	})
}

// In the log, "1s:b" is the sending of bundle b, and true and false are the start and end of an overload.
func TestOverloadNeedsALateRenewalAndManyThatWait(t *testing.T) {
	for _, row := range []struct {
		// lateBy is how late the first renewal of the second bundle is, and behind how many wait behind that bundle.
		lateBy time.Duration
		behind int
		want   string
	}{
		{1, minLocksForOverload, "[0s:a 1s:true 1s:b 2s:false 2s:c]"},
		{0, minLocksForOverload, "[0s:a 1s:b 2s:c]"},
		{1, minLocksForOverload - 1, "[0s:a 1s:b 2s:c]"},
	} {
		runAndAssertLog(t, row.want, func(b *Backlog[string], r *recorder) {
			b.Add(r.renewals("a", maxLocksPerBundle, time.Hour)...)
			second := r.renewals("b", maxLocksPerBundle, time.Hour)
			second[0].OverloadedAt = r.began.Add(time.Second - row.lateBy)
			b.Add(second...)
			b.Add(r.renewals("c", row.behind, time.Hour)...)
		})
	}
}

// A second goroutine could send a bundle before the cost of the first is known, and so exceed the limit. Here a is sent
// at 500 ms and is in flight for a second, and b takes another 500 ms to prepare.
func TestRenewalsThatAreAddedDuringASendWaitForIt(t *testing.T) {
	runAndAssertLog(t, "[500ms:a 2s:b]", func(b *Backlog[string], r *recorder) {
		b.makeBundles = func(names []string) []Bundle {
			time.Sleep(500 * time.Millisecond)
			return r.makeBundles(names)
		}
		b.Add(r.renewals("a", 1, time.Hour)...)
		time.Sleep(time.Millisecond)
		b.Add(r.renewals("b", 1, time.Hour)...)
	})
}

// The slots behind the end of the heap would keep locks in memory that have long been released.
func TestSentRenewalIsNotKept(t *testing.T) {
	var waiting renewalHeap[string]
	waiting.add(Renewal[string]{Item: "a"})
	waiting.removeFirst()
	if kept := waiting[:1][0].Item; kept != "" {
		t.Errorf("the heap still refers to %q", kept)
	}
}
