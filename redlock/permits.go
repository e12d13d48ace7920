package redlock

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// roundForPermit is a round of a waiter for a permit.
func (w *waiter) roundForPermit() error {
	if free := w.offered; free != nil {
		w.offered = nil
		// It leaves the queues right after its requests: the next waiter need not wait for the
		// answers. A later look puts it back in its old place.
		return w.roundForSlot(0, free[rand.N(len(free))], w.place.leaveQueues)
	}
	return w.search(w.lc.once() || w.last != nil && w.place == nil) // in the second case the nodes cannot say when it is its turn
}

// roundForSlot asks for one slot, as the i-th lock of the call.
func (w *waiter) roundForSlot(i, slot int, asked func()) error {
	w.wants[i].key = node.SlotKey(w.sem.family, slot)
	err := w.round(w.wants[i:i+1], asked)
	if r, refused := err.(*refusal); refused {
		r.free, r.claims = never, nil // they are about this slot, and the next round may take another
	}
	return err
}

// searches is how often search tries to take a slot that looks free.
const searches = 4

// search looks for a free slot and takes it. While others wait it leaves free slots to
// them, unless push is set.
func (w *waiter) search(push bool) (err error) {
	s := w.sem
	slot, known := s.l.slots.take(s.family, s.permits, push)
	for range searches {
		if !known {
			v, err := w.view(1)
			if err != nil {
				return err
			}
			if len(v.free) == 0 || v.crowded && !push {
				return refuse(v.tally, s.full(v.tally))
			}
			slot = v.free[rand.N(len(v.free))]
		}
		err = w.roundForSlot(0, slot, nil)
		if r, refused := err.(*refusal); !refused || r.final || r.outcome != quorum.Held {
			break
		}
		if known {
			s.l.slots.saw(s.family, false) // another client was quicker: what is known of free slots is out of date
		}
		known = false
	}
	return err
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
	}
	rand.Shuffle(len(v.free), func(i, j int) { v.free[i], v.free[j] = v.free[j], v.free[i] })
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
		if err := w.roundForSlot(i, slot, nil); err != nil {
			return w.allOrNone(w.locks()[:i], err)
		}
	}
	return w.allOrNone(w.locks(), nil)
}

// view is what the nodes say about the slots to somebody who is not in the queues.
type view struct {
	tally
	free    []int // slots that are free on a majority
	crowded bool  // somebody waits for a permit
}

// view asks all nodes which slots are free. It returns as soon as it is certain whether as
// many as are wanted are free.
func (w *waiter) view(wanted int) (view, error) {
	s := w.sem
	if err := w.pass(); err != nil {
		return view{}, err
	}
	q, heard := s.l.newPoll(s.request(s.l.cfg.ttl)), make(chan struct{}, len(s.l.nodes))
	q.heard = func(int, node.Reply) { heard <- struct{}{} }
	q.then = s.l.leave
	q.ask(nil)
	for need := quorum.Majority(len(s.l.nodes)); ; {
		if err := await(w.ctx, s.l, heard); err != nil {
			return view{}, err
		}
		t, free := q.tally(), make(vacancies, s.permits)
		for _, reply := range t.replies {
			free.add(reply.Free)
		}
		v := view{t, free.on(need), !majority(t.replies, func(r *node.Reply) bool { return r.First })}
		pending, voted := t.count(quorum.Pending), t.count(quorum.Granted)+t.count(quorum.Refused)
		if pending == 0 || len(v.free) >= wanted || voted >= need && len(free.on(need-pending)) < wanted {
			s.l.slots.saw(s.family, !v.crowded)
			return v, nil
		}
	}
}

// vacancies counts for each slot the nodes on which it is free.
type vacancies []int

func (v vacancies) add(free []int) {
	for _, slot := range free {
		v[slot]++
	}
}

// on returns the slots that are free on at least so many nodes.
func (v vacancies) on(nodes int) (free []int) {
	for slot, n := range v {
		if n >= nodes {
			free = append(free, slot)
		}
	}
	return free
}
