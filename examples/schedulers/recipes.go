// Package schedulers contains the leader election and scheduled job recipes from the [guide].
//
// [guide]: https://github.com/quorumlock/redlock/blob/main/docs/guide.md#scheduled-jobs
package schedulers

import (
	"context"
	"errors"
	"log"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/hibiken/asynq"
	"github.com/robfig/cron/v3"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
)

// Lead runs work on one host at a time, until ctx is cancelled. The work must run until its context is cancelled, and
// stop everything before it returns.
func Lead(ctx context.Context, locker *redlock.Locker, host string, work func(context.Context, *leader.Term) error) error {
	return leader.New(locker, "leader/indexer", host).RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(leading context.Context, term *leader.Term) {
			err := work(leading, term)
			if leading.Err() != nil {
				return // This host is shutting down, or has lost the lock.
			}
			log.Print("resigning because the work ended: ", err)
			term.Resign(ctx) // Otherwise, this host would remain the leader and do nothing.
			select {
			case <-time.After(time.Second): // The pause limits the retries if the failure lasts.
			case <-ctx.Done():
			}
		},
	})
}

// Job is the work of a scheduled job.
type Job = func(context.Context) error

// RunEvery runs job on one host at each multiple of interval, until ctx is cancelled.
func RunEvery(ctx context.Context, locker *redlock.Locker, name string, interval time.Duration, job Job) {
	var runs sync.WaitGroup
	defer runs.Wait()
	for {
		due := time.Now().Truncate(interval).Add(interval)
		select {
		case <-time.After(time.Until(due)):
		case <-ctx.Done():
			return
		}
		runs.Go(func() { // A run that hangs must not stop this loop.
			if err := RunOnce(ctx, locker, name, interval, job); err != nil {
				log.Printf("%s: %v", name, err)
			}
		})
	}
}

// RunOnce runs job unless another host has started this run, or is still busy with the previous one.
func RunOnce(ctx context.Context, locker *redlock.Locker, name string, interval time.Duration, job Job) error {
	started := false
	run := func(ctx context.Context, _ *redlock.Lock) error {
		started = true
		return job(ctx)
	}
	err := locker.TryDo(ctx, name, run,
		redlock.MinHold(min(interval/3, time.Minute)), // Half of the MinHold is the limit for clock skew and for outages.
		redlock.WaitForNodes(interval/2),              // A quarantine that ends within this time only delays the run.
		redlock.MaxHold(time.Hour),                    // A run that hangs loses the lock. This must exceed your longest run.
	)
	if !started && errors.Is(err, redlock.ErrHeld) {
		return nil
	}
	return err
}

// Once runs report on only one of the hosts that call it within a 30-second window.
func Once(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	return RunOnce(ctx, locker, "report", 90*time.Second, func(ctx context.Context) error {
		report(ctx)
		return nil
	})
}

// Gocron runs each go-co-op/gocron job on the first host to acquire the job's lock.
func Gocron(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	return runGocron(ctx, locker, func(ctx context.Context) error {
		report(ctx)
		return nil
	})
}

// runGocron is Gocron for a job that can fail.
func runGocron(ctx context.Context, locker *redlock.Locker, report Job) error {
	jobLocker, err := redlockgocron.NewLocker(locker, 5*time.Second) // Clocks may differ by up to half of this window.
	if err != nil {
		return err
	}
	jobLocker.SetMaxHold(time.Hour) // A run that hangs loses the lock. This must exceed your longest run.
	logSkipped := gocron.AfterLockError(func(_ uuid.UUID, name string, err error) {
		if !errors.Is(err, redlock.ErrHeld) {
			log.Printf("%s skipped: %v", name, err)
		}
	})
	logFailed := gocron.AfterJobRunsWithError(func(_ uuid.UUID, name string, err error) {
		log.Printf("%s failed: %v", name, err)
	})
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(jobLocker), gocron.WithStopTimeout(time.Hour),
		gocron.WithGlobalJobOptions(gocron.WithEventListeners(logSkipped, logFailed)))
	if err != nil {
		return err
	}
	_, err = s.NewJob(gocron.CronJob("CRON_TZ=UTC * * * * *", false), gocron.NewTask(report), gocron.WithName("report"))
	if err == nil {
		s.Start()
		<-ctx.Done()
	}
	return errors.Join(err, s.Shutdown()) // This waits for running jobs. Close the Locker afterwards.
}

