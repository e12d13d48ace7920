package redlockgocron_test

import (
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

func (f *fixture) restartNodesWithoutData() {
	for _, n := range f.fleet.Nodes() {
		require.NoError(f, n.RestartEmpty())
	}
}

// All nodes restart without data shortly before a run is due. The run is delayed until the quarantine ends, unless that
// could duplicate it or the quarantine is too long. Scenarios start 5 s past the minute.
func TestRunsDuringQuarantine(t *testing.T) {
	everyMinute := gocron.CronJob("* * * * *", false)
	runScenario(t, "with a Locker", func(f *fixture) {
		f.job, f.hold = everyMinute, 100*time.Millisecond
		f.startHosts(f.withLocker, jobTakes(time.Millisecond), clockSkews{0, 0, 0})
		f.requireTotalRunsAfter(53*time.Second, 0)
		f.restartNodesWithoutData()
		f.requireTotalRunsAfter(30*time.Second, 1)
	})
	runScenario(t, "with an Elector whose leader has noticed its loss", func(f *fixture) {
		f.job = everyMinute
		f.startHosts(f.withElector, jobTakes(time.Millisecond), clockSkews{0, 0})
		f.requireTotalRunsAfter(109*time.Second, 1)
		f.restartNodesWithoutData()
		f.requireTotalRunsAfter(30*time.Second, 2)
	})
	runScenario(t, "a follower does not repeat the run of a leader that has not noticed", func(f *fixture) {
		leader, follower := f.mustNewElector(f.newRedlock()), f.mustNewElector(f.newRedlock())
		require.NoError(f, leader.IsLeader(f.Context()))
		require.ErrorIs(f, follower.IsLeader(f.Context()), redlock.ErrHeld)
		f.restartNodesWithoutData()
		require.NoError(f, leader.IsLeader(f.Context()))
		require.ErrorIs(f, follower.IsLeader(f.Context()), redlock.ErrNoQuorum)
	})
	runScenario(t, "a follower that has never called IsLeader does not repeat the run", func(f *fixture) {
		leader := f.mustNewElector(f.newRedlock())
		require.NoError(f, leader.IsLeader(f.Context()))
		follower := f.mustNewElector(f.newRedlock())
		f.restartNodesWithoutData()
		require.NoError(f, leader.IsLeader(f.Context()))
		require.ErrorIs(f, follower.IsLeader(f.Context()), redlock.ErrNoQuorum)
	})
	for _, longest := range []time.Duration{0, 5 * time.Second} {
		runScenario(t, "the run is skipped if the quarantine is longer than "+longest.String(), func(f *fixture) {
			locker, err := redlockgocron.NewLocker(f.newRedlock(), 2*time.Second)
			require.NoError(f, err)
			locker.SetLongestQuarantine(longest)
			f.restartNodesWithoutData()
			f.requireConcurrentJobsReturn(1500*time.Millisecond, redlock.ErrNoQuorum, func(job string) error {
				_, err := locker.Lock(f.Context(), job)
				return err
			})
		})
	}
}
