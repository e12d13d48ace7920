// Package schedulers contains the leader election and scheduled job recipes from the [guide].
//
// [guide]: https://github.com/quorumlock/redlock/blob/main/docs/guide.md#scheduled-jobs
package schedulers

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/hibiken/asynq"

	"github.com/quorumlock/redlock/fence"
	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/schedule"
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

// PayInterest pays interest once an hour, on one of the hosts that call it.
func PayInterest(
	ctx context.Context, locker *redlock.Locker, fences *fence.Table, payInterestFor func(time.Time) func(*sql.Tx) error,
) error {
	return schedule.Run(ctx, locker, "interest", schedule.Every(time.Hour),
		func(ctx context.Context, run schedule.Occurrence) error {
			return fences.Tx(ctx, run.Lock, payInterestFor(run.Due))
		})
}

// Gocron runs each go-co-op/gocron job on the first host to acquire the job's lock.
func Gocron(ctx context.Context, locker *redlock.Locker, report func(context.Context) error) error {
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
