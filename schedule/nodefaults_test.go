package schedule_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"
)

func TestQuarantineOfTheOnlyServerDelaysRuns(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.schedule = schedule.Every(2 * time.Second)
		d.job = takes(500 * time.Millisecond)
		d.sleepUntil(31 * time.Second)
		d.startHosts(3)
		d.sleepUntil(33 * time.Second)
		require.NoError(d, d.fleet.Node(0).RestartEmpty())
		d.sleepUntil(57 * time.Second)
		d.requireRuns(2*time.Second, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28)
		d.requireMessages()
	})
}

func TestRestartOfTheOnlyServerJustAfterAStartDoesNotRepeatIt(t *testing.T) {
	for _, delay := range []time.Duration{500 * time.Millisecond, 2 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			simulate(t, 1, func(d *deployment) {
				d.startHosts(3)
				d.sleepUntil(time.Minute + delay)
				require.NoError(d, d.fleet.Node(0).RestartEmpty())
				d.startHost()
				d.sleepUntil(150 * time.Second)
				d.requireRuns(time.Minute, 1, 2)
			})
		})
	}
}

func TestRestartOfTheOnlyServerJustBeforeADueTimeOnlyDelaysTheRun(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.startHosts(3)
		d.sleepUntil(59500 * time.Millisecond)
		require.NoError(d, d.fleet.Node(0).RestartEmpty())
		d.sleepUntil(150 * time.Second)
		d.requireRuns(time.Minute, 1, 2)
		d.requireMessages()
	})
}

func TestRestartJustAfterALateStartDoesNotRepeatIt(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		hosts := d.startHosts(2)
		d.onFirst(wroteRecord, func(*host) {
			time.AfterFunc(500*time.Millisecond, func() { require.NoError(d, d.fleet.Node(0).RestartEmpty()) })
		})
		for _, h := range hosts {
			h.suspend() // No host is chosen to go first.
		}
		d.sleepUntil(65 * time.Second)
		for _, h := range hosts {
			h.recover()
		}
		d.sleepUntil(110 * time.Second)
		d.requireRuns(time.Minute, 1)
	})
}

func TestHostThatHasTakenOverARunStartsItAfterAQuarantine(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.onFirst(becameFirst, (*host).crash)
		crashFirst := d.onStep
		d.onFirst(lockedJob, func(*host) { require.NoError(d, d.fleet.Node(0).RestartEmpty()) })
		restartNode := d.onStep
		d.onStep = func(h *host, completed step, lockName string) {
			crashFirst(h, completed, lockName)
			restartNode(h, completed, lockName)
		}
		d.startHosts(2)
		d.sleepUntil(110 * time.Second)
		d.requireRuns(time.Minute, 1)
	})
}

func TestRecordSurvivesARollingRestart(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.schedule = timetable{d.began.Add(time.Minute), d.began.Add(70 * time.Second), d.began.Add(time.Hour)}
		late := d.startHosts(3)[0]
		late.suspend()
		d.sleepUntil(61 * time.Second)
		for _, node := range d.fleet.Nodes() {
			require.NoError(d, node.RestartEmpty())
			time.Sleep(14 * time.Second)
		}
		late.recover()
		d.sleepUntil(3 * time.Minute)
		d.requireRuns(time.Second, 60, 70)
		d.requireMessages()
	})
}

// The nodes do not copy a hold whose release was retried.
func TestRecordThatWasNotConfirmedAtFirstSurvivesARollingRestart(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.schedule = timetable{d.began.Add(time.Minute), d.began.Add(4 * time.Minute), d.began.Add(time.Hour)}
		d.onFirst(lockedRecord, func(h *host) {
			h.cut()
			time.AfterFunc(5*time.Second, h.recover)
		})
		d.startHost()
		d.startProgram(-80*time.Second, d.runPackage)
		d.sleepUntil(80 * time.Second)
		d.requireRuns(time.Minute, 1)
		for _, node := range d.fleet.Nodes() {
			require.NoError(d, node.RestartEmpty())
			time.Sleep(14 * time.Second)
		}
		d.sleepUntil(3 * time.Minute)
		d.requireRuns(time.Minute, 1)
	})
}

func TestRecordOnOneNodeIsEnough(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.sleepUntil(40 * time.Second)
		d.startHost()
		d.startProgram(-25*time.Second, d.runPackage)
		d.sleepUntil(70 * time.Second)
		for _, node := range d.fleet.Nodes()[1:] {
			deleted := node.Client().Del(d.Context(), recordPrefix+"2000-01-01T00:01:00Z")
			require.Equal(d, "deleted records", deleted.Val(), 1)
		}
		d.sleepUntil(110 * time.Second)
		d.requireRuns(time.Minute, 1)
	})
}

func TestOutageIsLoggedOnceForEachRun(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.startHost()
		d.fleet.Node(0).Kill()
		d.sleepUntil(190 * time.Second)
		require.NoError(d, d.fleet.Node(0).RestartEmpty())
		d.sleepUntil(210 * time.Second)
		d.requireRuns(time.Minute, 3)
		d.requireMessages(
			"00:01:00 scheduled run may have been skipped: redlock: no quorum",
			"00:02:00 scheduled run may have been skipped: redlock: no quorum")
	})
}

func TestShutdownDuringAnOutageIsLogged(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.startHost()
		d.fleet.Node(0).Kill()
		d.sleepUntil(70 * time.Second)
		d.stopHosts()
		d.requireMessages("00:01:00 scheduled run may have been skipped: this host shut down")
	})
}

func TestPartitionOfAHostThatWaitsForTheLockOnlyDelaysTheRun(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		h := d.startHost()
		// The first run starts late, so that its hold delays the second.
		for _, partition := range [][2]time.Duration{{59, 105}, {122, 127}} {
			d.sleepUntil(partition[0] * time.Second)
			h.cut()
			d.sleepUntil(partition[1] * time.Second)
			h.recover()
		}
		d.sleepUntil(175 * time.Second)
		d.requireRuns(time.Minute, 1, 2)
	})
}

func TestQuarantineOfAMajorityOnlyDelaysTheRun(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.startHosts(3)
		d.sleepUntil(58 * time.Second)
		require.NoError(d, d.fleet.Node(0).RestartEmpty())
		require.NoError(d, d.fleet.Node(1).RestartEmpty())
		d.sleepUntil(59 * time.Second)
		// This key stands for the vote of a host that has crashed.
		require.NoError(d, d.fleet.Node(2).Client().Set(d.Context(), jobName, "stray", 3*time.Second).Err())
		d.sleepUntil(75 * time.Second)
		d.requireRuns(time.Minute, 1)
		d.requireMessages()
	})
}

func TestOutageWithAMisconfiguredNodeDoesNotEndRun(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		d.fleet.Node(0).Kill()
		h := d.startHost()
		// The node joins a fleet of another size, and so answers this host with ErrConfig.
		h.cut()
		require.NoError(d, d.fleet.Node(1).RestartEmpty())
		require.NoError(d, redlocktest.BootstrapThrowAway(d.Context(), d.fleet.Clients()[1]))
		h.recover()
		d.sleepUntil(65 * time.Second)
		require.NoError(d, d.fleet.Node(0).RestartEmpty())
		require.NoError(d, d.fleet.Node(1).RestartEmpty())
		d.sleepUntil(90 * time.Second)
		d.requireRuns(time.Minute, 1)
	})
}
