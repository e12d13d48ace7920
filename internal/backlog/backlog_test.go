package backlog

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/quorumlock/redlock/internal/racecrash" // bubbles, and -race
)

// recorder logs what a Backlog does, with the time.
type recorder struct {
	began time.Time
	log   []string
}

func (r *recorder) record(what any) {
	r.log = append(r.log, fmt.Sprint(time.Since(r.began), ":", what))
}

// bundle returns a bundle that is alone in flight for a second, and may wait for 1.5 s.
func (r *recorder) bundle(name string, locks int, deadline time.Duration) *Bundle {
	send := func(onDecided func()) int {
		r.record(name)
		time.AfterFunc(time.Second, onDecided)
		return maxCostInFlight
	}
	return &Bundle{Locks: locks, Deadline: r.began.Add(deadline), OverloadedAt: time.Now().Add(1500 * time.Millisecond), Send: send}
}

func play(t *testing.T, want string, f func(*Backlog, *recorder)) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{began: time.Now()}
		f(New(time.Now, func(overloaded bool) { r.record(overloaded) }), r)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := fmt.Sprint(r.log); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestEarliestDeadlineGoesFirst(t *testing.T) {
	play(t, "[0s:a 1s:urgent 2s:b 3s:c]", func(b *Backlog, r *recorder) {
		b.Add(r.bundle("a", 1, time.Hour), r.bundle("b", 1, time.Hour), r.bundle("c", 1, time.Hour))
		time.Sleep(time.Millisecond)
		b.Add(r.bundle("urgent", 1, time.Minute))
	})
}

func TestOverloadedUntilNothingWaits(t *testing.T) {
	play(t, "[0s:a 1s:b 2s:true 2s:c 3s:d 4s:false 4s:e]", func(b *Backlog, r *recorder) {
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			b.Add(r.bundle(name, minLocksForOverload/2, time.Hour))
		}
	})
}

// Nodes whose circuits are open reply before Send returns.
func TestDecisionDuringSendLeavesNoCostInFlight(t *testing.T) {
	play(t, "[0s:next]", func(b *Backlog, r *recorder) {
		decideAtOnce := func(onDecided func()) int {
			onDecided()
			return maxCostInFlight
		}
		b.Add(&Bundle{Locks: 1, Send: decideAtOnce}, r.bundle("next", 1, time.Hour))
	})
}
