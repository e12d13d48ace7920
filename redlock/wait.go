package redlock

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// errWaited ends a pause when the Wait of a Lock is over.
var errWaited = errors.New("redlock: waited")

const never = time.Duration(1<<63 - 1)

// waiter is a call that waits: for a name, a permit, or a set. To a waiter, a name is a
// semaphore with one slot, which may also be handed over. For a set the nodes have no queue.
type waiter struct {
	call
	sem      *Semaphore // nil for names
	topic    string     // the name or family in whose queue it may stand; "" for none
	counted  bool       // subscriptions counts it as a waiter
	defeats  int        // rounds in a row that were not won, each soon after the one before
	defeated time.Time  // the last of them

	place   *claim // the value with which it stands in the queues; nil while it does not
	ticket  uint64
	rough   bool  // the ticket rests on its first look alone
	vain    int   // looks in a row that found no quorum, or a free slot that is another waiter's turn
	offered []int // slots that were free when its turn came
}

// brisk is how many rounds a waiter may lose in a row before it pauses between them. It
// loses them while the nodes say that a name is free and too few of them vote.
const brisk = 4

// wait makes one round after the other until one wins, or until a holder hands the lock
// over. Between rounds it stands in the queues of the nodes, or only pauses if there are
// none.
//
//	ctx ended         its error
//	Wait is over      the last round's error
//	Locker closed     ErrClosed
//	nodes are broken  the last round's error
func (w *waiter) wait(round func() error) error {
	defer w.stop()
	skip := w.topic != "" && (w.lc.fair || w.l.subscriptions.busy(w.topic)) // a first round would push in, or be in vain
	for n := 1; ; n++ {
		r := &refusal{free: never}
		if n > 1 || !skip {
			err := round()
			r, _ = err.(*refusal)
			if err == nil || r != nil && !errors.Is(r.error, ErrNoQuorum) {
				w.l.outage.ended()
			}
			if r == nil || r.final {
				return err
			}
			if time.Since(w.defeated) > w.l.heartbeat() {
				w.defeats = 0
			}
			w.last, w.defeats, w.defeated = r.error, w.defeats+1, time.Now()
		}
		switch handed, err := w.pause(n, r); {
		case err == errWaited && w.last == nil:
			return detail(ErrNoQuorum, errors.New("the nodes did not answer while it waited"))
		case err == errWaited:
			return w.last
		case handed || err != nil:
			return err
		}
	}
}

// stop ends the waiting.
func (w *waiter) stop() {
	if w.place != nil && w.sem != nil {
		w.l.subscriptions.markBusy(w.topic) // the next Acquire of this Locker waits its turn
	}
	if w.counted {
		w.quitPlace()
		w.l.subscriptions.dropWaiter(w.topic)
	}
}

// pause returns when it is time for another round, or when the lock was handed
// over. Before another round it also waits for the roll-back of the last one.
func (w *waiter) pause(n int, r *refusal) (handed bool, err error) {
	l, left := w.l, never
	if w.lc.waits {
		left = w.lc.wait - time.Since(w.began)
	}
	switch {
	case left <= 0 && w.last == nil:
		return false, nil // there is always one round
	case left <= 0:
		return false, errWaited
	case w.last != nil:
		w.tellWait()
	}
	over := time.NewTimer(left)
	defer over.Stop()
	missing := errors.Is(w.last, ErrNoQuorum) // nodes that do not vote may still say that a name is free
	if missing {
		err = l.outage.waitTurn(w, l.cfg.retry(n), r.untilVotes(), left)
	}
	switch {
	case err != nil || missing && !w.lc.fair:
	case w.topic != "" && w.subscribed(min(left, l.cfg.nodeTimeout)):
		if w.defeats > brisk {
			if err = l.idle(w.ctx, min(l.cfg.retry(w.defeats-brisk), left)); err != nil {
				return false, err
			}
		}
		if handed, err = w.stand(over.C); handed || err != nil {
			return handed, err
		}
	case !missing:
		err = l.idle(w.ctx, min(l.cfg.retry(n), r.free, left))
	}
	if err == nil {
		err = w.rolledBack(r, over.C)
	}
	return false, err
}

// subscribed counts the waiter, and reports whether the Locker receives messages.
func (w *waiter) subscribed(most time.Duration) bool {
	if !w.counted {
		w.counted = true
		w.l.subscriptions.addWaiter(w.topic)
	}
	return w.l.subscriptions.waitReady(w.ctx, most)
}

// heartbeat is the longest time between two looks of a waiter. A lost message delays it
// by no more than that.
func (l *Locker) heartbeat() time.Duration { return min(l.cfg.ttl/10, time.Second) }

// idle sleeps for d. It returns an error if ctx ends or the Locker is closed.
func (l *Locker) idle(ctx context.Context, d time.Duration) error {
	return await(ctx, l, time.After(d))
}

// outage is a time in which too few nodes vote. All waiters of the Locker then ask in
// turn: if each asked by itself, they would overload the healthy nodes.
type outage struct {
	any  atomic.Bool // over is not nil
	mu   sync.Mutex
	next time.Time     // when the last waiter in line asks
	over chan struct{} // closed when a majority has answered; nil if there is no outage
}

// waitTurn waits for this waiter's turn. The turn comes d after the one before, and not
// before votes has passed. waitTurn returns early if a majority has answered, and after
// most at the latest.
func (o *outage) waitTurn(w *waiter, d, votes, most time.Duration) error {
	o.mu.Lock()
	if o.over == nil {
		o.over, o.next = make(chan struct{}), time.Time{}
		o.any.Store(true)
	}
	now := time.Now()
	at := max(o.next.Sub(now), 0) + max(d, 0)
	at = max(at, votes)
	o.next = now.Add(at)
	over := o.over
	o.mu.Unlock()
	turn := time.NewTimer(min(at, most))
	defer turn.Stop()
	select {
	case <-turn.C:
	case <-over:
	case <-w.ctx.Done():
		return w.ctx.Err()
	case <-w.l.closing:
		return ErrClosed
	}
	return nil
}

// ended is called when a majority has answered.
func (o *outage) ended() {
	if !o.any.Load() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.over != nil {
		close(o.over)
		o.over = nil
		o.any.Store(false)
	}
}
