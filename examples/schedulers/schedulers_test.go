package schedulers

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // needed for synctest with -race
)

// host holds the dependencies of the recipes. It pushes reports to the asynq queue on a node.
type host struct {
	*redlocktest.Node
	name   string
	locker *redlock.Locker
}

const queue = "asynq:{default}:pending"

func (h host) MakeRedisClient() any       { return redis.NewClient(h.Options()) }
func (h host) report(ctx context.Context) { h.Client().RPush(ctx, queue, h.name) }

var recipes = map[string]func(context.Context, host) error{
	"cron":    func(ctx context.Context, h host) error { return Cron(ctx, h.locker, h.name, h.report) },
	"gocron":  func(ctx context.Context, h host) error { return Gocron(ctx, h.locker, h.report) },
	"elected": func(ctx context.Context, h host) error { return Elected(ctx, h.locker, h.report) },
	"asynq":   func(ctx context.Context, h host) error { return Asynq(ctx, h.locker, h.name, h) },
	"once": func(ctx context.Context, h host) (err error) {
		// The second host runs 15 s late, long after the first has finished the job.
		late := map[string]time.Duration{"1": 15 * time.Second}[h.name]
		for err == nil {
			select {
			case <-time.After(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + late))):
				err = Once(ctx, h.locker, h.report)
			case <-ctx.Done():
				return nil
			}
		}
		return err
	},
}

// Each recipe runs the job once per minute on one of two hosts, even after the first host stops. The gocron recipes
// log runs that are skipped because there is no quorum, but not runs that another host executes.
func TestOnceAMinute(t *testing.T) {
	defer log.SetOutput(log.Writer())
	for name, recipe := range recipes {
		var logs strings.Builder
		log.SetOutput(&logs)
		synctest.Test(t, func(t *testing.T) {
			fleet := redlocktest.New(t, 3, redlocktest.Piped())
			var hosts sync.WaitGroup
			for i, lifetime := range []time.Duration{150 * time.Second, 260 * time.Second} {
				locker, err := redlock.New(fleet.Clients())
				require.NoError(t, err)
				if i == 0 {
					require.NoError(t, locker.Bootstrap(t.Context()))
				}
				hosts.Go(func() {
					defer locker.Close()
					ctx, cancel := context.WithTimeout(t.Context(), lifetime)
					defer cancel()
					if err := recipe(ctx, host{fleet.Node(0), fmt.Sprint(i), locker}); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
				time.Sleep(10 * time.Second)
			}
			for minute := range int64(4) {
				time.Sleep(time.Minute)
				if n := fleet.Node(0).Client().LLen(t.Context(), queue).Val(); n != minute+1 {
					t.Errorf("%s: %d reports in %d minutes", name, n, minute+1)
				}
			}
			hosts.Wait()
			if name == "gocron" || name == "elected" {
				locker, _ := redlock.New(fleet.Clients())
				defer locker.Close()
				fleet.Node(1).Kill()
				fleet.Node(2).Kill()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				err := recipe(ctx, host{fleet.Node(0), "2", locker})
				if s := logs.String(); err != nil || strings.Count(s, "skipped: ") != 1 || !strings.Contains(s, redlock.ErrNoQuorum.Error()) ||
					fleet.Node(0).Client().LLen(t.Context(), queue).Val() != 4 {
					t.Errorf("%s without a quorum: want no report and one message, got %v and %q", name, err, s)
				}
			}
		})
	}
}

// A host that shuts down during a job must keep its lock until the job returns.
func TestShutdownKeepsLockUntilJobReturns(t *testing.T) {
	cron := func(ctx context.Context, locker *redlock.Locker, report func(context.Context)) error {
		return Cron(ctx, locker, "host", report)
	}
	for _, test := range []struct {
		name, lockName string
		recipe         func(context.Context, *redlock.Locker, func(context.Context)) error
	}{
		{"Once", "report", Once},
		{"Gocron", "report", Gocron},
		{"Elected", "scheduler", Elected},
		{"Cron", "leader/cron", cron},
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
