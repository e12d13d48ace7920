package redlockgocron_test

import (
	"errors"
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
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

const period = 10 * time.Second // of the job

// world is five nodes that may vote, and hosts with the same job.
type world struct {
	*testing.T
	fleet *redlocktest.Fleet
	job   gocron.JobDefinition
	hold  time.Duration
	stop  []func() // ends a host as a program does that was told to

	mu    sync.Mutex
	due   []int64 // for each run that began: when it was due,
	where []int   // and on which host
}

func bubble(t *testing.T, name string, f func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{T: t, fleet: redlocktest.New(t, 5, redlocktest.Piped()), job: gocron.CronJob("*/10 * * * * *", true), hold: period / 2}
			w.is(w.locks().Bootstrap(t.Context()), nil)
			time.Sleep(period / 2) // nobody begins when a run is due
			f(w)
		})
	})
}

func (w *world) is(err, want error) {
	w.Helper()
	if !errors.Is(err, want) {
		w.Fatalf("got %v, want %v", err, want)
	}
}

func (w *world) locks(options ...redlock.Option) *redlock.Locker {
	l, err := redlock.New(w.fleet.Clients(), options...)
	w.is(err, nil)
	w.Cleanup(func() { _ = l.Close() })
	return l
}

func (w *world) elector(locks *redlock.Locker) *redlockgocron.Elector {
	e, err := redlockgocron.NewElector(locks, "scheduler")
	w.is(err, nil)
	return e
}

func (w *world) elected(locks *redlock.Locker) gocron.SchedulerOption {
	return gocron.WithDistributedElector(w.elector(locks))
}

func (w *world) locked(locks *redlock.Locker) gocron.SchedulerOption {
	l, err := redlockgocron.NewLocker(locks, w.hold)
	w.is(err, nil)
	return gocron.WithDistributedLocker(l)
}

// clock is ahead of the real one.
type clock struct {
	clockwork.Clock
	ahead time.Duration
}

func (c clock) Now() time.Time { return c.Clock.Now().Add(c.ahead) }

// hosts starts a host for each number, whose clock is ahead by so many seconds.
func (w *world) hosts(coordinate func(*redlock.Locker) gocron.SchedulerOption, takes time.Duration, ahead ...time.Duration) {
	for host, seconds := range ahead {
		locks, its := w.locks(), clock{clockwork.NewRealClock(), seconds * time.Second}
		s, err := gocron.NewScheduler(coordinate(locks), gocron.WithClock(its), gocron.WithLocation(time.UTC))
		w.is(err, nil)
		_, err = s.NewJob(w.job, gocron.NewTask(func() {
			w.mu.Lock()
			w.due, w.where = append(w.due, time.Now().Round(period).Unix()), append(w.where, host)
			w.mu.Unlock()
			time.Sleep(takes)
		}), gocron.WithName("report"))
		w.is(err, nil)
		s.Start()
		w.stop = append(w.stop, func() { _ = errors.Join(s.Shutdown(), locks.Close()) })
		w.Cleanup(w.stop[len(w.stop)-1])
	}
}

// after waits, and wants so many runs since the beginning, each due at another time. It returns their hosts.
func (w *world) after(d time.Duration, runs int) []int {
	w.Helper()
	time.Sleep(d)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.due) != runs || len(slices.Compact(slices.Sorted(slices.Values(w.due)))) != runs {
		w.Fatalf("runs at %v on %v, want %d different times", w.due, w.where, runs)
	}
	return slices.Clone(w.where)
}

