// Package schedulers has the recipes of docs/guide.md.
package schedulers

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/hibiken/asynq"
	"github.com/robfig/cron/v3"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
)

// Once runs report on one of the hosts that call it within 30 seconds.
func Once(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	err := locker.TryDo(ctx, "report", func(ctx context.Context, _ *redlock.Lock) error {
		report(ctx)
		return nil
	}, redlock.MinHold(30*time.Second), redlock.WaitForNodes(time.Minute))
	if errors.Is(err, redlock.ErrHeld) {
		return nil // another host has this run
	}
	return err
}

// Gocron runs each job of go-co-op/gocron on the host that is quickest.
func Gocron(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	once, err := redlockgocron.NewLocker(locker, 5*time.Second)
	if err != nil {
		return err
	}
	alert := gocron.AfterLockError(func(_ uuid.UUID, job string, err error) {
		if !errors.Is(err, redlock.ErrHeld) {
			log.Printf("%s skipped: %v", job, err)
		}
	})
	s, err := gocron.NewScheduler(
		gocron.WithDistributedLocker(once),
		gocron.WithGlobalJobOptions(gocron.WithEventListeners(alert)),
		gocron.WithStopTimeout(time.Hour), // Shutdown must wait for the longest job.
	)
	if err != nil {
		return err
	}
	return run(ctx, s, report)
}

// Elected runs all jobs of go-co-op/gocron on one host.
func Elected(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	elector, err := redlockgocron.NewElector(locker, "scheduler")
	if err != nil {
		return err
	}
	s, err := gocron.NewScheduler(
		gocron.WithDistributedElector(logged{elector}),
		gocron.WithStopTimeout(time.Hour), // Shutdown must wait for the longest job.
	)
	if err != nil {
		return err
	}
	return run(ctx, s, report)
}

type logged struct{ gocron.Elector }

func (e logged) IsLeader(ctx context.Context) error {
	err := e.Elector.IsLeader(ctx)
	if err != nil && !errors.Is(err, redlock.ErrHeld) {
		log.Printf("job skipped: %v", err)
	}
	return err
}

func run(ctx context.Context, s gocron.Scheduler, report func(context.Context)) error {
	_, err := s.NewJob(gocron.CronJob("* * * * *", false), gocron.NewTask(report), gocron.WithName("report"))
	if err == nil {
		s.Start()
		<-ctx.Done()
	}
	return errors.Join(err, s.Shutdown()) // before the locker is closed
}

// Cron runs the jobs of robfig/cron on the host that leads.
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
			<-c.Stop().Done() // the next host leads when no job runs any more
		},
	})
}

// Asynq has the host that leads enqueue what is due.
func Asynq(ctx context.Context, locker *redlock.Locker, host string, queue asynq.RedisConnOpt) error {
	return leader.New(locker, "leader/asynq", host).RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(ctx context.Context, _ *leader.Term) {
			s := asynq.NewScheduler(queue, nil) // a new one for each term, since none starts twice
			// Unique: hosts whose clocks differ may both find it due as one follows the other.
			_, err := s.Register("* * * * *", asynq.NewTask("report", nil), asynq.Unique(30*time.Second))
			if err := errors.Join(err, s.Start()); err != nil {
				log.Fatal(err) // a schedule that cannot be read, on this host as on all others
			}
			<-ctx.Done()
			s.Shutdown()
		},
	})
}
