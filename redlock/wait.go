package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
)

// errWaited ends a pause when the Wait of a Lock is over.
var errWaited = errors.New("redlock: waited")

var errUnserved = detail(ErrNoQuorum, errors.New("the nodes did not answer while it waited, or had too many other calls to serve"))

const never = time.Duration(1<<63 - 1)

// waiter is a call that may wait: for a name, a permit, or a set. It waits in the queues of the
// nodes (queue.go), and polls where it cannot.
type waiter struct {
	call
	topics []waiting.Topic // in whose queues it may stand; nil if it can only poll
	slot   int             // that it was told to ask for, in its turn

	subscribed bool // whether it retains the subscriptions, which it does until its wait ends
}

// wait makes attempts until one wins, or until a holder hands the lock over.
//
//	ctx ended         its error
//	Wait is over      errWaited
//	Locker closed     ErrClosed
//	nodes are broken  the last attempt's error
func (w *waiter) wait(attempt func() error) error {
	if err := w.l.checkTTL(w.ctx, w.lc.ttl); err != nil { // the queues would not say so
		return err
	}
	defer w.unsubscribe()
	if !w.lc.once() {
		w.lane = patient
	}
	if w.queuesFirst() {
		if settled, err := w.queue(attempt); settled {
			return err
		}
	}
	for n := 1; ; n++ {
		r, err := w.tryOnce(attempt)
		if r == nil {
			return err
		}
		if w.left() <= 0 {
			return errWaited
		}
		w.tellWait()
		refused := time.Now()

		// Without a quorum there is no queue to stand in. Only Fair needs its ticket meanwhile.
		if w.topics != nil && (w.lc.fair || !errors.Is(w.last, ErrNoQuorum)) {
			if settled, err := w.queue(attempt); settled {
				return err
			}
		}
		if err := w.pause(n, r, refused); err != nil {
			return err
		}
	}
}

func (w *waiter) unsubscribe() {
	if w.subscribed {
		w.l.subscriptions.release()
	}
}

// queuesFirst reports whether a first attempt would push in, or be in vain.
func (w *waiter) queuesFirst() bool {
	if len(w.topics) != 1 || len(w.wants) != 1 || w.lc.once() {
		return false
	}
	if w.left() < w.l.cfg.nodeTimeout && !w.l.subscriptions.ready() {
		return false // The Wait could be over before the Locker has subscribed.
	}
	if w.sem != nil && w.l.vacancies.searchers(w.sem) >= maxSearchers {
		return true // One look of the agent does for the whole crowd.
	}
	return w.lc.fair || !w.lc.shared && w.l.agents.contended(w.topics[0])
}

// tryOnce makes one attempt. It returns the refusal if another attempt may succeed, and else the
// result of the call.
func (w *waiter) tryOnce(attempt func() error) (*refusal, error) {
	err := attempt()
	w.attempted = true
	r, refused := err.(*refusal)
	again := refused && !r.final
	if err == nil || again {
		w.l.gate.note(again && r.outage())
	}
	if !again {
		return nil, err
	}
	w.last = r.error
	return r, nil
}

// pause returns when it is time to poll again, after the n-th attempt was refused at that time. It
// also waits for the roll-back, whose keys would be in the way.
func (w *waiter) pause(n int, r *refusal, refused time.Time) error {
	if w.left() <= 0 {
		return errWaited
	}
	if err := w.rolledBack(r, w.over()); err != nil {
		return err
	}
	w.lane = retrying
	w.rest = w.l.cfg.retry(n)
	rest := max(w.rest, min(r.untilVotes(), w.l.heartbeat())) // Bootstrap may end a quarantine early
	if !errors.Is(w.last, ErrNoQuorum) {
		rest = min(rest, r.free)
	}
	return w.l.idle(w.ctx, min(rest-time.Since(refused), w.left()))
}

// standing is how the nodes treat the next round of a call beside those who wait.
func (c *call) standing() node.Standing {
	switch {
	case c.inTurn:
		return node.InTurn
	case c.lc.once():
		return node.Trying
	}
	return node.Newcomer
}

// heartbeat is the longest time between two looks for a waiter. A lost message delays it
// by no more than that.
func (l *Locker) heartbeat() time.Duration { return min(l.cfg.ttl/10, time.Second) }

// idle sleeps for d. It returns an error if ctx ends or the Locker is closed.
func (l *Locker) idle(ctx context.Context, d time.Duration) error {
	return await(ctx, l, time.After(d))
}