func TestLocker(t *testing.T) {
	bubble(t, "all ask in one moment", func(w *world) {
		w.hosts(w.locked, time.Millisecond, 0, 0, 0, 0, 0)
		w.after(10*period, 10)
	})
	bubble(t, "each thinks that it is due at another moment", func(w *world) {
		w.hosts(w.locked, time.Millisecond, -2, -1, 0, 1, 2)
		w.after(10*period, 10)
	})
	bubble(t, "runs are skipped while a long one renews its lock", func(w *world) {
		w.hosts(w.locked, 5*period/2, 0, 0, 0)
		w.after(9*period+period/4, 3)
	})
	bubble(t, "who ends right after a run does not free it for one that is behind", func(w *world) {
		w.hosts(w.locked, time.Millisecond, 0, -1)
		w.after(period/2+10*time.Millisecond, 1)
		w.stop[0]()
		w.after(3*period/2, 2)
	})
	bubble(t, "nodes that were off between two runs wait for a request before they vote", func(w *world) {
		w.hosts(w.locked, time.Millisecond, 0, 0)
		w.after(period, 1)
		for _, n := range w.fleet.Nodes() {
			w.is(n.Restart(), nil)
		}
		w.after(2*period, 2) // the first of these waits for the quarantine, and its hold covers the second
	})
	bubble(t, "a DurationJob on hosts that started apart runs once a period, with a hold above the MaxTTL", func(w *world) {
		w.job, w.hold = gocron.DurationJob(time.Minute), 55*time.Second
		for range 3 {
			w.hosts(w.locked, time.Millisecond, 0)
			time.Sleep(15 * time.Second)
		}
		w.after(10*time.Minute, 10)
		w.stop[0]()
		w.after(10*time.Minute, 20)
	})
	bubble(t, "both names exclude, as in older versions, and a skipped run leaves no hold", func(w *world) {
		old, ctx := w.locks(), w.Context()
		l, _ := redlockgocron.NewLocker(w.locks(), time.Hour)
		for _, name := range []string{"report", "report/started"} {
			k, err := old.Lock(ctx, name, redlock.Wait(time.Second))
			w.is(err, nil)
			_, err = l.Lock(ctx, "report")
			w.is(err, redlock.ErrHeld)
			w.is(k.Unlock(ctx), nil)
		}
	})
	bubble(t, "a host that is behind does not repeat a run when silent nodes answer just after the hold", func(w *world) {
		const hold = 2 * time.Second
		punctual, _ := redlockgocron.NewLocker(w.locks(), hold)
		behind, _ := redlockgocron.NewLocker(w.locks(), hold)
		run, err := punctual.Lock(w.Context(), "report")
		w.is(err, nil)
		w.is(run.Unlock(w.Context()), nil)
		time.AfterFunc(hold+100*time.Millisecond, func() {
			for _, n := range w.fleet.Nodes() {
				n.Resume()
			}
		})
		time.Sleep(hold/2 - 100*time.Millisecond)
		for _, n := range w.fleet.Nodes() {
			n.Pause()
		}
		_, err = behind.Lock(w.Context(), "report")
		w.is(err, redlock.ErrNoQuorum)
		time.Sleep(hold)
	})
	bubble(t, "a stray key on a node that the majority needs skips no run, unlike a holder", func(w *world) {
		first, _ := redlockgocron.NewLocker(w.locks(redlock.WithKeyPrefix("")), w.hold)
		second, _ := redlockgocron.NewLocker(w.locks(redlock.WithKeyPrefix("")), w.hold)
		w.fleet.Node(0).Kill()
		w.fleet.Node(1).Kill()
		w.is(w.fleet.Node(2).Client().Set(w.Context(), "report/started", "stray", time.Second).Err(), nil)
		_, err := first.Lock(w.Context(), "report")
		w.is(err, nil)
		w.together(100*time.Millisecond, redlock.ErrHeld, func(string) error {
			_, err := second.Lock(w.Context(), "report")
			return err
		})
	})
	bubble(t, "a hold that is shorter than a round trip skips no run", func(w *world) {
		l, _ := redlockgocron.NewLocker(w.locks(), 10*time.Millisecond)
		w.delay(20 * time.Millisecond)
		_, err := l.Lock(w.Context(), "report")
		w.is(err, nil)
	})
	bubble(t, "nodes that are slow but within their timeout skip no run", func(w *world) {
		locks := w.locks(redlock.WithNodeTimeout(2 * time.Second))
		l, _ := redlockgocron.NewLocker(locks, time.Second)
		elector := w.elector(locks)
		w.delay(800 * time.Millisecond)
		_, err := l.Lock(w.Context(), "report")
		w.is(err, nil)
		w.is(elector.IsLeader(w.Context()), nil)
	})
	bubble(t, "a hold that is none is found at the start", func(w *world) {
		for _, hold := range []time.Duration{-1, 0, time.Millisecond} {
			_, err := redlockgocron.NewLocker(w.locks(), hold)
			w.is(err, redlock.ErrConfig)
		}
	})
}

func TestElector(t *testing.T) {
	bubble(t, "one host runs all jobs, and then another", func(w *world) {
		w.hosts(w.elected, time.Millisecond, 0, 0, 0, 0, 0)
		led := slices.Compact(w.after(5*period, 5))
		if len(led) != 1 {
			w.Errorf("hosts %v have led", led)
		}
		w.stop[led[0]]()
		w.after(5*period, 10)
	})
	bubble(t, "resign", func(w *world) {
		one, two, ctx := w.elector(w.locks()), w.elector(w.locks()), w.Context()
		w.is(one.Resign(ctx), redlock.ErrNotHeld)
		w.is(one.IsLeader(ctx), nil)
		w.is(one.IsLeader(ctx), nil)
		w.is(two.IsLeader(ctx), redlock.ErrHeld)
		w.is(one.Resign(ctx), nil)
		w.is(two.IsLeader(ctx), nil)
		w.is(one.IsLeader(ctx), redlock.ErrHeld)
	})
	bubble(t, "no name is a fault; a node with other settings is none, also when two start at once", func(w *world) {
		one, two, odd, ctx := w.locks(), w.locks(), w.fleet.Node(0).Client(), w.Context()
		_, err := redlockgocron.NewElector(one, "")
		w.is(err, redlock.ErrConfig)
		odd.Set(ctx, keyspace.Epoch, strings.Replace(odd.Get(ctx, keyspace.Epoch).Val(), "|10000|", "|20000|", 1), 0)
		_, err = one.Lock(ctx, "scheduler/prepare")
		w.is(err, nil)
		w.elector(two)
	})
}
