package admission

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
)

const (
	nodeTimeout = 100 * time.Millisecond
	backoff     = 10 * time.Millisecond
)

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}

// room returns how many more broadcasts the Limiter admits at once. It leaves the Limiter as it was.
func room(l *Limiter) (admitted int) {
	for admitted <= maxLimit {
		a := l.Enqueue(LanePrompt, OrdinaryCost, 0)
		if !a.Immediate() {
			l.Cancel(a, OrdinaryCost)
			break
		}
		admitted++
	}
	l.FinishUnused(admitted)
	return admitted
}

func wantRoom(t *testing.T, l *Limiter, want int) {
	t.Helper()
	if got := room(l); got != want {
		t.Errorf("there is room for %d broadcasts, want %d", got, want)
	}
}

// withInFlight returns a new Limiter that has admitted one broadcast of this cost.
func withInFlight(cost int) *Limiter {
	l := New(nodeTimeout)
	l.Enqueue(LanePrompt, cost, 0)
	return l
}

func enqueue(l *Limiter, lanes ...Lane) (pending []*Admission) {
	for _, lane := range lanes {
		pending = append(pending, l.Enqueue(lane, OrdinaryCost, backoff))
	}
	return pending
}

func wantAdmitted(t *testing.T, pending []*Admission, want ...int) {
	t.Helper()
	var got []int
	for i, a := range pending {
		if isClosed(a.Ready()) {
			got = append(got, i)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the callers %v are admitted, want %v", got, want)
	}
}

func TestLimitFollowsTheLatency(t *testing.T) {
	const half = initialLimit / 2
	tests := []struct {
		name      string
		inFlight  int
		latency   time.Duration
		noQuorum  bool
		wantLimit int
	}{
		{"a quick reply raises it", half, nodeTimeout/2 - 1, false, initialLimit + 1},
		{"a slower reply hardly does", half, nodeTimeout / 2, false, initialLimit},
		{"a wait for the previous batch is not late", half, 2 * nodeTimeout, false, initialLimit},
		{"a longer wait halves it", half, 2*nodeTimeout + 1, false, half},
		{"a time-out halves it", half, nodeTimeout, true, half},
		{"nodes that fail sooner do not", half, nodeTimeout - 1, true, initialLimit},
		{"a limit that is hardly used does not rise", half - 1, 0, false, initialLimit},
		{"a limit that is hardly used does not fall", half - 1, time.Minute, true, initialLimit},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			l := withInFlight(test.inFlight)
			start := time.Unix(1, 0)
			l.Finish(test.inFlight-1, start, start.Add(test.latency), test.noQuorum)
			wantRoom(t, l, test.wantLimit-1)
		})
	}
}

// keepBusy finishes so many broadcasts with this latency, while the limit is fully used. It returns the time after the
// last one. One broadcast must be in flight throughout, so that the Limiter is never idle.
func keepBusy(l *Limiter, now time.Time, broadcasts int, latency time.Duration) time.Time {
	for range broadcasts {
		l.Enqueue(LanePrompt, maxLimit, 0)
		l.Finish(maxLimit, now, now.Add(latency), false)
		now = now.Add(latency)
	}
	return now
}

func TestLimitStaysWithinItsBounds(t *testing.T) {
	l := withInFlight(1)
	now := keepBusy(l, time.Unix(1, 0), 10, time.Second)
	wantRoom(t, l, minLimit-1)
	// Slow replies raise the limit by about one for each limit's worth of them.
	now = keepBusy(l, now, minLimit+1, nodeTimeout)
	wantRoom(t, l, minLimit)
	now = keepBusy(l, now, 2*maxLimit, 0)
	keepBusy(l, now, 2*maxLimit, nodeTimeout)
	wantRoom(t, l, maxLimit-1)
}

func TestBroadcastsThatAreLateTogetherHalveTheLimitOnce(t *testing.T) {
	l := withInFlight(1)
	for range 3 {
		keepBusy(l, time.Unix(1, 0), 1, time.Second)
	}
	wantRoom(t, l, initialLimit/2-1)
}