// Elected runs all go-co-op/gocron jobs on the elected leader. No job starts while a leader that is shutting down
// waits for its running jobs, so prefer [Gocron].
func Elected(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	elector, err := redlockgocron.NewElector(locker, "scheduler")
	if err != nil {
		return err
	}
	s, err := gocron.NewScheduler(
		gocron.WithDistributedElector(loggingElector{elector}),
		gocron.WithStopTimeout(time.Hour), // Shutdown must wait for the longest job.
	)
	if err != nil {
		return err
	}
	_, err = s.NewJob(gocron.CronJob("CRON_TZ=UTC * * * * *", false), gocron.NewTask(report))
	if err == nil {
		s.Start()
		<-ctx.Done()
	}
	if err := errors.Join(err, s.Shutdown()); err != nil { // This waits for running jobs.
		return err // A job may still be running, so the lock must be left to expire.
	}
	_ = elector.Resign(context.WithoutCancel(ctx)) // This fails on a host that is not the leader.
	return nil
}

type loggingElector struct{ gocron.Elector }

func (e loggingElector) IsLeader(ctx context.Context) error {
	err := e.Elector.IsLeader(ctx)
	if err != nil && !errors.Is(err, redlock.ErrHeld) {
		log.Printf("job skipped: %v", err)
	}
	return err
}

// CronWithLocks runs each robfig/cron job on the first host to acquire the job's lock.
func CronWithLocks(ctx context.Context, locker *redlock.Locker, report Job) error {
	c := cron.New(cron.WithLocation(time.UTC))
	_, err := c.AddFunc("* * * * *", func() {
		if err := RunOnce(ctx, locker, "report", time.Minute, report); err != nil {
			log.Print("report: ", err)
		}
	})
	if err != nil {
		return err
	}
	c.Start()
	<-ctx.Done()
	<-c.Stop().Done() // This waits for running jobs. Close the Locker afterwards.
	return nil
}

// Cron runs robfig/cron jobs on the elected leader. No job starts while a leader that is shutting down waits for its
// running jobs, so prefer [CronWithLocks].
func Cron(ctx context.Context, locker *redlock.Locker, host string, report func(context.Context)) error {
	everyMinute, err := cron.ParseStandard("* * * * *")
	if err != nil {
		return err
	}
	return leader.New(locker, "leader/cron", host).RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(ctx context.Context, _ *leader.Term) {
			c := cron.New()
			c.Schedule(everyMinute, cron.FuncJob(func() { report(ctx) }))
			c.Start()
			<-ctx.Done()
			<-c.Stop().Done() // Keep leadership until all running jobs finish.
		},
	})
}

// Asynq enqueues periodic asynq tasks from the elected leader.
func Asynq(ctx context.Context, locker *redlock.Locker, host string, queue asynq.RedisConnOpt) error {
	return leader.New(locker, "leader/asynq", host).RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(ctx context.Context, _ *leader.Term) {
			s := asynq.NewScheduler(queue, nil) // A scheduler cannot be restarted, so create one per term.
			// Unique prevents a duplicate task when leadership moves between hosts with clock skew.
			_, err := s.Register("* * * * *", asynq.NewTask("report", nil), asynq.Unique(30*time.Second))
			if err := errors.Join(err, s.Start()); err != nil {
				log.Fatal(err) // An invalid schedule would fail on every host.
			}
			<-ctx.Done()
			s.Shutdown()
		},
	})
}
