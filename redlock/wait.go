package redlock

import (
	"context"
	"errors"
	"time"
)

// errWaited ends a pause when the Wait of a Lock is over.
var errWaited = errors.New("redlock: waited")

var errUnserved = detail(ErrNoQuorum, errors.New("the nodes did not answer while it waited, or had too many other calls to serve"))

const never = time.Duration(1<<63 - 1)

// waiter is a call that waits: for a name, a permit, or a set. To a waiter, a name is a
// semaphore with one slot, which may also be handed over. For a set the nodes have no queue.
type waiter struct {
	call
	sem   *Semaphore    // nil for names
	topic string        // the name or family in whose queue it may stand; "" for none
	crowd *crowd        // those who wait for the topic; nil until it is one of them
	front chan struct{} // of that crowd, once it is there

	place   *claim // the value with which it stands in the queues; nil while it does not
	ticket  uint64
	rough   bool  // the ticket rests on its first look alone
	vain    int   // looks in a row that found no quorum, or a free slot that is another waiter's turn
	woken   int   // times in a row, each soon after the last
	offered []int // slots that were free when its turn came
}

// wait makes one round after the other until one wins, or until a holder hands the lock
// over. Between rounds it stands in the queues of the nodes, or only pauses if there are
// none.
//
//	ctx ended         its error
//	Wait is over      errWaited
//	Locker closed     ErrClosed
//	nodes are broken  the last round's error
func (w *waiter) wait(round func() error) error {
	if err := w.l.checkTTL(w.ctx, w.lc.ttl); err != nil { // the queues would not say so
		return err
	}
	defer w.stop()
	if !w.lc.once() {
		w.lane = arriving
	}
	skip := w.topic != "" && (w.lc.fair || !w.lc.shared && w.l.subscriptions.busy(w.topic)) // a first round would push in, or be in vain
	for n := 1; ; n++ {
		r, handed, err := &refusal{free: never}, false, error(nil)
		if n > 1 || !skip {
			err = round()
			if r, _ = err.(*refusal); err == nil || r != nil && !r.final {
				w.l.gate.note(r != nil && r.outage())
			}
			if err == nil || r != nil && r.final {
				return err
			} else if r != nil {
				w.last, err = r.error, nil
				w.crowd.hear(w.last)
			}
		}
		if err == nil {
			handed, err = w.pause(n, r)
		}
		if handed || err != nil {
			return err
		}
	}
}

// stop ends the waiting.
func (w *waiter) stop() {
	if w.place != nil && w.sem != nil {
		w.l.subscriptions.markBusy(w.topic) // the next Acquire of this Locker waits its turn
	}
	if w.crowd != nil {
		w.quitPlace()
		w.l.subscriptions.dropWaiter(w.topic)
	}
	if w.front != nil {
		<-w.front
	}
}

// pause returns when it is time for another round, or when the lock was handed
// over. Before another round it also waits for the roll-back of the last one.
func (w *waiter) pause(n int, r *refusal) (handed bool, err error) {
	l, began, left := w.l, time.Now(), w.left()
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
	missing := errors.Is(w.last, ErrNoQuorum) // then only Fair has a use for the queues
	stands := w.topic != "" && (w.lc.fair || !missing)
	if stands {
		if err = w.advance(over.C); err != nil {
			return false, err
		}
		stands = l.subscriptions.waitReady(w.ctx, min(w.left(), l.cfg.nodeTimeout))
	}
	if stands {
		if handed, err = w.stand(over.C); handed || err != nil {
			return handed, err
		}
	}
	if stands && !missing {
		if w.woken++; time.Since(began) > l.heartbeat() {
			w.woken = 0
		}
		n = w.woken - races
	}
	if err = w.rolledBack(r, over.C); err != nil || n < 1 {
		return false, err
	}
	if w.rest = l.cfg.retry(n); stands {
		w.lane = looking // it would lose its place behind the retries of others
	} else if w.last != nil {
		w.lane = retrying
	}
	rest := max(w.rest, min(r.untilVotes(), l.heartbeat())) // Bootstrap may end a quarantine early
	if !missing {
		rest = min(rest, r.free)
	}
	return false, l.idle(w.ctx, min(rest, left)-time.Since(began))
}

// races is how often in a row a waiter may be woken in vain by bad luck. After that the nodes
// may call a name free that they do not grant, and it retries like one that nothing wakes.
const races = 4

// heartbeat is the longest time between two looks of a waiter. A lost message delays it
// by no more than that.
func (l *Locker) heartbeat() time.Duration { return min(l.cfg.ttl/10, time.Second) }

// idle sleeps for d. It returns an error if ctx ends or the Locker is closed.
func (l *Locker) idle(ctx context.Context, d time.Duration) error {
	return await(ctx, l, time.After(d))
}
