package node

import (
	"runtime"
	"slices"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// due is the end of the time of a request that was queued then. That time begins anew with each
// answer: a node that answers is not silent, however many requests wait. (R7)
func (r *Redis) due(queued time.Time) time.Time {
	if r.heard.After(queued) {
		queued = r.heard
	}
	return queued.Add(r.timeout)
}

// hear notes an answer that does not end the batch of w, as those to the steps of a new
// connection. It returns false if w was given up.
func (r *Redis) hear(w *worker) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.worker == w {
		r.heard = time.Now()
	}
	return r.worker == w
}

// arm sets the timer that ends requests, unless it is set already.
func (r *Redis) arm(due time.Time) {
	if r.armed {
		return
	}
	r.armed = true
	if wait := time.Until(due); r.clock == nil {
		r.clock = time.AfterFunc(wait, r.overdue)
	} else {
		r.clock.Reset(wait)
	}
}

// overdue ends every request whose time is up, even if the client library has not
// returned.
func (r *Redis) overdue() {
	for range 3 { // the answer may have come, and its worker may wait for a processor behind a crowd
		runtime.Gosched()
	}
	r.mu.Lock()
	r.armed = false
	if r.closed {
		r.mu.Unlock()
		return
	}
	r.expire(time.Now())
	r.work()
	if next, ok := r.nextDue(); ok {
		r.arm(next)
	}
	r.deliver()
}

// expire does that. r.mu is held.
func (r *Redis) expire(now time.Time) {
	if r.stalls < maxStalls && r.stalled(now) {
		r.stalls, r.heard = r.stalls+1, now
	}
	silent, _ := r.explain(ErrTimeout)
	if r.worker != nil && len(r.flight) > 0 && !now.Before(r.due(r.newest)) {
		// The time of the whole batch is up. Another worker takes over; the old one ends
		// when its call returns.
		batch := r.dismiss()
		for _, c := range batch {
			r.giveUp(c, silent, false, now)
		}
		r.failure(ErrTimeout)
	}
	for _, c := range r.flight {
		if !now.Before(r.due(c.queued)) {
			r.answer(c, Reply{Vote: quorum.Unknown, Sent: true, Err: silent})
		}
	}
	late := func(c *call) bool {
		late := c.moot() || !now.Before(r.due(c.queued))
		if late {
			r.giveUp(c, silent, false, now)
		}
		return late
	}
	r.renewals.sift(now.Add(-r.timeout), late)
	r.queue.sift(now.Add(-r.timeout), late)
}

// stalled reports whether time has run out since this process stood still, or the worker between two
// batches. That is no silence of the node.
func (r *Redis) stalled(now time.Time) bool {
	due, ok := r.nextDue()
	between := r.worker != nil && len(r.flight) == 0 && r.health.misses == 0
	return ok && !now.Before(due) && (between || now.Sub(due) > r.timeout/4)
}

// moot reports whether nobody needs the answer to a call. Answers do not renew the time of such
// calls, or a node that is slower than the others would fall behind without end.
func (c *call) moot() bool {
	select {
	case <-c.req.Decided:
		return true
	default:
		return false
	}
}

// nextDue is when the next request is due that has no answer yet, or the batch in flight.
func (r *Redis) nextDue() (time.Time, bool) {
	oldest, ok := r.newest, len(r.flight) > 0
	for _, q := range []queue{r.flight, r.queue[:min(len(r.queue), 1)], r.renewals[:min(len(r.renewals), 1)]} {
		for _, c := range q {
			if (c.done != nil || !c.sent) && (!ok || c.queued.Before(oldest)) {
				oldest, ok = c.queued, true
			}
		}
	}
	return r.due(oldest), ok
}

// dismiss gives the worker up, and returns its batch.
func (r *Redis) dismiss() (batch queue) {
	if r.worker != nil {
		r.worker.cancel()
		r.worker = nil
		r.stuck++
	}
	r.endWriting()
	batch, r.flight = r.flight, nil
	return batch
}

// drop answers all requests that are queued or in flight.
func (r *Redis) drop(why error, permanent bool) {
	now := time.Now()
	for _, c := range slices.Concat(r.dismiss(), r.renewals, r.queue) {
		if !c.withdrawn {
			r.giveUp(c, why, permanent, now)
		}
	}
	r.renewals, r.queue = nil, nil
}