func TestIdleLimiterForgetsCongestionUnlessThereIsAnOutage(t *testing.T) {
	l := withInFlight(1)
	keepBusy(l, time.Unix(1, 0), 1, time.Second)
	l.SetOutage(true)
	l.FinishUnused(1)
	wantRoom(t, l, initialLimit/2)
	l.SetOutage(false)
	wantRoom(t, l, initialLimit)
}

func TestLanesAreServedInRotationAndEachInOrder(t *testing.T) {
	l := withInFlight(initialLimit)
	pending := enqueue(l, LaneWaiters, LaneWaiters, LaneWaiters, LaneWaiters, LaneWaiters, LaneRetries, LanePrompt)
	wantAdmitted(t, pending)
	l.FinishUnused(3)
	wantAdmitted(t, pending, 0, 5, 6)
	now := time.Unix(1, 0)
	l.Finish(3, now, now.Add(nodeTimeout), false)
	wantAdmitted(t, pending, 0, 1, 2, 3, 5, 6)
}

func TestCancelledCallerLeavesItsShareToTheNext(t *testing.T) {
	l := withInFlight(initialLimit)
	pending := enqueue(l, LaneWaiters, LaneWaiters, LaneWaiters, LaneWaiters)
	l.Cancel(pending[0], OrdinaryCost)
	wantAdmitted(t, pending)
	l.FinishUnused(1)
	wantAdmitted(t, pending, 1)
	l.Cancel(pending[1], OrdinaryCost)
	wantAdmitted(t, pending, 1, 2)
}

func TestOutagePacesOnlyTheRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(nodeTimeout)
		l.SetOutage(true)
		retries := enqueue(l, slices.Repeat([]Lane{LaneRetries}, 5)...)
		wantAdmitted(t, retries, 0)
		wantAdmitted(t, enqueue(l, LaneWaiters, LanePrompt, l.LaneForTurn(), l.LaneForTurn()), 0, 1, 2, 3)

		time.Sleep(backoff - 1)
		l.SetOutage(true)
		l.FinishUnused(1)
		wantAdmitted(t, retries, 0)
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		wantAdmitted(t, retries, 0, 1)

		l.RecordNodeReturn()
		wantAdmitted(t, retries, 0, 1, 2)
		l.SetOutage(false)
		wantAdmitted(t, retries, 0, 1, 2, 3, 4)
		if lane := l.LaneForTurn(); lane != LaneRetries {
			t.Errorf("after the outage a call whose turn has come uses the lane %d", lane)
		}

		// A new outage does not inherit the pause of the last one.
		l.SetOutage(true)
		wantAdmitted(t, enqueue(l, LaneRetries, LaneRetries), 0)
	})
}

func TestEachReturnOfANodeIsSignalledOnce(t *testing.T) {
	l := New(nodeTimeout)
	for range 2 {
		returned := l.NodeReturned()
		if isClosed(returned) {
			t.Fatal("there is a signal before a node has returned")
		}
		l.RecordNodeReturn()
		if !isClosed(returned) {
			t.Fatal("there is no signal after a node has returned")
		}
	}
}

func TestNobodyIsAdmittedDuringAnOverload(t *testing.T) {
	l := New(nodeTimeout)
	for range 2 {
		l.SetOverloaded(false)
		signal := l.Overloaded()
		l.SetOverloaded(false)
		if isClosed(signal) || l.IsOverloaded() {
			t.Fatal("an overload is reported before it has begun")
		}
		l.SetOverloaded(true)
		l.SetOverloaded(true)
		if !isClosed(signal) || !l.IsOverloaded() {
			t.Fatal("the overload is not reported")
		}
		pending := enqueue(l, LaneWaiters, LanePrompt, LaneRetries)
		wantAdmitted(t, pending)
		l.SetOverloaded(false)
		wantAdmitted(t, pending, 0, 1, 2)
	}
}
