package redlock

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// roundForPermit is an attempt of a waiter for a permit.
func (w *waiter) roundForPermit() error {
	if !w.inTurn {
		polls := w.attempted // Then the nodes cannot say when it is its turn.
		return w.search(w.lc.once() || polls)
	}
	err := w.roundForSlot(0, w.slot)
	if heldByAnother(err) && !w.attempted && w.left() <= 0 {
		// There is no time for another turn, and one lost slot does not show that none is free.
		w.inTurn = false
		return w.search(false)
	}
	return err
}

// roundForSlot asks for one slot, as the i-th lock of the call.
func (w *waiter) roundForSlot(i, slot int) error {
	w.wants[i].key = node.SlotKey(w.sem.family, slot)
	err := w.round(w.wants[i : i+1])
	if r, refused := err.(*refusal); refused {
		// These are about this slot, and the next round may take another.
		r.free = never
		r.claims = nil
	}
	return err
}

// othersWait is the reason for a refusal while permits are free.
const othersWait = "others wait for a permit too"

// searches is how often search tries a slot that looks free, unless the semaphore is large.
const searches = 4

// search looks for a free slot and takes it. It leaves free slots to those who wait for them,
// unless push is set.
func (w *waiter) search(push bool) error {
	s, vacancies := w.sem, &w.l.vacancies
	endSearch := vacancies.beginSearch(s)
	defer endSearch()

	var err error
	tries := searches
	if push {
		tries += s.permits / node.MaxFree // Nodes list only so many at once, and a crowd has no queue to go to.
	}
	if slot, ok := vacancies.guess(s, push); ok {
		err = w.roundForVacancy(slot, false)
		if !heldByAnother(err) {
			return err
		}
		vacancies.saw(s, false)
		tries--
	}
	for try := range tries {
		if err != nil && w.overdue() {
			break
		}
		v, failure := w.view(1)
		if failure != nil {
			return failure
		}
		if len(v.free) == 0 {
			return refuse(v.tally, s.full(v.tally))
		}
		pushes := push && try < searches // More would be in vain: nodes keep the slots for a waiter that is overdue.
		if v.crowded && !pushes {
			return refuse(v.tally, v.explain(ErrHeld, othersWait))
		}
		if w.overdue() {
			return errWaited
		}
		slot, ok := vacancies.pick(s, v.free)
		if !ok {
			err = refuse(v.tally, detail(ErrHeld, errors.New("other calls are taking the free permits")))
			continue
		}
		err = w.roundForVacancy(slot, !v.crowded)
		if !heldByAnother(err) {
			break
		}
	}
	return err
}

// roundForVacancy asks for a slot of guess or pick. A spare slot is one that no waiter needs.
func (w *waiter) roundForVacancy(slot int, spare bool) error {
	w.inTurn = spare
	err := w.roundForSlot(0, slot)
	w.inTurn = false
	w.l.vacancies.answered(w.sem, slot)
	return err
}

func heldByAnother(err error) bool {
	r, refused := err.(*refusal)
	return refused && !r.final && r.outcome == quorum.Held
}

// roundForPermits takes several permits or none. Their slots are taken like several names.
func (w *waiter) roundForPermits() error {
	v, err := w.view(len(w.wants))
	switch {
	case err != nil:
		return err
	case v.silent():
		return refuse(v.tally, v.noQuorum())
	case len(v.free) < len(w.wants):
		return refuse(v.tally, detail(ErrHeld, fmt.Errorf("%d of %d permits are free", len(v.free), w.sem.permits)))
	case w.overdue():
		return errWaited
	}
	if !w.inTurn { // In its turn it takes the lowest, since those behind it ask for the next.
		rand.Shuffle(len(v.free), func(i, j int) { v.free[i], v.free[j] = v.free[j], v.free[i] })
	}
	slots := v.free[:len(w.wants)]
	allFree := func(r *node.Reply) bool {
		return !slices.ContainsFunc(slots, func(slot int) bool { return !slices.Contains(r.Free, slot) })
	}
	if majority(v.replies, allFree) {
		for i, slot := range slots {
			w.wants[i].key = node.SlotKey(w.sem.family, slot)
		}
		return w.roundForSet()
	}
	// A node gives all slots of a set or none, and too few nodes have them all: something was
	// left on one slot here, and on another there. So take one after the other.
	for i, slot := range slots {
		err := errWaited
		if !w.overdue() {
			err = w.roundForSlot(i, slot)
		}
		if err != nil {
			return w.allOrNone(w.locks()[:i], err)
		}
	}
	return w.allOrNone(w.locks(), nil)
}

// view is what the nodes say about the slots to somebody who is not in the queues.
type view struct {
	tally
	free     []int // slots that are free on a majority
	crowded  bool  // whether waiters need all of them
	nextSlot int   // where the next page begins; 0 if there is none
}

// view asks the nodes which slots are free, a page at a time, until as many as are wanted are found or
// there are no more.
func (w *waiter) view(wanted int) (view, error) {
	v, err := w.viewFrom(0, wanted)
	for err == nil && len(v.free) < wanted && v.nextSlot > 0 {
		if w.overdue() {
			return view{}, errWaited
		}
		found := slices.DeleteFunc(v.free, func(slot int) bool { return slot >= v.nextSlot })
		v, err = w.viewFrom(v.nextSlot, wanted-len(found))
		v.free = append(found, v.free...)
	}
	if err == nil {
		w.l.vacancies.saw(w.sem, !v.crowded)
	}
	return v, err
}

// viewFrom asks for one page. It returns as soon as it is certain whether that has as many free slots
// as are wanted.
func (w *waiter) viewFrom(firstSlot, wanted int) (view, error) {
	s := w.sem
	if err := w.pass(); err != nil {
		return view{}, err
	}
	heard := make(chan struct{}, len(s.l.nodes))
	req := s.request(s.l.cfg.ttl)
	req.FirstSlot = firstSlot
	q := s.l.newPoll(req)
	q.heard = func(int, node.Reply) { heard <- struct{}{} }
	q.then = s.l.leave
	q.ask(nil)
	need := quorum.Majority(len(s.l.nodes))
	over := w.attemptOver()
	for {
		if err := w.await(heard, over); err != nil {
			return view{}, err
		}
		t := q.tally()
		lists := make([][]int, len(t.replies))
		for i, reply := range t.replies {
			lists[i] = reply.Free
		}
		v := view{
			tally:    t,
			free:     waiting.FreeSlots(lists, need),
			nextSlot: waiting.NextSlot(lists, need),
			crowded:  !majority(t.replies, func(r *node.Reply) bool { return r.First }),
		}
		pending := t.count(quorum.Pending)
		voted := t.count(quorum.Granted) + t.count(quorum.Refused)
		tooFew := voted >= need && len(waiting.FreeSlots(lists, need-pending)) < wanted
		if pending == 0 || len(v.free) >= wanted || tooFew {
			return v, nil
		}
	}
}
