package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// When a lock is renewed or extended, and when it ends.

// Extend renews the lock now: it asks the nodes for the full TTL. If a majority still has
// the lock, Until moves. Only a Lease needs this; other locks renew themselves. If too
// few nodes answer, Extend asks again until ctx ends or the lock is lost.
//
// ErrLost: the lock is lost, because its time ran out or too few nodes still have it.
// This is final. ErrReleased: the lock was released before. After any other error the
// lock is held as before, with the old Until.
func (k *Lock) Extend(ctx context.Context) error { return k.extend(ctx, 0) }

// ExtendFor is Extend for a time d from now on, in place of the lock's TTL. It applies
// once. d must not exceed the MaxTTL. ExtendFor never shortens the time that the lock has
// left.
func (k *Lock) ExtendFor(ctx context.Context, d time.Duration) error {
	if k == nil {
		return ErrNotHeld
	}
	if faults := k.h.l.cfg.allowed("ExtendFor", d); faults != nil {
		return configError(faults)
	}
	return k.extend(ctx, d)
}

// extend asks for ttl; 0 stands for the lock's own TTL.
func (k *Lock) extend(ctx context.Context, ttl time.Duration) error {
	if err := k.Err(); err != nil {
		return err
	}
	h, l := k.h, k.h.l
	var last error
	for attempt := 1; ctx.Err() == nil; attempt++ {
		b := h.extension(ttl)
		h.ask(b)
		select {
		case <-b.decided:
		case <-ctx.Done():
			return gaveUp(ctx, last)
		case <-h.ctx.Done():
			return k.Err()
		}
		if h.extended(ctx, b) {
			h.plan(b.t0)
			return k.Err()
		}
		t := b.tally()
		last = l.noQuorum(t)
		if t.broken() {
			return last
		}
		select {
		case <-time.After(l.cfg.retry(attempt)):
		case <-ctx.Done():
		case <-h.ctx.Done():
			return k.Err()
		}
	}
	return gaveUp(ctx, last)
}

// plan sets the times of the next renewal and of the lock's end. t0 is the start of the last
// round. The renewal is due a third of the TTL after it, or earlier if that round gave the
// lock less than the full time, as ExtendFor may. With a large drift, it is due after half
// of the time for which a lock is valid.
func (h *holding) plan(t0 time.Time) {
	ttl := h.won().req.TTL
	valid := ttl - h.l.drift(ttl)
	pause := min(ttl/3, valid/2)
	h.mu.Lock()
	h.pause = 0
	until, over := h.ends(), h.state.over()
	if full := until.Add(-valid); full.Before(t0) {
		t0 = full
	}
	next := t0.Add(pause)
	if pause >= 2*grid(ttl) {
		next = h.l.renewals.onGrid(next, ttl)
	}
	renew := h.renews(next)
	h.mu.Unlock()
	if over {
		return
	}
	h.l.ends.setBy(&h.ending, until)
	if renew {
		h.l.renewals.set(&h.renewal, next)
	} else {
		h.l.renewals.drop(&h.renewal)
	}
}

// renews reports whether a renewal may start at that time.
func (h *holding) renews(at time.Time) bool {
	return h.auto && (h.stops.IsZero() || at.Before(h.stops))
}

// expire ends the locks whose time is up. It ends all contexts first. Releasing the keys
// takes longer, so another goroutine does it.
func (l *Locker) expire(due []*holding) {
	for _, h := range due {
		h.mu.Lock()
		late, until := h.late(), h.ends()
		h.mu.Unlock()
		if late {
			h.lose()
		} else { // the lock has just been renewed
			l.ends.set(&h.ending, until)
		}
	}
}

// lose ends a lock as lost, if it is not over. Another goroutine does the rest, since
// more locks may be due.
func (h *holding) lose() {
	h.end(lost)
	l := h.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.losses) == 0 {
		go l.handleLosses()
	}
	l.losses = append(l.losses, h)
}

// handleLosses calls handleLoss for the locks that lose has ended. At most one
// handleLosses runs at a time.
func (l *Locker) handleLosses() {
	for done := 0; ; {
		l.mu.Lock()
		lapsed := l.losses[done:]
		if done = len(l.losses); len(lapsed) == 0 {
			l.losses = nil
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()
		for _, h := range lapsed {
			h.handleLoss()
		}
	}
}

// renewAll renews all locks, 100 of them every 10 ms: thousands at once would take the nodes
// too long, and again at each later renewal.
func (l *Locker) renewAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, now := 0, time.Now()
	for h := range l.held {
		l.renewals.setBy(&h.renewal, now.Add(time.Duration(n/100)*10*time.Millisecond))
		n++
	}
}

