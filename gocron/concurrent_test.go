package redlockgocron_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// requireConcurrentJobsReturn invokes call concurrently for 20 job names. Every call must return want within limit.
func (f *fixture) requireConcurrentJobsReturn(limit time.Duration, want error, call func(job string) error) {
	f.Helper()
	start := time.Now()
	errs := make([]error, 20)
	var jobs sync.WaitGroup
	for i := range errs {
		jobs.Go(func() { errs[i] = call(fmt.Sprint("job", i)) })
	}
	jobs.Wait()
	for _, err := range errs {
		require.ErrorIs(f, err, want)
	}
	took := time.Since(start)
	if took > limit {
		f.Errorf("the last call returned after %v, want at most %v", took, limit)
	}
}

func (f *fixture) delayAllNodes(d time.Duration) {
	for _, n := range f.fleet.Nodes() {
		n.Delay(d)
	}
}

// Jobs that are due at the same time must not accumulate each other's delays or be failed by each other's contexts.
func TestJobsThatAreDueTogether(t *testing.T) {
	for name, fail := range map[string]func(*redlocktest.Node){
		"stopped": (*redlocktest.Node).Kill, "partitioned": (*redlocktest.Node).Cut,
	} {
		runScenario(t, "an Elector gives up on "+name+" nodes after a second", func(f *fixture) {
			elector := f.mustNewElector(f.newRedlock())
			for _, n := range f.fleet.Nodes() {
				fail(n)
			}
			f.requireConcurrentJobsReturn(1500*time.Millisecond, redlock.ErrNoQuorum, func(string) error { return elector.IsLeader(f.Context()) })
		})
		runScenario(t, "a Locker gives up on "+name+" nodes after half of its hold", func(f *fixture) {
			locker, err := redlockgocron.NewLocker(f.newRedlock(), 2*time.Second)
			require.NoError(f, err)
			for _, n := range f.fleet.Nodes() {
				fail(n)
			}
			f.requireConcurrentJobsReturn(1500*time.Millisecond, redlock.ErrNoQuorum, func(job string) error {
				_, err := locker.Lock(f.Context(), job)
				return err
			})
		})
	}
	runScenario(t, "jobs beyond the Locker's concurrency limit wait instead of being skipped", func(f *fixture) {
		locker, _ := redlockgocron.NewLocker(f.newRedlock(), 10*time.Millisecond)
		f.delayAllNodes(20 * time.Millisecond)
		var skipped atomic.Int64
		var jobs sync.WaitGroup
		for i := range 600 {
			jobs.Go(func() {
				run, err := locker.Lock(f.Context(), fmt.Sprint("job", i))
				if err != nil {
					skipped.Add(1)
					return
				}
				_ = run.Unlock(f.Context())
			})
		}
		jobs.Wait()
		if skipped.Load() > 0 {
			f.Errorf("%d jobs were skipped", skipped.Load())
		}
	})
	runScenario(t, "all jobs on the leader and on a follower get their result in a few round trips", func(f *fixture) {
		one, two := f.mustNewElector(f.newRedlock()), f.mustNewElector(f.newRedlock())
		f.delayAllNodes(10 * time.Millisecond)
		f.requireConcurrentJobsReturn(200*time.Millisecond, nil, func(string) error { return one.IsLeader(f.Context()) })
		f.requireConcurrentJobsReturn(200*time.Millisecond, redlock.ErrHeld, func(string) error { return two.IsLeader(f.Context()) })
	})
	runScenario(t, "a context deadline affects only its own job", func(f *fixture) {
		elector := f.mustNewElector(f.newRedlock())
		f.delayAllNodes(10 * time.Millisecond)
		startIsLeader := func(limit time.Duration) <-chan error {
			result := make(chan error, 1)
			go func() {
				ctx, cancel := context.WithTimeout(f.Context(), limit)
				defer cancel()
				result <- elector.IsLeader(ctx)
			}()
			time.Sleep(time.Microsecond) // This makes the calls queue in the order in which they were started.
			return result
		}
		first := startIsLeader(2 * time.Millisecond)
		second := startIsLeader(4 * time.Millisecond)
		longTimeout := startIsLeader(time.Minute)
		start := time.Now()
		require.ErrorIs(f, <-startIsLeader(time.Millisecond), context.DeadlineExceeded)
		if time.Since(start) != time.Millisecond {
			f.Errorf("IsLeader took %v with a timeout of 1ms", time.Since(start))
		}
		require.ErrorIs(f, <-first, context.DeadlineExceeded)
		require.ErrorIs(f, <-second, context.DeadlineExceeded)
		require.NoError(f, <-longTimeout)
	})
}
