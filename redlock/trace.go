package redlock

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// acquisitions numbers the acquisitions of all Lockers, since they may share an observer.
var acquisitions atomic.Uint64

func (c *call) tell(w want, e Event) {
	e.ID, e.Name = w.id, w.name
	c.l.emit(c.ctx, e)
}

func (c *call) tellStart() {
	for i := 0; c.l.cfg.observe != nil && i < len(c.wants); i++ {
		c.wants[i].id = acquisitions.Add(1)
		c.tell(c.wants[i], Event{Kind: AcquireStarted})
	}
}

// tellWait is called before each pause between two rounds or looks. Only the first emits events.
func (c *call) tellWait() {
	if c.paused.IsZero() {
		c.paused = time.Now()
		for _, w := range c.wants {
			c.tell(w, Event{Kind: WaitStarted, Err: c.last})
		}
	}
}

// tellEnd emits the result of the call.
func (c *call) tellEnd(err error) {
	if c.l.cfg.observe == nil {
		return
	}
	for _, w := range c.wants {
		if !c.paused.IsZero() {
			c.tell(w, Event{Kind: WaitEnded, Rounds: w.rounds, Duration: time.Since(c.paused), Err: err})
		}
		e := Event{Kind: AcquireEnded, Rounds: w.rounds, Duration: time.Since(c.began), Err: err}
		if err != nil {
			c.tell(w, e)
			continue
		}
		h := w.lock.h
		e.Token, e.Handed = h.claim.token, h.claim.handed // nobody has the lock yet who could replace its claim
		c.tell(w, e)
		h.mu.Lock()
		early := h.early
		h.told, h.early = true, nil
		h.mu.Unlock()
		for _, emit := range early {
			emit()
		}
	}
}

// tell emits an event of a lock, but not before its AcquireEnded: a set may give back locks
// that no caller ever got.
func (h *holding) tell(ctx context.Context, e Event) {
	h.mu.Lock()
	e.ID, e.Name, e.Token = h.id, h.name, h.claim.token
	if h.id != 0 && e.Kind != LockForgotten {
		e.Held = time.Since(h.began)
	}
	early := h.id != 0 && !h.told
	if early {
		h.early = append(h.early, func() { h.l.emit(ctx, e) })
	}
	h.mu.Unlock()
	if !early {
		h.l.emit(ctx, e)
	}
}

// tellRenewal emits the result of an extension. One that follows a failure is not logged.
func (h *holding) tellRenewal(ctx context.Context, q *question, failing bool) {
	if h.l.cfg.observe == nil && !h.l.cfg.log.Enabled(ctx, slog.LevelDebug) {
		return
	}
	e := Event{Kind: RenewEnded, ID: h.id, Name: h.name, Token: q.req.Token, Duration: h.l.clock.now().Sub(q.t0)}
	if t := q.tally(); t.outcome == quorum.Held {
		e.Err = ErrLost
	} else if t.outcome != quorum.Won {
		e.Err = t.err()
	}
	h.l.observe(ctx, e)
	if !failing {
		h.l.log(ctx, e)
	}
}
