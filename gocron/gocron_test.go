package redlockgocron_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/jonboulle/clockwork"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// period is the interval of the default job.
const period = 10 * time.Second

// fixture has five bootstrapped nodes, and simulated hosts that all schedule the same job.
type fixture struct {
	*testing.T
	fleet    *redlocktest.Fleet
	job      gocron.JobDefinition
	hold     time.Duration  // the deduplication window
	stopHost []func() error // shuts down each host gracefully
	electors map[*redlock.Locker]*redlockgocron.Elector

	mu       sync.Mutex
	runTimes []int64 // the start of each run, rounded to the period, in Unix seconds
	runHosts []int   // the host of each run
}

// runScenario runs a scenario as a subtest in a synctest bubble.
func runScenario(t *testing.T, name string, scenario func(f *fixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{
				T:     t,
				fleet: redlocktest.New(t, 5, redlocktest.Piped()),
				job:   gocron.CronJob("*/10 * * * * *", true),
				hold:  period / 2,

				electors: map[*redlock.Locker]*redlockgocron.Elector{},
			}
			require.NoError(f, f.newRedlock().Bootstrap(t.Context()))
			time.Sleep(period / 2) // Start halfway between two runs.
			scenario(f)
		})
	})
}

func (f *fixture) newRedlock(options ...redlock.Option) *redlock.Locker {
	locker, err := redlock.New(f.fleet.Clients(), options...)
	require.NoError(f, err)
	f.Cleanup(func() { _ = locker.Close() })
	return locker
}

func (f *fixture) mustNewElector(locks *redlock.Locker) *redlockgocron.Elector {
	elector, err := redlockgocron.NewElector(locks, "scheduler")
	require.NoError(f, err)
	return elector
}

func (f *fixture) withElector(locks *redlock.Locker) gocron.SchedulerOption {
	f.electors[locks] = f.mustNewElector(locks)
	return gocron.WithDistributedElector(f.electors[locks])
}

func (f *fixture) withLocker(locks *redlock.Locker) gocron.SchedulerOption {
	locker, err := redlockgocron.NewLocker(locks, f.hold)
	require.NoError(f, err)
	return gocron.WithDistributedLocker(locker)
}

// skewedClock is ahead of the underlying clock by a fixed offset, which may be negative.
type skewedClock struct {
	clockwork.Clock
	offset time.Duration
}

func (c skewedClock) Now() time.Time { return c.Clock.Now().Add(c.offset) }

// clockSkews has one entry per host: how far the host's clock is ahead.
type clockSkews []time.Duration

// jobTakes is the duration of each run of the job.
type jobTakes time.Duration

// startHosts starts a scheduler with its own redlock.Locker for each entry of skews.
func (f *fixture) startHosts(coordinate func(*redlock.Locker) gocron.SchedulerOption, duration jobTakes, skews clockSkews) {
	for host, skew := range skews {
		locks := f.newRedlock()
		hostClock := skewedClock{clockwork.NewRealClock(), skew}
		s, err := gocron.NewScheduler(coordinate(locks), gocron.WithClock(hostClock), gocron.WithLocation(time.UTC))
		require.NoError(f, err)
		_, err = s.NewJob(f.job, gocron.NewTask(func() {
			f.mu.Lock()
			f.runTimes = append(f.runTimes, time.Now().Round(period).Unix())
			f.runHosts = append(f.runHosts, host)
			f.mu.Unlock()
			time.Sleep(time.Duration(duration))
		}), gocron.WithName("report"))
		require.NoError(f, err)
		s.Start()
		stop := func() error { return errors.Join(shutDown(s, f.electors[locks]), locks.Close()) }
		f.stopHost = append(f.stopHost, stop)
		f.Cleanup(func() { _ = stop() })
	}
}

// shutDown follows the Shutdown section of the package documentation. elector is nil on a host with a Locker.
func shutDown(scheduler gocron.Scheduler, elector *redlockgocron.Elector) error {
	if err := scheduler.Shutdown(); err != nil {
		return err
	}
	if elector != nil {
		_ = elector.Resign(context.Background())
	}
	return nil
}

