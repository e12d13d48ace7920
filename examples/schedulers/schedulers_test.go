package schedulers

import (
	"context"
	"fmt"
	"log"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// errJob matches ErrHeld, so that it is lost if a recipe mistakes it for another host's run.
var errJob = fmt.Errorf("the job could not lock the orders: %w", redlock.ErrHeld)

// recipes has the recipes that run a job every minute.
var recipes = map[string]func(context.Context, host, job) error{
	"Gocron":  func(ctx context.Context, h host, job job) error { return Gocron(ctx, h.locker, job) },
	"Elected": func(ctx context.Context, h host, job job) error { return Elected(ctx, h.locker, logErrors(job)) },
}

type job = func(context.Context) error

func logErrors(job job) func(context.Context) {
	return func(ctx context.Context) {
		if err := job(ctx); err != nil {
			log.Print(err)
		}
	}
}

// schedule makes the hosts run job with the named recipe. The result checks in which minutes the runs have started.
func (d *deployment) schedule(recipe string, job func(minute int) error) (requireRuns func(minutes ...int)) {
	var mu sync.Mutex
	var runs []int
	d.recipe = func(ctx context.Context, h host) error {
		return recipes[recipe](ctx, h, func(context.Context) error {
			minute := int(d.elapsed() / time.Minute)
			mu.Lock()
			runs = append(runs, minute)
			mu.Unlock()
			return job(minute)
		})
	}
	return func(minutes ...int) {
		d.Helper()
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(runs, minutes) {
			d.Fatalf("the job ran in the minutes %v, want %v", runs, minutes)
		}
	}
}

func succeed(int) error { return nil }

func TestJobRunsOnceAMinuteDespiteAFailureAndADeployment(t *testing.T) {
	for recipe := range recipes {
		t.Run(recipe, func(t *testing.T) {
			simulate(t, 3, func(d *deployment) {
				requireRuns := d.schedule(recipe, func(minute int) error {
					if minute == 2 {
						return errJob
					}
					time.Sleep(28 * time.Second) // Each host is replaced during a run.
					return nil
				})
				d.startThreeHosts()
				d.sleepUntil(3*time.Minute + time.Second)
				d.deploy()
				requireRuns(1, 2, 3, 4, 5, 6)
				d.requireLogged(errJob.Error(), 1)
				d.requireLogged("\n", 1)
			})
		})
	}
}

// asynq only enqueues the job, so its failures do not affect the scheduler.
func TestAsynqEnqueuesOnceAMinuteDespiteADeployment(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.recipe = func(ctx context.Context, h host) error { return Asynq(ctx, h.locker, h.name, h) }
		d.startThreeHosts()
		d.sleepUntil(3*time.Minute + time.Second)
		d.deploy()
		require.Equal(d, "tasks", d.fleet.Node(0).Client().LLen(d.Context(), "asynq:{default}:pending").Val(), 6)
	})
}

func TestGocronJobThatHangsRunsAgainAfterAnHour(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		const end = 63*time.Minute + time.Second
		requireRuns := d.schedule("Gocron", func(minute int) error {
			if minute == 1 {
				d.sleepUntil(end)
			}
			return nil
		})
		d.startThreeHosts()
		d.sleepUntil(end)
		requireRuns(1, 62, 63)
	})
}

func TestRestartOfTheOnlyServerDelaysAGocronRun(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		requireRuns := d.schedule("Gocron", succeed)
		d.startThreeHosts()
		d.sleepUntil(2*time.Minute - time.Second)
		require.NoError(d, d.fleet.Node(0).RestartEmpty())
		d.sleepUntil(3*time.Minute + time.Second)
		requireRuns(1, 2, 3)
	})
}

func TestRunWithoutAQuorumIsLogged(t *testing.T) {
	for recipe := range recipes {
		t.Run(recipe, func(t *testing.T) {
			simulate(t, 1, func(d *deployment) {
				requireRuns := d.schedule(recipe, succeed)
				d.startHost()
				d.sleepUntil(30 * time.Second)
				d.fleet.Node(0).Kill()
				d.sleepUntil(110 * time.Second)
				requireRuns()
				d.requireLogged(redlock.ErrNoQuorum.Error(), 1)
			})
		})
	}
}

// A host that shuts down during a job must keep its lock until the job returns.
func TestShutdownKeepsLockUntilJobReturns(t *testing.T) {
	gocron := func(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
		return Gocron(ctx, locker, func(ctx context.Context) error {
			report(ctx)
			return nil
		})
	}
	for _, test := range []struct {
		name, lockName string
		recipe         func(context.Context, *redlock.Locker, func(context.Context)) error
	}{
		{"Gocron", "report", gocron},
		{"Elected", "scheduler", Elected},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locker := redlocktest.NewLocker(t)
				ctx, shutDown := context.WithCancel(t.Context())
				defer shutDown()
				heldAtEnd := make(chan bool, 1)
				err := test.recipe(ctx, locker, func(context.Context) {
					shutDown()
					time.Sleep(45 * time.Second)
					state, err := locker.Inspect(t.Context(), test.lockName)
					heldAtEnd <- err == nil && state.Held
				})
				if err != nil {
					t.Errorf("the recipe failed: %v", err)
				}
				locker.Close()
				if !<-heldAtEnd {
					t.Error("the lock was released while the job was running")
				}
			})
		})
	}
}
