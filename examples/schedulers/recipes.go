// Package schedulers has the recipes of docs/schedulers.md.
package schedulers

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/hibiken/asynq"
	"github.com/robfig/cron/v3"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
)

// Once runs report on one of the hosts that call it within six seconds.
func Once(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	k, err := locker.TryLock(ctx, "report")
	switch {
	case errors.Is(err, redlock.ErrHeld):
		return nil // another host runs it, or has just done so
	case err != nil:
		return err
	}
	report(k.Context())
	_, err = k.Detach() // and not Unlock: a host whose clock is late would run it again
	return err
}

// Gocron runs each job of go-co-op/gocron on the host that is quickest.
func Gocron(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
	once, err := redlockgocron.NewLocker(locker, 5*time.Second)
	if err != nil {
		return err
	}
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(once))
	if err != nil {
		return err
	}
	_, err = s.NewJob(gocron.CronJob("* * * * *", false), gocron.NewTask(report), gocron.WithName("report"))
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
	return leader.New(locker, "leader/cron", host).Run(ctx, leader.Callbacks{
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
	return leader.New(locker, "leader/asynq", host).Run(ctx, leader.Callbacks{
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
