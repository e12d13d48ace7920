package redlockgocron_test

import (
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/redlock"
)

func (w *world) emptyAllNodes() {
	for _, n := range w.fleet.Nodes() {
		w.is(n.RestartEmpty(), nil)
	}
}

func TestAQuarantineSkipsNoRun(t *testing.T) {
	everyMinute := gocron.CronJob("* * * * *", false)
	bubble(t, "with a Locker", func(w *world) {
		w.job, w.hold = everyMinute, 100*time.Millisecond
		w.hosts(w.locked, time.Millisecond, 0, 0, 0)
		w.after(53*time.Second, 0)
		w.emptyAllNodes()
		w.after(30*time.Second, 1)
	})
	bubble(t, "with an Elector whose leader has noticed its loss", func(w *world) {
		w.job = everyMinute
		w.hosts(w.elected, time.Millisecond, 0, 0)
		w.after(109*time.Second, 1)
		w.emptyAllNodes()
		w.after(30*time.Second, 2)
	})
	bubble(t, "a follower does not repeat the run of a leader that has not noticed", func(w *world) {
		leader, follower := w.elector(w.locks()), w.elector(w.locks())
		w.is(leader.IsLeader(w.Context()), nil)
		w.is(follower.IsLeader(w.Context()), redlock.ErrHeld)
		w.emptyAllNodes()
		w.is(leader.IsLeader(w.Context()), nil)
		w.is(follower.IsLeader(w.Context()), redlock.ErrNoQuorum)
	})
	bubble(t, "nor does a follower that has never asked", func(w *world) {
		leader := w.elector(w.locks())
		w.is(leader.IsLeader(w.Context()), nil)
		follower := w.elector(w.locks())
		w.emptyAllNodes()
		w.is(leader.IsLeader(w.Context()), nil)
		w.is(follower.IsLeader(w.Context()), redlock.ErrNoQuorum)
	})
	for _, longest := range []time.Duration{0, 5 * time.Second} {
		bubble(t, "unless it is longer than "+longest.String(), func(w *world) {
			l, err := redlockgocron.NewLocker(w.locks(), 2*time.Second)
			w.is(err, nil)
			l.SetLongestQuarantine(longest)
			w.emptyAllNodes()
			w.together(1500*time.Millisecond, redlock.ErrNoQuorum, func(job string) error {
				_, err := l.Lock(w.Context(), job)
				return err
			})
		})
	}
}
