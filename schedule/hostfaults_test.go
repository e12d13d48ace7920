package schedule_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"
)

// onFirst makes fault hit the first host that completes a step.
func (d *deployment) onFirst(target step, fault func(*host)) {
	var hasHit atomic.Bool
	d.onStep = func(h *host, completed step, _ string) {
		if completed == target && !hasHit.Swap(true) {
			fault(h)
		}
	}
}

func TestLateHostDoesNotRepeatARun(t *testing.T) {
	// The start window ends after 60 s, and the record after 360 s.
	for _, lateness := range []time.Duration{25 * time.Second, 55 * time.Second, 70 * time.Second, 7 * time.Minute} {
		t.Run(lateness.String(), func(t *testing.T) {
			simulate(t, 1, func(d *deployment) {
				d.schedule = timetable{d.began.Add(time.Minute), d.began.Add(2 * time.Minute)}
				late := d.startHosts(2)[0]
				late.suspend()
				d.sleepUntil(time.Minute + lateness)
				late.recover()
				d.sleepUntil(3*time.Minute + lateness)
				d.requireRuns(time.Minute, 1, 2)
				if lateness < 6*time.Minute {
					d.requireMessages()
				}
			})
		})
	}
}

func TestHostThatIsSuspendedWhileItClaimsARunDoesNotRepeatIt(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = timetable{d.began.Add(time.Minute), d.began.Add(2 * time.Minute)}
		// The observer blocks the host after it has checked the time, and before it asks for the lock.
		pause := redlock.WithObserver(func(_ context.Context, event redlock.Event) {
			if event.Kind == redlock.AcquireStarted && event.Name == jobName {
				d.sleepUntil(8 * time.Minute)
			}
		})
		d.lockerOptions = []redlock.Option{pause}
		d.startHost()
		d.lockerOptions = nil
		d.startProgram(-5*time.Second, d.runPackage)
		d.sleepUntil(9 * time.Minute)
		d.requireRuns(time.Minute, 1, 2)
	})
}

func TestPauseWhileRecordingDoesNotShortenTheRecord(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = timetable{d.began.Add(time.Minute), d.began.Add(21 * time.Minute)}
		d.lockerOptions = []redlock.Option{redlock.WithTTL(time.Hour)}
		d.onFirst(lockedRecord, func(*host) { time.Sleep(8 * time.Minute) })
		d.startHosts(2)
		d.sleepUntil(12 * time.Minute)
		d.requireRuns(time.Minute, 1)
	})
}

func TestHostWhoseWindowEndsEarlyLeavesTheRunToOthers(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = timetable{d.began.Add(2 * time.Minute), d.began.Add(4 * time.Minute), d.began.Add(6 * time.Minute)}
		d.job = takes(70 * time.Second)
		d.startHost()
		d.sleepUntil(121 * time.Second)
		d.startProgram(115*time.Second, d.runPackage)
		d.sleepUntil(242 * time.Second)
		d.requireRuns(time.Minute, 2, 4)
	})
}

func TestClocksMayDifferByFourMinutes(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = timetable{d.began.Add(5 * time.Minute), d.began.Add(6 * time.Minute)}
		d.startProgram(4*time.Minute, d.runPackage)
		behind := d.startHost()
		behind.suspend()
		d.sleepUntil(6*time.Minute - 2*reconnectTime)
		behind.recover()
		d.sleepUntil(8 * time.Minute)
		d.requireRuns(time.Minute, 5, 6)
		d.requireMessages()
	})
}

func TestClockSteps(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = schedule.Every(time.Hour)
		h := d.startHost()
		d.sleepUntil(time.Minute)
		h.stepClock(time.Hour)
		d.sleepUntil(time.Minute + 11*time.Second)
		d.requireRuns(time.Hour, 1)

		h.stepClock(-2 * time.Minute)
		d.sleepUntil(5 * time.Minute)
		d.requireRuns(time.Hour, 1)

		h.stepClock(1000 * time.Hour)
		d.sleepUntil(6 * time.Minute)
		d.requireRuns(time.Hour, 1, 1001)
		d.requireMessages("02:00:00 scheduled run may have been skipped: this host was suspended, or its clock")
	})
}

func TestOnlyHostStartsLateWithinTheWindow(t *testing.T) {
	for _, test := range []struct{ interval, window time.Duration }{
		{time.Minute, time.Minute}, {time.Hour, 30 * time.Minute}, {24 * time.Hour, time.Hour},
	} {
		t.Run(test.interval.String(), func(t *testing.T) {
			simulate(t, 1, func(d *deployment) {
				d.schedule = schedule.Every(test.interval)
				h := d.startHost()
				time.Sleep(time.Second)
				h.stepClock(test.interval + test.window - 45*time.Second)
				time.Sleep(10 * time.Second)
				d.requireRuns(test.interval, 1)
				d.requireMessages()
			})
			simulate(t, 1, func(d *deployment) {
				d.schedule = timetable{d.began.Add(test.interval), d.began.Add(2 * test.interval)}
				h := d.startHost()
				time.Sleep(time.Second)
				h.stepClock(test.interval + test.window - 30*time.Second)
				time.Sleep(10 * time.Second)
				due := d.began.Add(test.interval).Format(time.TimeOnly)
				d.requireMessages(due + " scheduled run may have been skipped: this host did not get to the run")
			})
		})
	}
}

