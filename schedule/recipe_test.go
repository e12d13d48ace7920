package schedule_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/schedule"
)

// runRecipe is the RunEvery loop that the guide of release b57d51e3 told users to paste, with the host's clock and the
// deployment's schedule. interval is the shortest time between two runs.
func (d *deployment) runRecipe(interval time.Duration) program {
	return func(ctx context.Context, h *host, job schedule.Job) error {
		var runs sync.WaitGroup
		defer runs.Wait()
		for due := d.schedule.Next(h.now()); !due.IsZero(); due = d.schedule.Next(h.now()) {
			for h.now().Before(due) {
				if takes(min(due.Sub(h.now()), 10*time.Second))(ctx, schedule.Occurrence{}) != nil {
					return nil
				}
			}
			run := func(ctx context.Context, lock *redlock.Lock) error {
				return job(ctx, schedule.Occurrence{Due: due, Lock: lock})
			}
			runs.Go(func() {
				_ = h.locker.TryDo(ctx, jobName, run,
					redlock.MinHold(min(interval/3, time.Minute)), redlock.WaitForNodes(interval/2), redlock.MaxHold(time.Hour))
			})
		}
		return nil
	}
}

func TestSwitchFromTheRecipeInOneDeployment(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, newHostOffset := range []time.Duration{-9 * time.Second, 0, 9 * time.Second} {
		for _, duration := range []time.Duration{0, 30 * time.Second} {
			t.Run(fmt.Sprint(newHostOffset, " ", duration), func(t *testing.T) {
				simulate(t, 3, func(d *deployment) {
					d.job = takes(duration)
					for range 3 {
						d.startProgram(0, d.runRecipe(time.Minute))
					}
					// The new hosts start just after a due time, after the recipe's hold, and between two runs.
					for i, at := range []time.Duration{61 * time.Second, 145 * time.Second, 225 * time.Second} {
						d.sleepUntil(at)
						d.startProgram(newHostOffset, d.runPackage)
						d.hosts[i].stop()
					}
					d.sleepUntil(280 * time.Second)
					d.requireRuns(time.Minute, 1, 2, 3, 4)
				})
			})
		}
	}
}

func TestRecipeRunsTheJobIfTheFirstHostCrashesBeforeItIsDue(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.onFirst(becameFirst, (*host).crash)
		d.startProgram(0, d.runRecipe(time.Minute))
		d.startHost()
		d.sleepUntil(61 * time.Second)
		d.requireRuns(time.Minute, 1)
	})
}

func TestRunOfTheRecipeIsRecordedForLateHosts(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.sleepUntil(55 * time.Second)
		d.startProgram(time.Second, d.runRecipe(time.Minute))
		d.startHosts(2)
		d.startProgram(-40*time.Second, d.runPackage)
		d.sleepUntil(110 * time.Second)
		d.requireRuns(time.Minute, 1)
		d.requireMessages("00:01:00 scheduled run left to another client")
	})
}

func TestLaggingHostSeesTheEndOfTheHoldOfTheRecipe(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.sleepUntil(50 * time.Second)
		d.startProgram(0, d.runRecipe(time.Minute))
		d.startProgram(-19500*time.Millisecond, d.runPackage)
		d.sleepUntil(110 * time.Second)
		d.requireRuns(time.Minute, 1)
	})
}

func TestNewHostDoesNotLookBackBeyondTheHoldOfTheRecipe(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = schedule.Every(12 * time.Second)
		d.startProgram(0, d.runRecipe(12*time.Second))
		d.sleepUntil(41 * time.Second)
		d.startHost()
		d.sleepUntil(47 * time.Second)
		d.requireRuns(12*time.Second, 3)
	})
}

func TestHoldOfTheRecipeOnABareMajorityIsSeenWhileANodeIsDown(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.startProgram(0, d.runRecipe(time.Minute))
		d.startProgram(-3*time.Second, d.runPackage)
		d.sleepUntil(61 * time.Second)
		require.Equal(d, "deleted holds", d.fleet.Node(2).Client().Del(d.Context(), jobName).Val(), 1)
		d.fleet.Node(0).Kill()
		d.sleepUntil(110 * time.Second)
		d.requireRuns(time.Minute, 1)
	})
}
