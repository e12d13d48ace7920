package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"
)

// inFirstRun returns a job that calls first in its first run, and otherwise succeeds.
func inFirstRun(first schedule.Job) schedule.Job {
	return func(ctx context.Context, run schedule.Occurrence) error {
		if run.Due.Minute() != 1 {
			return nil
		}
		return first(ctx, run)
	}
}

func TestEachRunStartsOnceOnFiftyHosts(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	simulate(t, 3, func(d *deployment) {
		var requests atomic.Int32
		d.lockerOptions = []redlock.Option{redlock.WithObserver(func(_ context.Context, event redlock.Event) {
			if event.Kind == redlock.AcquireStarted && event.Name == jobName {
				requests.Add(1)
			}
		})}
		d.startHosts(50)
		d.sleepUntil(122 * time.Second)
		d.requireRuns(time.Minute, 1, 2)
		d.requireMessages()
		require.Equal(d, "requests for the job's lock", requests.Load(), 2)
		last := d.lastStart()
		require.Equal(d, "lock", last.Lock.Name(), jobName)
		require.Equal(d, "due time", last.Due, d.began.Add(2*time.Minute))
		require.Equal(d, "delay of the start", last.at.Sub(last.Due).Round(100*time.Millisecond), 0)
	})
}

func TestIntervalBelowASecond(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = schedule.Every(250 * time.Millisecond)
		d.startHosts(2)
		d.sleepUntil(31100 * time.Millisecond)
		d.requireRuns(250*time.Millisecond, 120, 121, 122, 123, 124)
	})
}

func TestScheduleThatFailsToAdvanceOnceContinues(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = scheduleFunc(func(t time.Time) time.Time {
			if t.Equal(d.began.Add(2 * time.Minute)) {
				return t
			}
			return schedule.Every(2 * time.Minute).Next(t)
		})
		d.startHost()
		d.sleepUntil(250 * time.Second)
		d.requireRuns(time.Minute, 2, 4)
	})
}

func TestHoldDoesNotDelayRunsThatAreCloseTogether(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		// The job is due at the seconds 0, 2 and 30 of each minute.
		d.schedule = scheduleFunc(func(t time.Time) time.Time {
			minute := t.Truncate(time.Minute)
			return timetable{minute.Add(2 * time.Second), minute.Add(30 * time.Second), minute.Add(time.Minute)}.Next(t)
		})
		d.sleepUntil(70 * time.Second)
		d.startHost()
		d.sleepUntil(122500 * time.Millisecond)
		d.requireRuns(time.Second, 90, 120, 122)
	})
}

func TestLockerOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := redlocktest.New(t, 3, redlocktest.Piped()).Clients()
		sharded, err := groups.New(3, func(i int, inGroup redlock.Option) (*redlock.Locker, error) {
			return redlock.New(clients[i:i+1], inGroup)
		})
		require.NoError(t, err)
		defer sharded.Close()
		require.NoError(t, sharded.Bootstrap(t.Context()))
		time.Sleep(500 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var runs atomic.Int32
		count := func(context.Context, schedule.Occurrence) error {
			runs.Add(1)
			return nil
		}
		require.NoError(t, schedule.Run(ctx, sharded.For(jobName), jobName, schedule.Every(time.Second), count))
		require.Equal(t, "runs", runs.Load(), 20)
	})
}

func TestFailedRunIsLoggedOnceAndNotRepeated(t *testing.T) {
	for cause, fail := range map[string]func(*deployment, schedule.Occurrence) error{
		// This error would be lost if Run mistook it for another host's run.
		"redlock: held by another":      func(*deployment, schedule.Occurrence) error { return redlock.ErrHeld },
		"the job panicked: out of ink":  func(*deployment, schedule.Occurrence) error { panic("out of ink") },
		"the job called runtime.Goexit": func(*deployment, schedule.Occurrence) error { runtime.Goexit(); return nil },
		"redlock: lock lost": func(d *deployment, _ schedule.Occurrence) error {
			redlocktest.Lose(d, d.lastStart().host.locker, jobName)
			return nil
		},
	} {
		t.Run(cause, func(t *testing.T) {
			simulate(t, 1, func(d *deployment) {
				d.job = inFirstRun(func(_ context.Context, run schedule.Occurrence) error { return fail(d, run) })
				d.startHosts(3)
				d.sleepUntil(121 * time.Second)
				d.requireRuns(time.Minute, 1, 2)
				d.requireMessages("00:01:00 scheduled run failed: " + cause)
			})
		})
	}
}

