package waiting

import "slices"

// A set has a place at each of its topics, all with one ticket, so sets stand in the same order
// everywhere. It takes nothing until it can take all. What is free for it meanwhile stays free:
// that is its reservation.
//
// A reservation must end. A program may hold A and wait for B, while a set that came earlier waits
// for both: B would be reserved until A is released, which needs B. So when its time is over, the
// set yields. It withdraws the places that keep others waiting, and returns to them when its turn
// comes at another topic. If no place is left to tell it that, it returns after a pause. Each
// reservation lasts twice as long as the one before, so that it outlasts long holds in the end.

// prospect is what a set can expect at one topic.
type prospect int

const (
	waits   prospect = iota // Others come first, or nothing is free.
	blocks                  // It is the first, and keeps others from something that is too little for it.
	canTake                 // It is the first, and enough is free.
)

func prospectOf(free, size int) prospect {
	switch {
	case free >= size:
		return canTake
	case free > 0:
		return blocks
	}
	return waits
}

// setProspect notes the prospect of the first set in line.
func (a *agent) setProspect(p *place, prospect prospect) {
	if a.leadingSet != nil && a.leadingSet != p {
		a.leadingSet.prospect = waits
	}
	a.leadingSet = p
	p.prospect = prospect
	a.m.advanceSet(p.call)
}

// checkWithdrawn notes for each withdrawn place whether its set could have what nobody else wants.
func (a *agent) checkWithdrawn() {
	if len(a.withdrawn) == 0 {
		return
	}
	spare := len(a.freeSlots())
	othersWait := a.countViews(func(v *view) bool { return len(v.others) > 0 }) >= a.m.majority()
	if othersWait || a.writers.first() != nil || a.readers.first() != nil {
		spare = 0
	}
	for _, p := range slices.Clone(a.withdrawn) {
		p.prospect = prospectOf(spare, p.call.Size)
		a.m.advanceSet(p.call)
	}
}

// advanceSet is called when a prospect of a set has changed.
func (m *Machine) advanceSet(c *Call) {
	canTakeAll := !slices.ContainsFunc(c.places, func(p *place) bool { return p.prospect != canTake })
	keepsOthersWaiting := slices.ContainsFunc(c.places, (*place).keepsOthersWaiting)
	switch {
	case c.state == yielding && (canTakeAll || keepsOthersWaiting):
		m.rejoin(c)
	case c.state == yielding:
	case canTakeAll:
		m.attempt(Wakeup{Call: c, Reason: Turn}, wholeTopic)
	case c.state == queued && keepsOthersWaiting:
		c.become(reserving)
		m.timers.set(&c.timer, m.now.Add(c.reservation))
	}
}

func (p *place) keepsOthersWaiting() bool { return p.inLine() && p.prospect != waits }

func (m *Machine) reservationOrPauseOver(c *Call) {
	switch {
	case c.state == yielding:
		m.rejoin(c)
	case c.state == attempting:
		// If the attempt is lost, a new reservation begins.
	case slices.ContainsFunc(c.places, (*place).keepsOthersWaiting):
		m.yield(c)
	default:
		c.become(queued)
	}
}

func (m *Machine) yield(c *Call) {
	c.become(yielding)
	for _, p := range c.places {
		if p.keepsOthersWaiting() {
			a := p.agent
			a.leaveLine(p)
			a.leaveQueues(p)
			a.withdrawn = append(a.withdrawn, p)
			p.prospect = waits
			a.pollNow()
		}
	}
	c.reservation = min(2*c.reservation, m.cfg.TTL)
	if !slices.ContainsFunc(c.places, (*place).inLine) {
		m.timers.set(&c.timer, m.now.Add(c.reservation))
	}
}

// rejoin puts the withdrawn places of a set back, with their old ticket.
func (m *Machine) rejoin(c *Call) {
	c.become(queued)
	m.timers.stop(&c.timer)
	for _, p := range c.places {
		if p.inLine() {
			continue
		}
		a := p.agent
		a.withdrawn = slices.DeleteFunc(a.withdrawn, func(w *place) bool { return w == p })
		a.enterLine(p)
		a.pollNow()
	}
}