// requireStopsAfter shuts down a host, which must take exactly d and leave no lock to expire.
func (f *fixture) requireStopsAfter(host int, d time.Duration) {
	f.Helper()
	began := time.Now()
	require.NoError(f, f.stopHost[host]())
	require.Equal(f, "duration of the shutdown", time.Since(began), d)
}

// requireTotalRunsAfter sleeps for d. It then checks the number of runs since the start of the scenario, and that no
// two of them started in the same period. It returns the host of each run.
func (f *fixture) requireTotalRunsAfter(d time.Duration, runs int) []int {
	f.Helper()
	time.Sleep(d)
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.runTimes) != runs || len(slices.Compact(slices.Sorted(slices.Values(f.runTimes)))) != runs {
		f.Fatalf("runs at %v on %v, want %d different times", f.runTimes, f.runHosts, runs)
	}
	return slices.Clone(f.runHosts)
}

// With a Locker, each scheduled run executes on at most one host. Scenarios use five nodes and start half a period
// before the first run. Unless they override it, the hold (deduplication window) is half a period.
func TestLocker(t *testing.T) {
	runScenario(t, "hosts with synchronized clocks run the job once per period", func(f *fixture) {
		f.startHosts(f.withLocker, jobTakes(time.Millisecond), clockSkews{0, 0, 0, 0, 0})
		f.requireTotalRunsAfter(10*period, 10)
	})
	runScenario(t, "hosts with skewed clocks run the job once per period", func(f *fixture) {
		f.startHosts(f.withLocker, jobTakes(time.Millisecond),
			clockSkews{-2 * time.Second, -time.Second, 0, time.Second, 2 * time.Second})
		f.requireTotalRunsAfter(10*period, 10)
	})
	runScenario(t, "runs are skipped while a long run renews its lock", func(f *fixture) {
		f.startHosts(f.withLocker, jobTakes(5*period/2), clockSkews{0, 0, 0})
		f.requireTotalRunsAfter(9*period+period/4, 3)
	})
	for maxHold, runs := range map[time.Duration]int{0: 1, -1: 1, 2 * period: 3} {
		runScenario(t, fmt.Sprint("a job that hangs runs again only after a positive MaxHold: ", maxHold), func(f *fixture) {
			withMaxHold := func(locks *redlock.Locker) gocron.SchedulerOption {
				locker, err := redlockgocron.NewLocker(locks, f.hold)
				require.NoError(f, err)
				locker.SetMaxHold(maxHold)
				return gocron.WithDistributedLocker(locker)
			}
			const hang = 8 * period
			f.startHosts(withMaxHold, jobTakes(hang), clockSkews{0, 0})
			f.requireTotalRunsAfter(hang-period, runs)
			for _, stop := range f.stopHost {
				_ = stop()
			}
			time.Sleep(hang)
		})
	}
	runScenario(t, "a lagging host does not repeat the run of a host that has just shut down", func(f *fixture) {
		f.startHosts(f.withLocker, jobTakes(time.Millisecond), clockSkews{0, -time.Second})
		f.requireTotalRunsAfter(period/2+10*time.Millisecond, 1)
		f.requireStopsAfter(0, 0)
		f.requireTotalRunsAfter(3*period/2, 2)
	})
	runScenario(t, "a host that shuts down during a run releases the lock when the job returns", func(f *fixture) {
		f.startHosts(f.withLocker, jobTakes(4*time.Second), clockSkews{0})
		f.requireTotalRunsAfter(period/2+time.Second, 1)
		f.requireStopsAfter(0, 3*time.Second)
		require.Equal(f, "keys", len(f.fleet.Keys("*report")), 0)
	})
	runScenario(t, "restarting all nodes between runs delays the next run", func(f *fixture) {
		f.startHosts(f.withLocker, jobTakes(time.Millisecond), clockSkews{0, 0})
		f.requireTotalRunsAfter(period, 1)
		for _, n := range f.fleet.Nodes() {
			require.NoError(f, n.Restart())
		}
		f.requireTotalRunsAfter(2*period, 2) // The next run waits for the quarantine, and its hold suppresses the following run.
	})
	runScenario(t, "a hold above the MaxTTL deduplicates a DurationJob on staggered hosts", func(f *fixture) {
		f.job, f.hold = gocron.DurationJob(time.Minute), 55*time.Second
		for range 3 {
			f.startHosts(f.withLocker, jobTakes(time.Millisecond), clockSkews{0})
			time.Sleep(15 * time.Second)
		}
		f.requireTotalRunsAfter(10*time.Minute, 10)
		f.requireStopsAfter(0, 0)
		f.requireTotalRunsAfter(10*time.Minute, 20)
	})
	runScenario(t, "either lock of another host blocks a run, and a skipped run leaves no hold", func(f *fixture) {
		oldVersion, ctx := f.newRedlock(), f.Context()
		locker, _ := redlockgocron.NewLocker(f.newRedlock(), time.Hour)
		for _, name := range []string{"report", "report/started"} {
			lock, err := oldVersion.Lock(ctx, name, redlock.Wait(time.Second))
			require.NoError(f, err)
			_, err = locker.Lock(ctx, "report")
			require.ErrorIs(f, err, redlock.ErrHeld)
			require.NoError(f, lock.Unlock(ctx))
		}
	})
	runScenario(t, "a lagging host does not repeat a run when paused nodes resume after the hold", func(f *fixture) {
		const hold = 2 * time.Second
		punctual, _ := redlockgocron.NewLocker(f.newRedlock(), hold)
		behind, _ := redlockgocron.NewLocker(f.newRedlock(), hold)
		run, err := punctual.Lock(f.Context(), "report")
		require.NoError(f, err)
		require.NoError(f, run.Unlock(f.Context()))
		time.AfterFunc(hold+100*time.Millisecond, func() {
			for _, n := range f.fleet.Nodes() {
				n.Resume()
			}
		})
		time.Sleep(hold/2 - 100*time.Millisecond)
		for _, n := range f.fleet.Nodes() {
			n.Pause()
		}
		_, err = behind.Lock(f.Context(), "report")
		require.ErrorIs(f, err, redlock.ErrNoQuorum)
		time.Sleep(hold)
	})
	runScenario(t, "Lock retries if a stray key blocks the quorum, but not if the lock is held", func(f *fixture) {
		first, _ := redlockgocron.NewLocker(f.newRedlock(redlock.WithKeyPrefix("")), f.hold)
		second, _ := redlockgocron.NewLocker(f.newRedlock(redlock.WithKeyPrefix("")), f.hold)
		f.fleet.Node(0).Kill()
		f.fleet.Node(1).Kill()
		require.NoError(f, f.fleet.Node(2).Client().Set(f.Context(), "report/started", "stray", time.Second).Err())
		_, err := first.Lock(f.Context(), "report")
		require.NoError(f, err)
		f.requireConcurrentJobsReturn(100*time.Millisecond, redlock.ErrHeld, func(string) error {
			_, err := second.Lock(f.Context(), "report")
			return err
		})
	})
	runScenario(t, "a hold that is shorter than a round trip skips no run", func(f *fixture) {
		locker, _ := redlockgocron.NewLocker(f.newRedlock(), 10*time.Millisecond)
		f.delayAllNodes(20 * time.Millisecond)
		_, err := locker.Lock(f.Context(), "report")
		require.NoError(f, err)
	})
	runScenario(t, "nodes that are slow but within their timeout skip no run", func(f *fixture) {
		locks := f.newRedlock(redlock.WithNodeTimeout(2 * time.Second))
		locker, _ := redlockgocron.NewLocker(locks, time.Second)
		elector := f.mustNewElector(locks)
		f.delayAllNodes(800 * time.Millisecond)
		_, err := locker.Lock(f.Context(), "report")
		require.NoError(f, err)
		require.NoError(f, elector.IsLeader(f.Context()))
	})
	runScenario(t, "NewLocker rejects a hold of 1ms or less", func(f *fixture) {
		for _, hold := range []time.Duration{-1, 0, time.Millisecond} {
			_, err := redlockgocron.NewLocker(f.newRedlock(), hold)
			require.ErrorIs(f, err, redlock.ErrConfig)
		}
	})
}

