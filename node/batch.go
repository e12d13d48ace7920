package node

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// finishBatch takes the replies to the batch in flight. results is nil if the batch was
// not sent.
func (r *Redis) finishBatch(results []Result, failed error) {
	now := time.Now()
	batch := r.flight
	r.flight = nil
	r.endWriting()
	r.writing.yes = true // the worker looks at the queue next
	for i, c := range batch {
		if results == nil || !results[i].replied() {
			c.sent = results != nil
			err, permanent := r.explain(failed)
			r.giveUp(c, err, permanent, now)
			continue
		}
		reply := c.req.reply(results[i], &r.rules)
		if reply.Err == errNew {
			r.worker.stale = true // a new connection starts its quarantine
			if c.req.Op == watch {
				r.accept(&call{req: c.req}) // send it again at once
			}
		}
		elsewhere := reply.Err == ErrReplica || r.deposed(results[i].Err) ||
			reply.Err == errAlone && now.Sub(r.worker.since) > time.Second // this may go on for long
		if elsewhere && !r.worker.stale && r.worker.conn != nil {
			r.worker.stale, r.worker.unfit = true, true // another server may have the address by now
		}
		r.finish(c, reply, now)
	}
	if failed != nil {
		r.failure(failed)
		return
	}
	r.health.misses = 0
}

// finish ends a call that the node has answered.
func (r *Redis) finish(c *call, reply Reply, now time.Time) {
	r.forget(c) // if it may set the key: what it did is known
	r.note(c.req.Op, &reply)
	if c.req.Op.releases() {
		reply = r.released(c.req, reply, now)
	}
	if c.req.Op == Vouch && reply.Vote == quorum.Granted {
		r.wanted.Store(true) // the node belongs to a fleet now, as in admit
	}
	if c.req.Op == watch && reply.Behind && r.behind != nil {
		r.ready = append(r.ready, answer{done: func(Reply) { r.behind() }})
	}
	r.answer(c, reply)
	c.free()
}

// giveUp ends a call without an answer. If it was sent, the node may still execute it.
func (r *Redis) giveUp(c *call, err error, permanent bool, now time.Time) {
	switch {
	case c.req.Op.releases():
		r.releaseLater(c.req, c.sent)
	case !c.creates():
	case c.sent:
		c.lost = now
		r.repeatBy(now.Add(c.req.TTL))
		for value := range c.sets {
			r.acquires[value] = c
		}
	default:
		r.forget(c)
	}
	r.answer(c, Reply{Vote: quorum.Unknown, Sent: c.sent, Err: err, Permanent: permanent})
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
	r.mu.Lock()
	r.armed = false
	if r.closed {
		r.mu.Unlock()
		return
	}
	now := time.Now()
	silent, _ := r.explain(ErrTimeout)
	if r.worker != nil && len(r.flight) > 0 && !now.Before(r.ends) {
		// The time of the whole batch is up. Another worker takes over; the old one ends
		// when its call returns.
		r.worker = nil
		r.endWriting()
		r.stuck++
		batch := r.flight
		r.flight = nil
		for _, c := range batch {
			r.giveUp(c, silent, false, now)
		}
		r.failure(ErrTimeout)
	}
	for _, c := range r.flight {
		if !now.Before(c.due) {
			r.answer(c, Reply{Vote: quorum.Unknown, Sent: true, Err: silent})
		}
	}
	late := 0
	for late < len(r.queue) && !now.Before(r.queue[late].due) {
		late++
	}
	for _, c := range r.queue[:late] {
		r.giveUp(c, silent, false, now)
	}
	r.queue = append(r.queue[:0], r.queue[late:]...)
	r.work()
	if next, ok := r.nextDue(); ok {
		r.arm(next)
	}
	r.deliver()
}

// nextDue is when the next request that somebody waits for is due. If there is none, it
// is the deadline of the batch in flight.
func (r *Redis) nextDue() (time.Time, bool) {
	if len(r.flight) > 0 {
		next := r.ends // no request of the batch is due later
		for _, c := range r.flight {
			if c.done != nil && c.due.Before(next) {
				next = c.due
			}
		}
		return next, true
	}
	if len(r.queue) > 0 {
		return r.queue[0].due, true
	}
	return time.Time{}, false
}

// drop answers all requests that are queued or in flight.
func (r *Redis) drop(why error, permanent bool) {
	now := time.Now()
	if r.worker != nil {
		r.worker = nil
		r.stuck++
	}
	r.endWriting()
	for _, c := range slices.Concat(r.flight, r.queue) {
		r.giveUp(c, why, permanent, now)
	}
	r.flight, r.queue = nil, nil
}
