// Package admission limits how many broadcasts a Locker has in flight, so that the nodes can answer them
// in time (R7).
//
// Acquisition rounds and waiters' polls must first be admitted by a [Limiter]. Callers above the limit wait inside the
// process, where they put no load on the nodes and consume no validity. Releases, renewals and Resume cannot wait, so
// they bypass the Limiter.
//
// The limit adapts like TCP's congestion window. It doubles per round trip while replies are fast, then grows by one
// per round trip, and is halved when replies are late.
//
// Callers wait in three queues, called lanes. The lanes are served round-robin, so a long queue in one does not block
// the others. During an outage the retry lane is also rate-limited, because thousands of retrying waiters would
// overload the remaining nodes.
//
// No caller is admitted while the Locker is overloaded, which means that its renewals are late (R12).
package admission

import (
	"container/list"
	"sync"
	"time"
)

// Lane is a first-in, first-out queue of callers that wait for admission.
type Lane int

const (
	// LaneWaiters is for the first attempt of a call that may wait, and for the periodic polls of waiting calls.
	LaneWaiters Lane = iota
	// LanePrompt is for calls that must not wait, and for the follow-up requests of an attempt that has begun.
	LanePrompt
	// LaneRetries is for the later attempts of a waiting call: after a backoff, or when it is next in line.
	LaneRetries

	laneCount
)

// These are the bounds and the initial value of the limit on broadcasts in flight. maxLimit fills a few batches of
// requests. Allowing more would make nothing faster.
const (
	minLimit     = 16
	initialLimit = 256
	maxLimit     = 512
)

// OrdinaryCost is the cost of any broadcast that is not for a set.
const OrdinaryCost = 1

// Limiter limits how many broadcasts one Locker has in flight. It is safe for concurrent use.
type Limiter struct {
	nodeTimeout time.Duration

	mu             sync.Mutex
	waitingByLane  [laneCount]list.List
	lastServedLane Lane

	// inFlight counts the broadcasts that have been admitted and are not decided yet. One for a large set counts
	// as several, which is its cost.
	inFlight int

	// limit is the largest allowed inFlight. It is fractional so that it can grow by less than one.
	limit float64

	// limitLastHalvedAt is when the limit was last halved. A broadcast that started before then says nothing
	// about the present limit.
	limitLastHalvedAt time.Time

	// majorityUnreachable is true if the latest attempt of any waiter failed because too few nodes answered.
	majorityUnreachable bool

	// nextRetryAt is the earliest time at which another retry is admitted during an outage.
	nextRetryAt time.Time

	// nodeReturned is closed and replaced whenever a node votes again.
	nodeReturned chan struct{}

	// overloaded is true while renewals are late. overloadSignal is a closed channel during that time.
	overloaded     bool
	overloadSignal chan struct{}
}

// New makes a Limiter, which judges the latency of broadcasts against nodeTimeout.
func New(nodeTimeout time.Duration) *Limiter {
	return &Limiter{
		nodeTimeout:    nodeTimeout,
		limit:          initialLimit,
		nodeReturned:   make(chan struct{}),
		overloadSignal: make(chan struct{}),
	}
}

// Admission is the right to send one broadcast. It may still be pending.
type Admission struct {
	ready chan struct{}
	lane  *list.List
	cost  int

	// elementInLane is the position of a pending admission in its lane. It is nil once the caller is admitted.
	elementInLane *list.Element

	// backoff is the pause between admitting this retry and admitting the next. It applies only during an outage.
	backoff time.Duration
}

// alreadyAdmitted is the Admission of all callers that are admitted without waiting, which saves an allocation.
var alreadyAdmitted = func() *Admission {
	a := &Admission{ready: make(chan struct{})}
	close(a.ready)
	return a
}()

// Immediate reports whether the caller was admitted without having to wait.
func (a *Admission) Immediate() bool { return a == alreadyAdmitted }

// Ready returns a channel that is closed when the caller is admitted.
func (a *Admission) Ready() <-chan struct{} { return a.ready }

// Enqueue asks for permission to send one broadcast. The caller must end the Admission exactly once: with Finish
// when the broadcast is decided, or else with Cancel or FinishUnused, and with the same cost. backoff matters only
// for a retry during an outage.
func (l *Limiter) Enqueue(lane Lane, cost int, backoff time.Duration) *Admission {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inFlight == 0 && !l.majorityUnreachable {
		// The congestion that lowered the limit is over.
		l.limit = max(l.limit, initialLimit)
	}
	if l.hasRoomLocked() && !l.pacedLocked(lane) {
		// This does not jump the queue. Below the limit, the only waiting callers are retries that an outage holds
		// back.
		l.inFlight += cost
		return alreadyAdmitted
	}
	a := &Admission{ready: make(chan struct{}), lane: &l.waitingByLane[lane], cost: cost, backoff: backoff}
	a.elementInLane = a.lane.PushBack(a)
	l.admitLocked()
	return a
}

