package transport

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/quorumlock/redlock/internal/test/require"
)

// freeze simulates a frozen process by holding back the node's timers. They fire when thawTimers is called, so that a
// test can choose whether they or the next request run first.
func (f *nodeFixture) freeze(duration time.Duration) (thawTimers func()) {
	synctest.Wait()
	var held []*time.Timer
	f.withLock(func() {
		for _, timer := range []*time.Timer{f.freezes.heartbeat.timer, f.deadlines.alarm.timer, f.probeTimer} {
			if timer != nil && timer.Stop() {
				held = append(held, timer)
			}
		}
	})
	time.Sleep(duration)
	return func() {
		for _, timer := range held {
			timer.Reset(0)
		}
		synctest.Wait()
	}
}

// markAsDown opens the circuit of a node whose server is unresponsive, and waits until a probe is under way.
func (f *fakeFixture) markAsDown() {
	f.t.Helper()
	f.master.delayReplies("info server", forever)
	f.run("3x extend k mine")
	f.run("sleep 200ms")
	f.run("state -> down")
}

func TestFirstRequestAfterAFreezeAsksTheServer(t *testing.T) {
	t.Parallel()
	for _, timersRunFirst := range []bool{false, true} {
		runWithFakes(t, "", func(f *fakeFixture) {
			f.markAsDown()
			thawTimers := f.freeze(minFreeze + time.Millisecond)
			f.master.delayReplies("info server", 0)
			if timersRunFirst {
				thawTimers()
			}
			f.run("extend k mine -> granted")
			thawTimers()
			f.run("told -> timeout votes")

			// The probe from before the freeze must neither report its failure nor start another probe.
			f.clearEvents()
			f.run("sleep 10s")
			f.requireEventCount("connect", 0)
			f.run("told -> none")
			f.withLock(func() { require.NoError(f.t, f.breaker.Err()) })
		})
	}
}

// A node in quarantine answers renewals and releases, so the reply to the first request does not show that it votes.
func TestNodeThatReturnsInQuarantineAfterAFreezeIsNotReportedAsVoting(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard", func(f *fakeFixture) {
		f.markAsDown()
		thawTimers := f.freeze(time.Second)
		defer thawTimers()
		f.master.delayReplies("info server", 0)
		f.master.stubReplies("admit", abstainingStatus("quarantine", "9000"))
		f.run("extend k mine -> granted")
		f.run("told -> timeout quarantine")
	})
}

func TestRunningProcessKeepsFailingFast(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.markAsDown()
		for range 10 {
			thawTimers := f.freeze(minFreeze - heartbeatInterval)
			f.run("extend k mine -> unknown timeout unsent after=0")
			thawTimers()
			f.run("sleep 5s")
			f.run("extend k mine -> unknown timeout unsent after=0")
		}
	})
}

func TestProbeAfterAFreezeConfirmsTheOutage(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.markAsDown()
		thawTimers := f.freeze(time.Second)
		thawTimers()
		f.run("sleep 5s")
		f.run("extend k mine -> unknown timeout unsent after=0")
	})
}

// The server has executed an acquire whose reply was lost. Its key must not make the server refuse the next acquire.
func TestPendingReleasesPrecedeTheFirstRequestAfterAFreeze(t *testing.T) {
	t.Parallel()
	for _, lines := range [][]string{{"acquire k next -> granted"}, {"flush", "GET k -> nil"}} {
		runSimulated(t, func(f *nodeFixture) {
			f.run("acquire k mine -> granted")
			f.run("cut")
			f.run("3x extend k mine")
			f.run("release k mine -> unknown timeout unsent")
			thawTimers := f.freeze(time.Second)
			defer thawTimers()
			f.run("mend")
			for _, line := range lines {
				f.run(line)
			}
		})
	}
}

// The timer that retries releases would race with the request that closes the circuit.
func TestClosingTheCircuitAfterAFreezeQueuesPendingReleases(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.markAsDown()
		f.run("release k mine -> unknown timeout unsent")
		thawTimers := f.freeze(time.Second)
		defer thawTimers()
		f.withLock(func() {
			require.Equal(f.t, "the circuit stays open", f.staysOpenLocked(), false)
			require.Equal(f.t, "queued releases", len(f.queues.ordinary), 1)
		})
	})
}

// The stall timeout of a batch passes during the freeze. That would open the circuit, and fail the next request.
func TestBatchThatSpansAFreezeDoesNotOpenTheCircuit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ silentBefore, frozenFor time.Duration }{
		{0, 2 * time.Second},                           // The alarm of the node timeout is late.
		{4 * nodeTimeout, time.Second - 4*nodeTimeout}, // Only the heartbeat is late.
	} {
		runWithFakes(t, "stall=1s nodeadlines", func(f *fakeFixture) {
			f.connectAndClearEvents()
			f.withLock(func() { f.deadlines.restartsAfterProcessStall = maxRestartsAfterProcessStall })
			f.master.delayReplies("slow", 3*time.Second)
			f.run("& extend slow mine -> unknown timeout")
			time.Sleep(c.silentBefore)
			thawTimers := f.freeze(c.frozenFor)
			thawTimers()
			f.run("extend k mine -> granted")
			f.run("await")
			f.run("sleep 3s")
		})
	}
}

// A client may return the timeout of a dial or a Sentinel lookup that began before the freeze.
func TestTimeoutFromBeforeAFreezeIsNotFinal(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"", "stall=200ms"} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			f.markAsDown()
			thawTimers := f.freeze(time.Second)
			defer thawTimers()
			stale := newFakeServer("first")
			stale.stubReplies("info server", os.ErrDeadlineExceeded)
			f.routeTo(stale, newFakeServer("first"))
			f.run("extend k mine -> granted")
		})
	}
}

// The monotonic clock stops while a machine is suspended, so no timer is late afterwards.
func TestSuspensionCountsAsAFreeze(t *testing.T) {
	before := time.Now()
	after := withWallClockAhead(before.Add(time.Millisecond), 60)
	require.Equal(t, "the monotonic interval", after.Sub(before), time.Millisecond)
	require.Equal(t, "after a suspension", elapsedOnEitherClock(before, after), time.Minute+time.Millisecond)
	require.Equal(t, "after the clock was set back", elapsedOnEitherClock(withWallClockAhead(before, 120), after), time.Millisecond)
}

// withWallClockAhead changes only the wall clock reading of a time, which package time has no function for. The first
// word of a Time with a monotonic reading has the seconds above 30 bits of nanoseconds.
func withWallClockAhead(t time.Time, seconds uint64) time.Time {
	wall := (*uint64)(unsafe.Pointer(&t))
	*wall += seconds << 30
	return t
}

func TestHeartbeatRunsOnlyDuringAnOutage(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.run("extend k mine -> granted")
		f.run("sleep 1s")
		f.withLock(func() { require.Equal(f.t, "a healthy node has a heartbeat", f.freezes.heartbeat.timer != nil, false) })
		f.withLock(f.window.closeConn)
		f.markAsDown()
		f.master.delayReplies("info server", 0)
		f.run("sleep 5s")
		f.withLock(func() { require.Equal(f.t, "the heartbeat continues", f.freezes.heartbeat.isRunning, false) })
	})
}