// renew is called by the schedule at the planned time. With WithRevocation, locks that do
// not renew themselves come here too: the nodes are asked for no more than the time left.
func (h *holding) renew() {
	if h.over() != nil {
		return
	}
	h.mu.Lock()
	var ttl time.Duration
	if !h.renews(time.Now()) {
		ttl = max(time.Until(h.ends()), 1) // 0 would stand for the full TTL
	}
	renew := (ttl == 0 || h.l.cfg.revocation) && !h.renewing && h.state == held
	h.renewing = h.renewing || renew
	h.mu.Unlock()
	if !renew {
		return
	}
	b := h.extension(ttl)
	b.then = func() { h.renewed(b) }
	h.ask(b)
}

// renewed takes the result of a renewal. A renewal that found no quorum is repeated soon,
// until the lock is lost.
func (h *holding) renewed(b *question) {
	h.mu.Lock()
	h.renewing = false
	h.mu.Unlock()
	if h.extended(h.ctx, b) {
		h.plan(b.t0)
		return
	}
	unsent := b.tally().unsent()
	h.mu.Lock()
	h.pause = h.retryPause(unsent)
	next, over, until := time.Now().Add(h.pause), h.state.over(), h.ends()
	h.mu.Unlock()
	if !over && next.Before(until) {
		h.l.renewals.set(&h.renewal, next)
	}
}

// retryPause is the pause before a renewal is repeated. It is short at first. While so many
// nodes are left out that no majority can even be asked, it grows to a tenth of the TTL,
// since thousands of locks may be repeating. It shrinks again towards Until, so that a
// majority that is back just in time is found.
func (h *holding) retryPause(unsent bool) time.Duration {
	ttl := h.won().req.TTL
	first := max(5*time.Millisecond, min(ttl/50, 100*time.Millisecond))
	if !unsent || h.pause == 0 {
		return first
	}
	return max(first, min(2*h.pause, ttl/10, time.Until(h.ends())/2))
}

// extension makes a round that asks for ttl from now on; 0 stands for the lock's own TTL.
// If the last round was won, the nodes that did not grant in it are asked to set a
// missing value again. Such a repair counts as a vote only from the next round on.
// Without the restart guard there is no repair, since it could make two holders.
func (h *holding) extension(ttl time.Duration) *question {
	won := h.won()
	h.leaveQueues(won) // before the request that sets the value there
	req := won.req
	if ttl > 0 {
		req.TTL = ttl
		won.mayLive(ttl)
	}
	req.Op, req.Token, req.Other = node.Extend, won.token, ""
	asleep := h.l.sleeping() // read before the time
	b := newQuestion(h.l.nodes, req, time.Now(), h.l.drift(req.TTL))
	b.asleep = asleep
	b.of = won
	b.behind = h.l.behind
	h.mu.Lock()
	last := h.last
	h.last = b
	h.mu.Unlock()
	if !h.l.cfg.guard {
		return b
	}
	if b.repair = last.wonWithout(); b.repair != nil {
		for i := range b.repair {
			if last == won.question && won.handed(i) {
				b.repair[i] = false
			}
		}
		won.mu.Lock()
		if won.repaired == nil {
			won.repaired = make([]bool, len(b.repair))
		}
		for i, repair := range b.repair {
			won.repaired[i] = won.repaired[i] || repair
		}
		won.mu.Unlock()
	}
	return b
}

// ask sends an extension. If the lock was released or downgraded meanwhile, a node may
// have repaired the value after the release. So the value is released there once more.
func (h *holding) ask(b *question) {
	b.ask()
	h.mu.Lock()
	released := h.gone || h.won() != b.of
	h.mu.Unlock()
	if !released || b.of.releasing() == nil { // the release that is about to start includes the repaired nodes
		return
	}
	var nodes []int
	for i, repair := range b.repair {
		if repair {
			nodes = append(nodes, i)
		}
	}
	b.of.releaseNodes(nodes)
}

// extended takes the result of an extension. It returns false if the nodes may be asked
// again. A lost lock stays lost, even if a round that began in time finds it on the
// nodes.
func (h *holding) extended(ctx context.Context, b *question) bool {
	v := b.verdict()
	h.mu.Lock()
	replaced := h.state == downgrading || h.won() != b.of // by a Downgrade: ask for the new value
	if !replaced {
		h.doubted = b
	}
	h.mu.Unlock()
	if replaced {
		return false
	}
	h.tellRenewal(ctx, b)
	switch {
	case v.outcome == quorum.Won:
		h.mu.Lock()
		h.doubted = nil
		if !h.state.over() && !h.late() && v.until.After(h.until.Add(-between(h.asleep, b.asleep))) {
			h.until, h.asleep = v.until, b.asleep
		}
		h.mu.Unlock()
		return true
	case v.outcome == quorum.Held:
		h.finish(lost)
		return true
	}
	return false
}
