package waiting

import (
	"math"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
)

// serve wakes the calls whose turn it is.
func (a *agent) serve() {
	if a.state != standing || a.triedSlots[wholeTopic] == underWay {
		return
	}
	free := a.freeSlots()
	a.noteStall(len(free) > 0)
	if a.topic.Slots == 0 {
		a.serveReaders()
		a.serveWriter()
	} else {
		a.servePermits(free)
	}
	a.anyFree = len(a.freeSlots()) > 0
	a.checkWithdrawn()
}

func (a *agent) freeSlots() []int {
	lists := make([][]int, len(a.views))
	for i, v := range a.views {
		lists[i] = v.free
	}
	return FreeSlots(lists, a.m.majority())
}

// attempt wakes a call, and takes all its places out of their lines until it reports.
func (m *Machine) attempt(w Wakeup, slot int) {
	if w.Call.state == yielding {
		m.rejoin(w.Call)
	}
	w.Call.become(attempting)
	for _, p := range w.Call.places {
		p.agent.beginAttempt(p, slot)
	}
	m.wake(w)
}

// leads reports whether a majority of the views has nobody before a place, and is as has says.
func (a *agent) leads(p *place, has func(*view) bool) bool {
	agreeing := a.countViews(func(v *view) bool {
		return has(v) && (v.slotsAhead(p) == 0 || a.passesOver(p))
	})
	return p.polled && agreeing >= a.m.majority()
}

// serveReaders wakes all readers that came before the first writer.
func (a *agent) serveReaders() {
	writer := a.writers.first()
	for p := range a.readers.all {
		if writer != nil && writer.before(p) {
			return
		}
		if !a.leads(p, (*view).open) {
			if !p.polled && a.countViews((*view).open) >= a.m.majority() && a.losses <= races {
				a.pollNow()
			}
			return
		}
		a.m.attempt(Wakeup{Call: p.call, Reason: Turn}, wholeTopic)
	}
}

// serveWriter wakes the first writer of a name, unless readers came before it.
func (a *agent) serveWriter() {
	p, reader := a.writers.first(), a.readers.first()
	if p == nil {
		return
	}
	prospect := waits
	switch {
	case a.readerAttempts > 0 || reader != nil && reader.before(p):
	case a.leads(p, func(v *view) bool { return len(v.free) > 0 }):
		prospect = canTake
	case a.leads(p, (*view).open):
		prospect = blocks
	}
	if p.call.Kind == Set {
		a.setProspect(p, prospect)
	} else if prospect == canTake {
		a.m.attempt(Wakeup{Call: p.call, Reason: Turn}, wholeTopic)
	}
}

// servePermits gives the n-th waiter of the queue the n-th free slot. Other agents count in the same
// way, so they do not ask for the same slots.
func (a *agent) servePermits(free []int) {
	a.extraDepth = min(len(free), depth)
	othersWait := a.countViews(func(v *view) bool { return len(v.others) > 0 }) >= a.m.majority()
	served := 0
	for p := range a.writers.all {
		if !p.polled || othersWait && !p.entered {
			// Its rank is not known yet: others may wait before it, or not know of it.
			if served < len(free) && a.losses <= races && a.slotsAhead(p)+served < len(free) {
				a.pollNow()
			}
			return
		}
		rank := a.slotsAhead(p) + served
		if p.call.Kind == Set {
			a.setProspect(p, prospectOf(len(free)-rank, p.call.Size))
			return
		}
		if rank >= len(free) {
			return
		}
		a.m.attempt(Wakeup{Call: p.call, Reason: Turn, Slot: free[rank]}, free[rank])
		served++
	}
}

// slotsAhead is how many slots the others before a place need, at most, by a majority of the views.
// So a place that is left over on a minority of the nodes holds nobody up.
func (a *agent) slotsAhead(p *place) int {
	if a.passesOver(p) {
		return 0
	}
	counts := make([]int, len(a.views))
	for i := range a.views {
		counts[i] = math.MaxInt32
		if v := &a.views[i]; len(v.free) > 0 {
			counts[i] = v.slotsAhead(p)
		}
	}
	slices.Sort(counts)
	return counts[a.m.majority()-1]
}

// stall is a waiter of another Locker that is the first for something free, and does not take it.
// Older clients keep their places even if they reach only a minority of the nodes.
type stall struct {
	waiter string // "" for none
	since  time.Time
}

func (a *agent) noteStall(anyFree bool) {
	var first node.QueueEntry
	for _, v := range a.views {
		if anyFree && len(v.free) > 0 && len(v.others) > 0 && (first.Waiter == "" || v.others[0].Before(first)) {
			first = v.others[0]
		}
	}
	if node.SetSize(first.Value()) > 0 {
		first.Waiter = "" // A set gives way by itself.
	}
	if first.Waiter != a.stall.waiter {
		a.stall = stall{first.Waiter, a.m.now}
	}
}

// passesOver reports whether a place has waited long enough behind a stall. With Fair that is longer
// than the place of a silent waiter lives.
func (a *agent) passesOver(p *place) bool {
	patience := a.m.cfg.Heartbeat
	if p.call.Fair {
		patience += a.m.placeLifetime()
	}
	return a.stall.waiter != "" && a.m.now.Sub(a.stall.since) >= patience
}
