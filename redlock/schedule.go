package redlock

import (
	"container/heap"
	"sync"
	"time"
)

// schedule wakes holdings at planned times. A Locker has two schedules: one renews its
// locks, and one ends them at Until. Each has one timer for all locks. The ends have a
// schedule of their own because they must not wait for renewals: without a quorum all
// renewals are repeated, and the keys expire just after Until.
type schedule struct {
	l       *Locker
	wake    func(h *holding, n int) // h is the n-th that is due
	epoch   time.Time               // start of the grid
	mu      sync.Mutex
	queue   appointments
	timer   *time.Timer
	firesAt time.Time // when the timer goes off, on Go's clock; zero if it is not set
	firedAt time.Time // all that were due by then have been woken; on Go's clock
	ended   bool
}

// grid is the distance between the times at which locks are renewed: a 200th of the TTL, but
// at least 10 and at most 100 ms. Renewals at the same time go out in one batch.
func grid(ttl time.Duration) time.Duration {
	const finest, coarsest = 10 * time.Millisecond, 100 * time.Millisecond
	return min(max(finest, (ttl/200).Truncate(finest)), coarsest)
}

// stagger is the delay of the n-th of many renewals, 100 of them every 10 ms: thousands at once
// would take the nodes too long, and again at each later renewal.
func stagger(n int) time.Duration { return time.Duration(n/100) * 10 * time.Millisecond }

// onGrid rounds a time down to the grid of a TTL.
func (s *schedule) onGrid(at time.Time, ttl time.Duration) time.Time {
	since := at.Sub(s.epoch)
	return s.epoch.Add(since - since%grid(ttl))
}

// appointment is the entry of a holding in a schedule.
type appointment struct {
	h     *holding
	at    time.Time
	place int // index in the queue; -1 if it is not there
}

// set plans the time for a holding, and replaces an earlier one.
func (s *schedule) set(a *appointment, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	a.at = at
	if a.place < 0 {
		heap.Push(&s.queue, a)
	} else {
		heap.Fix(&s.queue, a.place)
	}
	s.setTimer()
}

// setBy is set, but leaves an earlier time as it is. wake then looks at the holding early,
// and plans it anew. For thousands of locks that renew themselves, this costs less than
// moving each appointment at every renewal.
func (s *schedule) setBy(a *appointment, at time.Time) {
	s.mu.Lock()
	early := a.place >= 0 && !at.Before(a.at)
	s.mu.Unlock()
	if !early {
		s.set(a, at)
	}
}

func (s *schedule) drop(a *appointment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.place >= 0 {
		heap.Remove(&s.queue, a.place)
	}
}

// setTimer sets the timer for the first entry of the queue, or for a heartbeat if that is
// less: timers stand still while the machine is suspended.
func (s *schedule) setTimer() {
	if len(s.queue) == 0 {
		return
	}
	at := s.l.clock.local(s.queue[0].at)
	if !s.firesAt.IsZero() && !at.Before(s.firesAt) {
		return
	}
	now := time.Now()
	wait := min(at.Sub(now), s.l.heartbeat())
	if s.firesAt = now.Add(wait); s.timer == nil {
		s.timer = time.AfterFunc(wait, s.fire)
	} else {
		s.timer.Reset(wait)
	}
}

// fire wakes all holdings that are due.
func (s *schedule) fire() {
	began, now := time.Now(), s.l.clock.now()
	s.mu.Lock()
	var due []*holding
	for len(s.queue) > 0 && !s.queue[0].at.After(now) {
		due = append(due, heap.Pop(&s.queue).(*appointment).h)
	}
	s.mu.Unlock()
	for n, h := range due {
		s.wake(h, n) // plans its next time
	}
	s.mu.Lock()
	s.firesAt, s.firedAt = time.Time{}, began
	s.setTimer()
	s.mu.Unlock()
}

func (s *schedule) lastFired() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.firedAt
}

// stop ends the schedule.
func (s *schedule) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	for _, a := range s.queue {
		a.place = -1
	}
	s.queue = nil
	if s.timer != nil {
		s.timer.Stop()
	}
}

// appointments is a heap, ordered by time.
type appointments []*appointment

func (q appointments) Len() int           { return len(q) }
func (q appointments) Less(i, j int) bool { return q[i].at.Before(q[j].at) }
func (q appointments) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].place, q[j].place = i, j
}
func (q *appointments) Push(x any) {
	a := x.(*appointment)
	a.place = len(*q)
	*q = append(*q, a)
}
func (q *appointments) Pop() any {
	old := *q
	a := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	a.place = -1
	return a
}
