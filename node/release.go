package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

const (
	firstRetry = 250 * time.Millisecond
	lastRetry  = 2 * time.Second
	maxRepeats = 4 * maxBatch // under way at a time, so that other requests do not wait behind thousands
)

// pendingRelease is a release that has to be repeated.
//
// There are two reasons. Either the release itself was not answered: then it is repeated
// until it is. Or it did not find the value, but the acquire that it should undo was
// never answered. That acquire may still lie in a socket buffer of a stopped server, or
// be sent again by TCP. It would then take effect after the release, with its whole TTL.
// So the release is repeated until the TTL has passed since the node last failed to
// answer.
type pendingRelease struct {
	req     Request
	ends    time.Time     // of the time for which an Expire keeps the key
	lost    bool          // a try was not answered; if the next one finds nothing, the first has succeeded
	silence time.Time     // when the node last failed to answer about this value
	pause   time.Duration // before the next try
	due     time.Time     // time of the next try; zero while one is under way
	number  int           // in the order in which they became pending
}

// request is the next try. An Expire asks only for the time that is left.
func (d *pendingRelease) request() Request {
	req := d.req
	req.Live = min(req.Live, max(time.Until(d.ends), time.Millisecond))
	return req
}

// supersede notes a later release of the same value. After a Release, an Expire must not be
// repeated: the caller no longer wants the key to be kept.
func (d *pendingRelease) supersede(req Request) {
	if d.req.Op == Expire && req.Op == Release {
		d.req.Op = Release
	}
}

// releaseLater plans the repetition of a release. lost says that the release was sent,
// but not answered.
func (r *Redis) releaseLater(req Request, lost bool) {
	now := time.Now()
	d := r.pending[req.Value]
	if d == nil {
		if d = r.newPending(req); d == nil {
			delete(r.acquires, req.Value) // there will be no release to end the tracking
			return
		}
	}
	d.supersede(req)
	d.lost = d.lost || lost
	d.silence = now
	r.again(d, now)
}

func (r *Redis) newPending(req Request) *pendingRelease {
	if len(r.pending) >= maxPending {
		return nil
	}
	req.Decided = nil
	if req.Op == Pass {
		req.Op = Release // the next waiter was told, or finds out itself
	}
	r.repeated++
	d := &pendingRelease{req: req, ends: time.Now().Add(req.Live), pause: firstRetry, number: r.repeated}
	r.pending[req.Value] = d
	return d
}

// again plans the next try.
func (r *Redis) again(d *pendingRelease, now time.Time) {
	d.due = now.Add(d.pause)
	d.pause = min(2*d.pause, lastRetry)
	r.repeatBy(d.due)
}

// released takes the answer to a release, and decides whether to repeat it.
func (r *Redis) released(req Request, reply Reply, now time.Time) Reply {
	d := r.pending[req.Value]
	if d != nil {
		d.supersede(req)
	}
	acquire := r.acquires[req.Value]
	final := true
	switch {
	case reply.Vote == quorum.Unknown:
		final = reply.Permanent // otherwise the node is loading, busy, out of memory …
	case reply.Vote == quorum.Refused && acquire != nil:
		final = false // the acquire may still take effect
	case reply.Vote == quorum.Granted && acquire != nil && acquire.repeated && !acquire.lost.IsZero():
		final = false // one of two requests took effect, and the other still may
	case reply.Vote == quorum.Refused && d != nil && d.lost:
		reply.Vote = quorum.Granted // the earlier try, which was not answered, deleted it
	}
	if !final && d == nil {
		if d = r.newPending(req); d != nil {
			d.silence = now
			if acquire != nil {
				d.silence = acquire.lost
			}
		}
	}
	if !final && d != nil && now.Before(d.silence.Add(req.TTL)) {
		r.again(d, now)
		return reply
	}
	delete(r.pending, req.Value)
	delete(r.acquires, req.Value)
	return reply
}

// Flush repeats all pending releases now, and waits until each was answered or has failed
// again, or until ctx ends. A node that is left out is not asked.
func (r *Redis) Flush(ctx context.Context) {
	r.mu.Lock()
	answered := make(chan struct{}, len(r.pending))
	sent := 0
	for _, d := range r.inOrder() {
		if !r.closed && !r.health.down && !d.due.IsZero() {
			d.due = time.Time{}
			sent++
			r.accept(&call{req: d.request(), done: func(Reply) { answered <- struct{}{} }})
		}
	}
	r.deliver()
	for range sent {
		select {
		case <-answered:
		case <-ctx.Done():
			return
		}
	}
}

// inOrder returns the pending releases, the oldest first.
func (r *Redis) inOrder() []*pendingRelease {
	return slices.SortedFunc(maps.Values(r.pending), func(a, b *pendingRelease) int { return a.number - b.number })
}

// repeatBy sets the timer, so that pending releases are checked by then.
func (r *Redis) repeatBy(due time.Time) {
	switch {
	case r.repeat == nil:
		r.repeat = time.AfterFunc(time.Until(due), r.repeatReleases)
	case r.repeatAt.IsZero() || due.Before(r.repeatAt):
		r.repeat.Reset(time.Until(due))
	default:
		return
	}
	r.repeatAt = due
}

// repeatReleases sends the releases that are due. While the node is left out, they wait
// until it is back.
func (r *Redis) repeatReleases() {
	r.mu.Lock()
	r.repeatDue(time.Now())
	r.deliver()
}

// repeatDue sends the releases that are due. Nobody waits for their answers. But a
// release may withdraw an acquire from the queue, which must be answered.
func (r *Redis) repeatDue(now time.Time) {
	r.repeatAt = time.Time{}
	if r.closed || r.health.down {
		return
	}
	var next time.Time
	soon := func(at time.Time) {
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	for value, c := range r.acquires { // end the tracking here too: a detached lock is never released
		switch end := c.lost.Add(c.req.TTL); {
		case c.lost.IsZero() || r.pending[value] != nil:
		case end.After(now):
			soon(end)
		default:
			delete(r.acquires, value)
		}
	}
	room := maxRepeats
	for _, d := range r.pending {
		if d.due.IsZero() {
			room--
		}
	}
	for _, d := range r.inOrder() {
		switch {
		case d.due.IsZero():
		case room <= 0:
			soon(now.Add(firstRetry / 5))
		case !d.due.After(now):
			room--
			d.due = time.Time{}
			r.accept(&call{req: d.request()})
		default:
			soon(d.due)
		}
	}
	if !next.IsZero() {
		r.repeatBy(next)
	}
}

// recovered makes all pending releases due at once, because the node is back. Until now
// the node did not answer, so the time of its last silence is now.
func (r *Redis) recovered() {
	now := time.Now()
	for _, c := range r.acquires {
		if !c.lost.IsZero() {
			c.lost = now
		}
	}
	if len(r.pending)+len(r.acquires) == 0 {
		return
	}
	for _, d := range r.pending {
		d.silence, d.pause, d.due = now, firstRetry, now
	}
	r.repeatBy(now)
}
