package event

import (
	"sync"
	"time"
)

const (
	// stallLimit is how long one job may run before Flush takes it to be blocked. The job may even wait for the
	// caller of Flush, as an observer does that calls Close.
	stallLimit = 250 * time.Millisecond

	// flushLimit is the longest time that Flush waits for jobs that are slow but not blocked.
	flushLimit = 2 * time.Second
)

// Queue runs jobs in order, on a goroutine that exists only while there are any. It keeps code of the user, which
// may block, away from the goroutines that locks depend on. The zero Queue is ready for use by many goroutines.
type Queue struct {
	mu sync.Mutex
	// jobs has the job that is running, followed by those that wait.
	jobs []func()
	// jobBeganAt is when the running job began.
	jobBeganAt time.Time
}

// Add appends a job. It never blocks, so the caller may hold any mutex.
func (q *Queue) Add(job func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs = append(q.jobs, job)
	if len(q.jobs) == 1 {
		q.jobBeganAt = time.Now()
		go q.runFrom(job)
	}
}

// Len returns the number of jobs that have not ended.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.jobs)
}

func (q *Queue) runFrom(job func()) {
	for ; job != nil; job = q.advance() {
		job()
	}
}

// advance removes the job that has ended. It returns the next one, or nil.
func (q *Queue) advance() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs[0] = nil
	q.jobs = q.jobs[1:]
	if len(q.jobs) == 0 {
		q.jobs = nil
		return nil
	}
	q.jobBeganAt = time.Now()
	return q.jobs[0]
}

// Flush waits for the jobs that have been added so far. It gives up on a job that is blocked, and after flushLimit. The
// jobs keep running in either case.
func (q *Queue) Flush() {
	if q.Len() == 0 || q.timeUntilStall() <= 0 {
		return
	}
	reached := make(chan struct{})
	q.Add(func() { close(reached) })
	deadline := time.Now().Add(flushLimit)
	for {
		wait := min(q.timeUntilStall(), time.Until(deadline))
		if wait <= 0 {
			return
		}
		select {
		case <-reached:
			return
		case <-time.After(wait):
		}
	}
}

// timeUntilStall returns how much longer the running job may take before it counts as blocked.
func (q *Queue) timeUntilStall() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return stallLimit - time.Since(q.jobBeganAt)
}
