package admission

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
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

// freeCapacity returns how many more broadcasts the Limiter admits immediately. It leaves the Limiter unchanged.
func freeCapacity(l *Limiter) (admitted int) {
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

func assertFreeCapacity(t *testing.T, l *Limiter, want int) {
	t.Helper()
	if got := freeCapacity(l); got != want {
		t.Errorf("there is room for %d broadcasts, want %d", got, want)
	}
}

// newLimiterWithInFlight returns a new Limiter that has admitted one broadcast of this cost.
func newLimiterWithInFlight(cost int) *Limiter {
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

// assertAdmittedIndexes checks that exactly the callers at the given indexes of pending have been admitted.
func assertAdmittedIndexes(t *testing.T, pending []*Admission, want ...int) {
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
		{"a fast reply raises the limit", half, nodeTimeout/2 - 1, false, initialLimit + 1},
		{"a slower reply raises the limit by less than one", half, nodeTimeout / 2, false, initialLimit},
		{"a wait for the previous batch is not late", half, 2 * nodeTimeout, false, initialLimit},
		{"a longer wait halves the limit", half, 2*nodeTimeout + 1, false, half},
		{"a timeout halves the limit", half, nodeTimeout, true, half},
		{"a fast failure does not change the limit", half, nodeTimeout - 1, true, initialLimit},
		{"a limit that is hardly used does not rise", half - 1, 0, false, initialLimit},
		{"a limit that is hardly used does not fall", half - 1, time.Minute, true, initialLimit},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			l := newLimiterWithInFlight(test.inFlight)
			start := time.Unix(1, 0)
			// One unit stays in flight, because an idle Limiter forgets congestion.
			l.Finish(test.inFlight-1, start, start.Add(test.latency), test.noQuorum)
			assertFreeCapacity(t, l, test.wantLimit-1)
		})
	}
}

// finishUnderLoad finishes the given number of broadcasts with this latency while the limit is fully used, and returns
// the time after the last one. The caller must keep one broadcast in flight, so that the Limiter is never idle.
func finishUnderLoad(l *Limiter, now time.Time, broadcasts int, latency time.Duration) time.Time {
	for range broadcasts {
		l.Enqueue(LanePrompt, maxLimit, 0)
		l.Finish(maxLimit, now, now.Add(latency), false)
		now = now.Add(latency)
	}
	return now
}

// Replies that take a second drive the limit down to minLimit, and instant replies raise it to maxLimit. One broadcast
// stays in flight, so the free capacity is one below the limit.
func TestLimitStaysWithinItsBounds(t *testing.T) {
	l := newLimiterWithInFlight(1)
	now := finishUnderLoad(l, time.Unix(1, 0), 10, time.Second)
	assertFreeCapacity(t, l, minLimit-1)
	// Slow replies raise the limit by about one for each limit's worth of them.
	now = finishUnderLoad(l, now, minLimit+1, nodeTimeout)
	assertFreeCapacity(t, l, minLimit)
	now = finishUnderLoad(l, now, 2*maxLimit, 0)
	finishUnderLoad(l, now, 2*maxLimit, nodeTimeout)
	assertFreeCapacity(t, l, maxLimit-1)
}

func TestBroadcastsThatAreLateTogetherHalveTheLimitOnce(t *testing.T) {
	l := newLimiterWithInFlight(1)
	for range 3 {
		finishUnderLoad(l, time.Unix(1, 0), 1, time.Second)
	}
	assertFreeCapacity(t, l, initialLimit/2-1)
}

func TestIdleLimiterForgetsCongestionUnlessThereIsAnOutage(t *testing.T) {
	l := newLimiterWithInFlight(1)
	finishUnderLoad(l, time.Unix(1, 0), 1, time.Second)
	l.SetOutage(true)
	l.FinishUnused(1)
	assertFreeCapacity(t, l, initialLimit/2)
	l.SetOutage(false)
	assertFreeCapacity(t, l, initialLimit)
}

func TestLanesAreServedInRotationAndEachInOrder(t *testing.T) {
	l := newLimiterWithInFlight(initialLimit)
	pending := enqueue(l, LaneWaiters, LaneWaiters, LaneWaiters, LaneWaiters, LaneWaiters, LaneRetries, LanePrompt)
	assertAdmittedIndexes(t, pending)
	l.FinishUnused(3)
	assertAdmittedIndexes(t, pending, 0, 5, 6)
	now := time.Unix(1, 0)
	l.Finish(3, now, now.Add(nodeTimeout), false)
	assertAdmittedIndexes(t, pending, 0, 1, 2, 3, 5, 6)
}

func TestCancelledCallerLeavesItsShareToTheNext(t *testing.T) {
	l := newLimiterWithInFlight(initialLimit)
	pending := enqueue(l, LaneWaiters, LaneWaiters, LaneWaiters, LaneWaiters)
	l.Cancel(pending[0], OrdinaryCost)
	assertAdmittedIndexes(t, pending)
	l.FinishUnused(1)
	assertAdmittedIndexes(t, pending, 1)
	l.Cancel(pending[1], OrdinaryCost)
	assertAdmittedIndexes(t, pending, 1, 2)
}

func TestOutagePacesOnlyTheRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(nodeTimeout)
		l.SetOutage(true)
		retries := enqueue(l, slices.Repeat([]Lane{LaneRetries}, 5)...)
		assertAdmittedIndexes(t, retries, 0)
		assertAdmittedIndexes(t, enqueue(l, LaneWaiters, LanePrompt, l.LaneForTurn(), l.LaneForTurn()), 0, 1, 2, 3)

		time.Sleep(backoff - 1)
		l.SetOutage(true)
		l.FinishUnused(1)
		assertAdmittedIndexes(t, retries, 0)
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		assertAdmittedIndexes(t, retries, 0, 1)

		l.RecordNodeReturn()
		assertAdmittedIndexes(t, retries, 0, 1, 2)
		l.SetOutage(false)
		assertAdmittedIndexes(t, retries, 0, 1, 2, 3, 4)
		if lane := l.LaneForTurn(); lane != LaneRetries {
			t.Errorf("after the outage a call whose turn has come uses the lane %d", lane)
		}

		// A new outage does not inherit the pause of the last one.
		l.SetOutage(true)
		assertAdmittedIndexes(t, enqueue(l, LaneRetries, LaneRetries), 0)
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
		assertAdmittedIndexes(t, pending)
		l.SetOverloaded(false)
		assertAdmittedIndexes(t, pending, 0, 1, 2)
	}
}