// With an Elector, only the leader runs the job, which is due once per period.
func TestElector(t *testing.T) {
	runScenario(t, "one host runs all jobs, and another takes over when it stops", func(f *fixture) {
		f.startHosts(f.withElector, jobTakes(time.Millisecond), clockSkews{0, 0, 0, 0, 0})
		leaders := slices.Compact(f.requireTotalRunsAfter(5*period, 5))
		if len(leaders) != 1 {
			f.Errorf("the job ran on hosts %v, want one host", leaders)
		}
		f.requireStopsAfter(leaders[0], 0)
		f.requireTotalRunsAfter(5*period, 10)
	})
	runScenario(t, "a leader that shuts down just before a run skips no run", func(f *fixture) {
		f.startHosts(f.withElector, jobTakes(time.Millisecond), clockSkews{0, 0})
		leaders := f.requireTotalRunsAfter(3*period/2-time.Second, 1)
		f.requireStopsAfter(leaders[0], 0)
		f.requireTotalRunsAfter(2*time.Second, 2)
	})
	runScenario(t, "a leader whose Shutdown times out leaves its lock to expire", func(f *fixture) {
		const jobDuration = 15 * time.Second // Shutdown waits for 10 s.
		f.startHosts(f.withElector, jobTakes(jobDuration), clockSkews{0})
		f.requireTotalRunsAfter(period/2+time.Second, 1)
		successor := f.mustNewElector(f.newRedlock())
		require.ErrorIs(f, f.stopHost[0](), gocron.ErrStopJobsTimedOut)
		require.ErrorIs(f, successor.IsLeader(f.Context()), redlock.ErrHeld)
		time.Sleep(jobDuration)
		require.NoError(f, successor.IsLeader(f.Context()))
		require.NoError(f, successor.Resign(f.Context()))
	})
	runScenario(t, "a lost term does not delay Close after a later term has been resigned", func(f *fixture) {
		locks, ctx := f.newRedlock(), f.Context()
		elector := f.mustNewElector(locks)
		require.NoError(f, elector.IsLeader(ctx))
		require.NoError(f, f.newRedlock().ForceUnlock(ctx, "scheduler"))
		time.Sleep(4 * time.Second) // The next renewal detects the loss.
		require.NoError(f, elector.IsLeader(ctx))
		require.NoError(f, elector.Resign(ctx))
		began := time.Now()
		require.NoError(f, locks.Close())
		require.Equal(f, "duration of Close", time.Since(began), 0)
	})
	runScenario(t, "Resign lets another host become the leader", func(f *fixture) {
		one, two, ctx := f.mustNewElector(f.newRedlock()), f.mustNewElector(f.newRedlock()), f.Context()
		require.ErrorIs(f, one.Resign(ctx), redlock.ErrNotHeld)
		require.NoError(f, one.IsLeader(ctx))
		require.NoError(f, one.IsLeader(ctx))
		require.ErrorIs(f, two.IsLeader(ctx), redlock.ErrHeld)
		require.NoError(f, one.Resign(ctx))
		require.NoError(f, two.IsLeader(ctx))
		require.ErrorIs(f, one.IsLeader(ctx), redlock.ErrHeld)
	})
	runScenario(t, "NewElector rejects an empty name, but tolerates contention and a misconfigured node", func(f *fixture) {
		one, two, ctx := f.newRedlock(), f.newRedlock(), f.Context()
		_, err := redlockgocron.NewElector(one, "")
		require.ErrorIs(f, err, redlock.ErrConfig)

		// Change the MaxTTL on one node, and hold the lock that a concurrent NewElector would use for its startup
		// check.
		client := f.fleet.Node(0).Client()
		epoch := client.Get(ctx, keyspace.Epoch).Val()
		client.Set(ctx, keyspace.Epoch, strings.Replace(epoch, "|10000|", "|20000|", 1), 0)
		_, err = one.Lock(ctx, "scheduler/prepare")
		require.NoError(f, err)
		f.mustNewElector(two)
	})
}