func TestJobIsCancelledWhenItsLockIsLost(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.job = takes(time.Hour)
		h := d.startHost()
		d.sleepUntil(61 * time.Second)
		h.cut()
		d.sleepUntil(71 * time.Second)
		require.Equal(d, "has the job ended", !d.lastStart().endedAt.IsZero(), true)
	})
}

func TestRunThatFindsThePreviousRunBusyIsSkippedAndLoggedOnce(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.job = takes(150 * time.Second)
		d.startHost()
		d.startProgram(5*time.Second, d.runPackage)
		d.startProgram(-5*time.Second, d.runPackage)
		d.sleepUntil(250 * time.Second)
		d.requireRuns(time.Minute, 1, 4)
		d.requireMessages(
			"00:02:00 scheduled run skipped: the previous run is still busy",
			"00:03:00 scheduled run skipped: the previous run is still busy")
	})
}

func TestRunThatEndsJustBeforeTheNextDueTimeDoesNotDelayIt(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.job = takes(59500 * time.Millisecond)
		d.startHosts(2)
		d.sleepUntil(180100 * time.Millisecond)
		d.requireRuns(time.Minute, 1, 2, 3)
		d.requireMessages()
	})
}

func TestRunThatEndsJustAfterTheNextDueTimeOnlyDelaysIt(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.job = inFirstRun(takes(61 * time.Second))
		d.startHost()
		d.sleepUntil(125 * time.Second)
		d.requireRuns(time.Minute, 1, 2)
		d.requireMessages()
	})
}

func TestTimeoutCancelsTheJob(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = timetable{d.began.Add(time.Minute)}
		d.job = func(ctx context.Context, _ schedule.Occurrence) error {
			<-ctx.Done()
			return nil // The timeout is a failure even if the job does not say so.
		}
		<-d.startHost().done
		run := d.lastStart()
		require.Equal(d, "duration", run.endedAt.Sub(run.at), time.Hour)
		d.requireMessages("00:01:00 scheduled run failed: the run exceeded its timeout of 1h0m0s")
	})
}

func TestJobThatIgnoresItsTimeoutIsAbandoned(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.options = []schedule.Option{schedule.WithTimeout(55 * time.Second)}
		d.lockerOptions = []redlock.Option{redlock.WithTTL(time.Hour)}
		d.job = inFirstRun(func(context.Context, schedule.Occurrence) error {
			d.sleepUntil(10 * time.Minute)
			return errors.New("too late")
		})
		h := d.startHost()
		d.sleepUntil(190 * time.Second)
		h.stop()
		<-h.done
		require.Equal(d, "end of Run", time.Since(d.began).Truncate(time.Second), 10*time.Minute)
		d.requireRuns(time.Minute, 1, 3)
		d.requireMessages("00:02:00 scheduled run skipped", "00:01:00 scheduled run failed: the run exceeded its timeout of 55s")
	})
}

func TestShutdownCancelsTheJobAndKeepsItsLockUntilItReturns(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.job = inFirstRun(func(ctx context.Context, run schedule.Occurrence) error {
			<-ctx.Done()
			time.Sleep(30 * time.Second)
			return errors.Join(ctx.Err(), run.Lock.Err())
		})
		d.startHosts(2)
		d.sleepUntil(100 * time.Second)
		running := d.lastStart().host
		running.stop()
		<-running.done
		require.Equal(d, "end of Run", time.Since(d.began).Truncate(time.Second), 130*time.Second)
		d.requireRuns(time.Minute, 1)
		d.sleepUntil(132 * time.Second)
		d.requireRuns(time.Minute, 1, 2)
		d.requireMessages("00:01:00 scheduled run failed: context canceled")
	})
}

func TestKeysStayBounded(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	simulate(t, 1, func(d *deployment) {
		d.schedule = schedule.Every(5 * time.Second)
		d.startHosts(2)
		client := d.fleet.Node(0).Client()
		for _, elapsed := range []time.Duration{7 * time.Minute, 20 * time.Minute} {
			d.sleepUntil(elapsed + time.Second)
			require.Equal(d, "records", len(d.fleet.Keys(recordPrefix+"*")), 72)
			listed, err := client.ZCard(d.Context(), "redlock:placeholders").Result()
			require.NoError(d, err)
			if listed == 0 || listed > 2*72 {
				d.Errorf("the node lists %d holds after %v", listed, elapsed)
			}
		}
		d.stopHosts()
		time.Sleep(6 * time.Minute)
		require.Equal(d, "keys after the last record", len(d.fleet.Keys(jobName+"*")), 0)
	})
}

func TestRunReturnsErrClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker := redlocktest.NewLocker(t)
		var closing sync.WaitGroup
		defer closing.Wait()
		closing.Go(func() {
			time.Sleep(90 * time.Second)
			require.NoError(t, locker.Close())
		})
		require.ErrorIs(t, schedule.Run(t.Context(), locker, jobName, schedule.Every(time.Minute), takes(0)), redlock.ErrClosed)
	})
}

func TestACLThatDeniesTheRecordsIsRejectedImmediately(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 1, redlocktest.Processes())
	locker := fleet.Locker(t)
	run := func(pattern string) error {
		err := fleet.Node(0).Client().Do(t.Context(), "ACL", "SETUSER", "default", "resetkeys", "~redlock:*", "~report", pattern).Err()
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return schedule.Run(ctx, locker, jobName, schedule.Every(100*time.Millisecond), func(context.Context, schedule.Occurrence) error {
			cancel()
			return nil
		})
	}
	err := run("~other")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, recordPrefix, "NOPERM")
	require.NoError(t, run("~report/*"))
}

// scheduleFunc is a Schedule with the given Next method.
type scheduleFunc func(time.Time) time.Time

func (f scheduleFunc) Next(t time.Time) time.Time { return f(t) }

func TestInvalidInputIsRejectedImmediately(t *testing.T) {
	type arguments struct {
		locker   *redlock.Locker
		name     string
		schedule schedule.Schedule
		job      schedule.Job
		option   schedule.Option
	}
	nextMidnight := func(t time.Time) time.Time {
		return time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, t.Location())
	}
	inBerlin := func() time.Time { return time.Now().In(time.FixedZone("CET", 3600)) }
	for i, test := range []struct {
		message string
		change  func(*arguments)
	}{
		{"the interval 0s is shorter than 100ms", func(a *arguments) { a.schedule = schedule.Every(0) }},
		{"the interval -1h0m0s is shorter", func(a *arguments) { a.schedule = schedule.Every(-time.Hour) }},
		{"the interval 60ns is shorter", func(a *arguments) { a.schedule = schedule.Every(60) }},
		{"no due time in the future", func(a *arguments) { a.schedule = timetable{} }},
		{"no due time in the future", func(a *arguments) {
			a.schedule = scheduleFunc(func(time.Time) time.Time { return time.Unix(0, 0) })
		}},
		{"counts from the current time", func(a *arguments) {
			a.schedule = scheduleFunc(func(t time.Time) time.Time { return t.Add(time.Hour) })
		}},
		{"depends on this host's time zone", func(a *arguments) {
			a.schedule = scheduleFunc(nextMidnight)
			a.option = schedule.WithClock(inBerlin)
		}},
		{"must not be nil", func(a *arguments) { a.locker = nil }},
		{"must not be nil", func(a *arguments) { a.schedule = nil }},
		{"must not be nil", func(a *arguments) { a.job = nil }},
		{"must not be nil", func(a *arguments) { a.option = schedule.WithLogger(nil) }},
		{"the timeout 0s", func(a *arguments) { a.option = schedule.WithTimeout(0) }},
		{"the timeout 30ns", func(a *arguments) { a.option = schedule.WithTimeout(30) }},
		{"empty", func(a *arguments) { a.name = "" }},
		{"redlock:epoch", func(a *arguments) { a.name = "redlock:epoch" }},
		{"longer than 1024 bytes", func(a *arguments) { a.name = strings.Repeat("x", 1025) }},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := arguments{redlocktest.NewLocker(t), jobName, schedule.Every(time.Hour), takes(0), schedule.WithTimeout(time.Hour)}
				test.change(&a)
				time.Sleep(time.Minute)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err := schedule.Run(ctx, a.locker, a.name, a.schedule, a.job, a.option)
				require.ErrorIs(t, err, redlock.ErrConfig)
				require.ErrorContains(t, err, test.message)
			})
		})
	}
}