func TestAnotherHostTakesOverBeforeTheRunIsRecorded(t *testing.T) {
	faults := map[string]func(*host){"crash": (*host).crash, "suspension": (*host).suspend, "partition": (*host).cut}
	for name, fault := range faults {
		for _, target := range []step{becameFirst, lockedJob, lockedRecord} {
			t.Run(name+" after "+string(target), func(t *testing.T) {
				simulate(t, 3, func(d *deployment) {
					d.onFirst(target, fault)
					d.startHosts(3)
					d.sleepUntil(75 * time.Second)
					d.requireRuns(time.Minute, 1)
					for _, h := range d.hosts {
						h.recover()
					}
					d.sleepUntil(150 * time.Second)
					d.requireRuns(time.Minute, 1, 2)
					d.requireMessages()
				})
			})
		}
	}
}

func TestRunWhoseHostCrashesAfterRecordingItCountsAsStarted(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.onFirst(wroteRecord, (*host).crash)
		d.startHosts(3)
		d.sleepUntil(150 * time.Second)
		d.requireRuns(time.Minute, 2)
		d.requireMessages()
	})
}

func TestCrashDuringARunNeitherRepeatsItNorSkipsTheNext(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.schedule = timetable{d.began.Add(time.Minute), d.began.Add(65 * time.Second)}
		d.job = takes(3 * time.Second)
		d.startHost()
		d.startProgram(-20*time.Second, d.runPackage)
		d.startProgram(-time.Second, d.runPackage)
		d.sleepUntil(62 * time.Second)
		d.hosts[0].crash()
		d.sleepUntil(2 * time.Minute)
		d.requireRuns(time.Second, 60, 65)
		d.requireMessages()
	})
}

func TestHoldOfALaterRunDoesNotOutlastTheWindowOfAnEarlierRun(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = timetable{d.began.Add(time.Minute), d.began.Add(70 * time.Second), d.began.Add(time.Hour)}
		d.startHost()
		d.sleepUntil(55 * time.Second)
		d.startProgram(10*time.Second+500*time.Millisecond, d.runPackage)
		d.sleepUntil(90 * time.Second)
		d.requireRuns(time.Second, 70, 60)
	})
}

func TestHostStartsARunWhoseRecordWasNotConfirmed(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		node := d.fleet.Node(0)
		d.onFirst(lockedRecord, func(*host) {
			node.CutOut()
			time.AfterFunc(5*time.Second, node.Mend)
		})
		d.startHost()
		d.sleepUntil(90 * time.Second)
		d.requireRuns(time.Minute, 1)
		d.requireMessages()
	})
}

func TestRunDoesNotStartWithoutAConfirmedRecord(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.onFirst(lockedRecord, (*host).cut)
		d.startHost()
		d.sleepUntil(122 * time.Second)
		d.requireRuns(time.Minute)
		d.requireMessages("00:01:00 scheduled run may have been skipped: redlock: no quorum")
	})
}

// A suspension can cost the lock at any step. This test loses it at each reading of the clock before the start.
func TestLockIsCheckedAfterTheLastReadingOfTheClock(t *testing.T) {
	for reading := range int32(5) {
		simulate(t, 1, func(d *deployment) {
			var holder atomic.Pointer[host]
			var readings atomic.Int32
			d.onFirst(lockedJob, holder.Store)
			d.job = func(_ context.Context, run schedule.Occurrence) error {
				holder.Store(nil)
				return run.Lock.Err()
			}
			d.options = []schedule.Option{schedule.WithClock(func() time.Time {
				time.Sleep(time.Millisecond) // A job that has already been started runs first.
				if h := holder.Load(); h != nil && readings.Add(1) == reading+1 {
					redlocktest.Lose(d, h.locker, jobName)
				}
				return time.Now()
			})}
			d.startHost()
			d.sleepUntil(90 * time.Second)
			d.requireRuns(time.Minute, 1)
			d.requireMessages()
		})
	}
}

func TestRunDoesNotStartWithALostLock(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.onFirst(lockedRecord, func(h *host) { redlocktest.Lose(d, h.locker, jobName) })
		d.startHost()
		d.sleepUntil(90 * time.Second)
		d.requireRuns(time.Minute, 1)
		d.requireMessages()
	})
}

func TestShutdownJustBeforeADueTimeLeavesTheRunToAnotherHost(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.onFirst(becameFirst, func(h *host) { h.stop() })
		d.startHosts(2)
		d.sleepUntil(62 * time.Second)
		d.requireRuns(time.Minute, 1)
		d.requireMessages()
	})
}

// The new host's clock has passed the due time when it starts, and the old host's has not when it stops.
func TestDeploymentAtTheDueTimeDoesNotSkipIt(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		old := d.startProgram(-3*time.Second, d.runPackage)
		d.sleepUntil(59 * time.Second)
		d.startProgram(3*time.Second, d.runPackage)
		d.sleepUntil(61 * time.Second)
		old.stop()
		d.sleepUntil(90 * time.Second)
		d.requireRuns(time.Minute, 1)
		d.requireMessages()
	})
}

func TestLockOfACrashedHostWithAOneHourTTLIsLoggedOnce(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.lockerOptions = []redlock.Option{redlock.WithTTL(time.Hour)}
		d.job = takes(5 * time.Second)
		d.startHosts(3)
		d.sleepUntil(62 * time.Second)
		d.lastStart().host.crash()
		d.sleepUntil(190 * time.Second)
		d.requireRuns(time.Minute, 1)
		d.requireMessages("00:02:00 scheduled run may have been skipped: redlock: held by another")
	})
}

func TestApplicationDataUnderTheJobsNameIsLoggedAsASkip(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		require.NoError(d, d.fleet.Node(0).Client().Set(d.Context(), jobName, "data", 0).Err())
		d.startHosts(2)
		d.sleepUntil(130 * time.Second)
		d.requireMessages("00:01:00 scheduled run may have been skipped: redlock: held by another")
	})
}
