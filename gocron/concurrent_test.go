package redlockgocron_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// together calls ask for many jobs at once. Each must get the answer want within the limit.
func (w *world) together(limit time.Duration, want error, ask func(job string) error) {
	w.Helper()
	began := time.Now()
	errs := make([]error, 20)
	var jobs sync.WaitGroup
	for i := range errs {
		jobs.Go(func() { errs[i] = ask(fmt.Sprint("job", i)) })
	}
	jobs.Wait()
	for _, err := range errs {
		w.is(err, want)
	}
	took := time.Since(began)
	if took > limit {
		w.Errorf("the last job was answered after %v, want at most %v", took, limit)
	}
}

// delay makes every node slow.
func (w *world) delay(d time.Duration) {
	for _, n := range w.fleet.Nodes() {
		n.Delay(d)
	}
}

func TestJobsThatAreDueTogether(t *testing.T) {
	for name, fail := range map[string]func(*redlocktest.Node){"dead": (*redlocktest.Node).Kill, "silent": (*redlocktest.Node).Cut} {
		bubble(t, "an Elector gives up on "+name+" nodes after a second", func(w *world) {
			e := w.elector(w.locks())
			for _, n := range w.fleet.Nodes() {
				fail(n)
			}
			w.together(1500*time.Millisecond, redlock.ErrNoQuorum, func(string) error { return e.IsLeader(w.Context()) })
		})
		bubble(t, "a Locker gives up on "+name+" nodes after half of its hold", func(w *world) {
			l, err := redlockgocron.NewLocker(w.locks(), 2*time.Second)
			w.is(err, nil)
			for _, n := range w.fleet.Nodes() {
				fail(n)
			}
			w.together(1500*time.Millisecond, redlock.ErrNoQuorum, func(job string) error {
				_, err := l.Lock(w.Context(), job)
				return err
			})
		})
	}
	bubble(t, "more jobs than a Locker admits at once wait for their turn, and none is skipped", func(w *world) {
		l, _ := redlockgocron.NewLocker(w.locks(), 10*time.Millisecond)
		w.delay(20 * time.Millisecond)
		var skipped atomic.Int64
		var jobs sync.WaitGroup
		for i := range 600 {
			jobs.Go(func() {
				run, err := l.Lock(w.Context(), fmt.Sprint("job", i))
				if err != nil {
					skipped.Add(1)
					return
				}
				_ = run.Unlock(w.Context())
			})
		}
		jobs.Wait()
		if skipped.Load() > 0 {
			w.Errorf("%d jobs were skipped", skipped.Load())
		}
	})
	bubble(t, "all run on the leader, and none elsewhere, after few round trips", func(w *world) {
		one, two := w.elector(w.locks()), w.elector(w.locks())
		w.delay(10 * time.Millisecond)
		w.together(200*time.Millisecond, nil, func(string) error { return one.IsLeader(w.Context()) })
		w.together(200*time.Millisecond, redlock.ErrHeld, func(string) error { return two.IsLeader(w.Context()) })
	})
	bubble(t, "the end of a context concerns only its own job", func(w *world) {
		e := w.elector(w.locks())
		w.delay(10 * time.Millisecond)
		ask := func(limit time.Duration) <-chan error {
			answer := make(chan error, 1)
			go func() {
				ctx, cancel := context.WithTimeout(w.Context(), limit)
				defer cancel()
				answer <- e.IsLeader(ctx)
			}()
			time.Sleep(time.Microsecond) // So the jobs wait in this order.
			return answer
		}
		first := ask(2 * time.Millisecond)
		second := ask(4 * time.Millisecond)
		patient := ask(time.Minute)
		began := time.Now()
		w.is(<-ask(time.Millisecond), context.DeadlineExceeded)
		if time.Since(began) != time.Millisecond {
			w.Errorf("a job has waited for its turn for %v, with a context of 1ms", time.Since(began))
		}
		w.is(<-first, context.DeadlineExceeded)
		w.is(<-second, context.DeadlineExceeded)
		w.is(<-patient, nil)
	})
}