// Cancel gives up an admission that was not used, whether or not it is still pending.
func (l *Limiter) Cancel(a *Admission, cost int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.elementInLane != nil {
		a.lane.Remove(a.elementInLane)
		return
	}
	l.inFlight -= cost
	l.admitLocked()
}

// FinishUnused ends an admission whose caller was admitted but has sent nothing.
func (l *Limiter) FinishUnused(cost int) { l.Cancel(alreadyAdmitted, cost) }

// Finish ends the admission of a broadcast that began at start and was decided at now, and adapts the
// limit to its latency. noQuorum says that too few nodes answered.
func (l *Limiter) Finish(cost int, start, now time.Time, noQuorum bool) {
	latency := now.Sub(start)
	// A request may have to wait for the previous batch, so a latency of one node timeout is late only if too few
	// nodes answered.
	late := noQuorum && latency >= l.nodeTimeout || latency > 2*l.nodeTimeout

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.inFlight < int(l.limit)/2 || start.Before(l.limitLastHalvedAt):
		// The limit is less than half used, or was halved after this broadcast began. Either way the latency
		// says nothing about the present limit.
	case late:
		l.limit = max(l.limit/2, minLimit)
		l.limitLastHalvedAt = now
	case latency < l.nodeTimeout/2:
		l.limit = min(l.limit+1, maxLimit)
	default:
		l.limit = min(l.limit+1/l.limit, maxLimit)
	}
	l.inFlight -= cost
	l.admitLocked()
}

// SetOutage records whether the latest attempt of a waiter failed because too few nodes answered.
// During an outage, retries are admitted one at a time, with a backoff between them.
func (l *Limiter) SetOutage(outage bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.majorityUnreachable = outage
	if !outage {
		l.nextRetryAt = time.Time{}
		l.admitLocked()
	}
}

// NodeReturned returns a channel that is closed the next time that a node votes again.
func (l *Limiter) NodeReturned() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nodeReturned
}

// RecordNodeReturn records that a node votes again. An outage may be over, so the next retry is admitted at once.
func (l *Limiter) RecordNodeReturn() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.nodeReturned)
	l.nodeReturned = make(chan struct{})
	l.nextRetryAt = time.Time{}
	l.admitLocked()
}

// Overloaded returns a channel that is closed if the Locker is overloaded, or as soon as it becomes so.
func (l *Limiter) Overloaded() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.overloadSignal
}

// IsOverloaded reports whether the Locker is overloaded.
func (l *Limiter) IsOverloaded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.overloaded
}

// SetOverloaded records whether the Locker's renewals are late.
func (l *Limiter) SetOverloaded(overloaded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if overloaded == l.overloaded {
		return
	}
	l.overloaded = overloaded
	if overloaded {
		close(l.overloadSignal)
		return
	}
	l.overloadSignal = make(chan struct{})
	l.admitLocked()
}

// LaneForTurn returns the lane for a waiting call that is next in line for its lock. Other waiters depend on that
// call, so it normally uses LaneRetries, where it is not behind new calls and polls. During an outage that lane
// hardly moves, so it uses LaneWaiters.
func (l *Limiter) LaneForTurn() Lane {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.majorityUnreachable {
		return LaneWaiters
	}
	return LaneRetries
}

// hasRoomLocked reports whether there is room for another broadcast. An overloaded Locker has none.
func (l *Limiter) hasRoomLocked() bool { return !l.overloaded && l.inFlight < int(l.limit) }

func (l *Limiter) pacedLocked(lane Lane) bool { return l.majorityUnreachable && lane == LaneRetries }

// admitLocked admits one caller from each lane in rotation, until the limit is reached or no lane has a
// caller that may go.
func (l *Limiter) admitLocked() {
	idleLanes := Lane(0)
	for idleLanes < laneCount && l.hasRoomLocked() {
		l.lastServedLane = (l.lastServedLane + 1) % laneCount
		if l.admitFirstLocked(l.lastServedLane) {
			idleLanes = 0
		} else {
			idleLanes++
		}
	}
}

// admitFirstLocked admits the first caller of a lane. It returns false if the lane is empty or must pause.
func (l *Limiter) admitFirstLocked(lane Lane) bool {
	queue := &l.waitingByLane[lane]
	paced := l.pacedLocked(lane)
	if queue.Len() == 0 || paced && time.Now().Before(l.nextRetryAt) {
		return false
	}
	a := queue.Remove(queue.Front()).(*Admission)
	a.elementInLane = nil
	l.inFlight += a.cost
	close(a.ready)
	if paced {
		l.nextRetryAt = time.Now().Add(a.backoff)
		time.AfterFunc(a.backoff, l.admitAfterBackoff)
	}
	return true
}

func (l *Limiter) admitAfterBackoff() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.admitLocked()
}
