package waiting

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// looks is the part of an agent that plans its looks. At most one is undecided at a time.
type looks struct {
	lookState lookState
	nextLook  time.Time // zero if none is planned
	lookTimer timer

	// The next look carries these.
	leaving    []string // waiters to remove from the queues
	unlooked   []*place // places in line whose looked is not set
	wakeOthers bool     // whether something is free that other Lockers may not know of
	firstSlot  int      // where nodes are to begin to list free slots
	extraDepth int      // how many more places to keep in the queues, because that many slots are free

	enrolled   bool          // whether the last look kept any place, without which nodes hand the agent nothing
	begun      int           // looks so far
	unanswered int           // replies that are still to come, to any look
	failures   int           // looks in a row that found no quorum
	decided    *Look         // the last look that was decided
	roundTrip  time.Duration // how long a majority took to answer the last look
}

type lookState int

const (
	resting   lookState = iota // No look is undecided.
	requested                  // The owner has been asked to call StartLook.
	sent                       // A look is under way, and not decided yet.
)

// Look is one request of an agent to all nodes. Its owner sends the Request, and passes each node's
// reply to LookAnswered.
type Look struct {
	Request node.Request

	agent    *agent
	number   int
	began    time.Time
	interval time.Duration // the longest time until the next look
	covers   []*place      // the places that came before it began, and have seen no look
	replies  []node.Reply
}

func (a *agent) lookNow() { a.lookBy(a.m.now) }

// lookSoon is lookNow, except that a busy agent makes one look for the hand-overs of several round trips.
func (a *agent) lookSoon() {
	if a.busy() && !a.anyFree {
		a.lookBy(a.m.now.Add(a.grace()))
	} else {
		a.lookNow()
	}
}

// lookBy plans a look for that time at the latest.
func (a *agent) lookBy(at time.Time) {
	if a.nextLook.IsZero() || at.Before(a.nextLook) {
		a.nextLook = at
	}
	switch {
	case a.lookState != resting:
	case a.nextLook.After(a.m.now):
		a.m.timers.set(&a.lookTimer, a.nextLook)
	default:
		a.requestLook()
	}
}

func (a *agent) requestLook() {
	a.m.timers.stop(&a.lookTimer)
	a.lookState = requested
	a.m.effects.Looks = append(a.m.effects.Looks, a.topic)
}

// StartLook makes the look that Effects asked for. now must be before the first request leaves.
func (m *Machine) StartLook(now time.Time, topic Topic) *Look {
	m.now = now
	a := m.agents[topic]
	a.begun++
	a.unanswered += m.cfg.Nodes
	a.lookState = sent
	a.nextLook = time.Time{}
	a.forgetOutdated()

	look := &Look{
		Request:  node.Request{Op: node.Look, Key: topic.Key, Slots: topic.Slots, FirstSlot: a.firstSlot, Value: m.cfg.Locker},
		agent:    a,
		number:   a.begun,
		began:    now,
		interval: m.cfg.Heartbeat,
		covers:   a.unlooked,
		replies:  make([]node.Reply, m.cfg.Nodes),
	}
	a.unlooked = nil

	// A place that leaves may be the only one that was told of a free key.
	look.Request.Wake = a.wakeOthers || len(a.leaving) > 0
	a.wakeOthers = false
	leaving := make(map[string]bool)
	for _, waiter := range a.leaving {
		leaving[waiter] = true
		look.Request.Places = append(look.Request.Places, node.Place{Waiter: waiter})
	}
	a.leaving = nil
	a.enrolled = false

	if a.state == cutOff {
		return look
	}
	foremost := slices.Collect(a.foremost(&a.writers, depth+a.extraDepth))
	foremost = slices.AppendSeq(foremost, a.foremost(&a.readers, depth+a.extraDepth))
	slices.SortFunc(foremost, (*place).compare)
	a.updateTickets(foremost)
	for _, p := range foremost {
		if !leaving[p.waiter] {
			look.keep(p)
		}
	}
	return look
}

// updateTickets makes the tickets of these places rise, so that nodes order them as the agent does.
// Otherwise a waiter of another Locker could stand between two that are swapped: the first in line
// would wait for it, and it for the second.
func (a *agent) updateTickets(places []*place) {
	var previous uint64
	for _, p := range places {
		c := p.call
		a.m.clocks.updateTicket(c, a.m.now)
		if c.ticket > 0 {
			c.ticket = max(c.ticket, previous+1)
			previous = c.ticket
		}
	}
}

func (a *agent) forgetOutdated() {
	a.forgetDeparted(a.m.now.Add(-a.m.cfg.Heartbeat))
	maps.DeleteFunc(a.triedSlots, func(_, lastMissing int) bool { return lastMissing < a.begun-1 })
	maps.DeleteFunc(a.named, func(waiter string, _ time.Time) bool { return !a.isNamed(waiter) })
}

// foremost yields the first n places of a line that belong into the queues. A place that is being
// handed a key does not: a look would put it back after the hand-over has removed it.
func (a *agent) foremost(l *line, n int) iter.Seq[*place] {
	return func(yield func(*place) bool) {
		for p := range l.all {
			if a.isNamed(p.waiter) || a.timeLeft(p) <= 0 {
				continue
			}
			if n == 0 || !yield(p) {
				return
			}
			n--
		}
	}
}

// timeLeft is how long nodes may keep a place from now on.
func (a *agent) timeLeft(p *place) time.Duration {
	if p.call.Deadline.IsZero() {
		return a.m.placeLifetime()
	}
	left := p.call.Deadline.Sub(a.m.now)
	if left < -a.m.cfg.NodeTimeout {
		return a.m.placeLifetime() // It still waits, so its timer stood still while the machine was suspended.
	}
	if a.overloaded() {
		// The first place would always be about to lapse. Its call would be gone when an offer arrives,
		// and so would that of the next place, while the name stays free.
		left -= 3 * a.roundTrip
	}
	return min(a.m.placeLifetime(), left)
}

// overloaded reports whether calls run out of time while a crowd waits behind them.
func (a *agent) overloaded() bool {
	return a.calls > depth/4 && a.m.now.Sub(a.lastLapse) < a.m.cfg.Heartbeat
}

// keep adds a place to the request, if it can have a ticket yet.
func (look *Look) keep(p *place) {
	a := look.agent
	if p.call.ticket == 0 {
		return
	}
	entry := p.entry()
	entry.Live = a.timeLeft(p)
	look.Request.Places = append(look.Request.Places, entry)
	p.entered = true
	p.enteredWith = entry.Ticket
	a.enrolled = true

	// The validity of a hand-over counts from the last look, so that must be recent.
	look.interval = min(look.interval, p.call.TTL/10)
}

// LookAnswered takes the reply of node i. Each node must answer each look once.
func (m *Machine) LookAnswered(now time.Time, look *Look, i int, reply node.Reply) {
	m.now = now
	a := look.agent
	a.unanswered--
	if reply.Vote != quorum.Granted {
		reply.Vote = quorum.Unknown
	}
	look.replies[i] = reply
	a.updateView(look, i, reply)
	if reply.Vote == quorum.Granted {
		m.clocks.read(i, look.began, reply.Now)
		a.foundHanded(i, reply.Handed)
	}

	undecided := a.lookState == sent && look.number == a.begun
	switch {
	case undecided && look.count(voted) >= m.majority():
		a.lookWon(look)
	case undecided && look.count(failed) > m.cfg.Nodes-m.majority():
		a.lookLost(look)
	case look == a.decided && a.state == standing && reply.Vote == quorum.Granted:
		a.act()
		a.turnPage(look)
	}
	if a.calls > 0 {
		a.awaitVote(reply)
	}
	if look.count(failedForGood) > m.cfg.Nodes-m.majority() {
		a.dismissAll(Unsupported)
	}
	if a.calls == 0 {
		a.windDown(now.Add(a.grace()))
	}
}

// awaitVote plans a look for when a node that has lost its data may vote again. Its vote may be the
// one that is missing, and no message tells of it.
func (a *agent) awaitVote(reply node.Reply) {
	if reply.Behind {
		a.lookBy(a.m.now.Add(a.m.cfg.Heartbeat / 10))
	} else if failed(reply) && reply.Left > 0 {
		a.lookBy(a.m.now.Add(reply.Left))
	}
}

func voted(r node.Reply) bool         { return r.Vote == quorum.Granted }
func failed(r node.Reply) bool        { return r.Vote == quorum.Unknown }
func failedForGood(r node.Reply) bool { return r.Permanent }

func (look *Look) count(is func(node.Reply) bool) (n int) {
	for _, reply := range look.replies {
		if is(reply) {
			n++
		}
	}
	return n
}

// lookWon is called when a majority has answered.
func (a *agent) lookWon(look *Look) {
	a.state = standing
	a.failures = 0
	a.roundTrip = a.m.now.Sub(look.began)
	a.decided = look
	a.lookState = resting

	var highestToken uint64
	for _, reply := range look.replies {
		highestToken = max(highestToken, reply.Token)
	}
	for _, p := range look.covers {
		a.m.clocks.updateTicket(p.call, a.m.now)
		p.looked = p.inLine() && p.call.ticket > 0
		if !p.hasFloor {
			p.tokenFloor = highestToken
			p.hasFloor = true
		}
	}
	a.act()
	a.turnPage(look)
	a.informAll(look.covers)
	a.informAll(a.unlooked)
	if a.calls > 0 {
		a.lookBy(a.m.now.Add(look.interval))
	}
	look.covers = nil
}

// act serves the places whose turn it is, and plans the look that the others need.
func (a *agent) act() {
	a.serve()
	a.leftFree = a.freeSlots()
	if a.calls == 0 {
		return
	}
	a.topUp()
	if a.hasLateTicket() {
		a.lookNow()
	}
	if expiry, known := a.nextExpiry(); known {
		a.lookBy(expiry)
	}
	if a.anyFree {
		// Nobody tells when the place of a waiter that does not take its turn lapses.
		a.lookBy(a.m.now.Add(a.m.cfg.Heartbeat / 4))
	}
}

// hasLateTicket reports whether a place stands in the queues with a ticket that is worth a look to
// correct. Without Fair that is only so if the error is a good part of the overtaking bound.
func (a *agent) hasLateTicket() bool {
	for _, l := range []*line{&a.writers, &a.readers} {
		for p := range a.foremost(l, depth) {
			allowed := 2 * a.m.clocks.tolerance(a.m.now.Sub(p.call.Came))
			if !p.call.Fair {
				allowed += overtakingBound / 4
			}
			if p.entered && a.m.clocks.lateness(p.enteredWith, p.call.Came) > allowed {
				return true
			}
		}
	}
	return false
}

// lookLost is called when too few nodes vote. Places on the remaining nodes would keep a free
// name from waiters that do reach a majority, so the next look removes them. The calls keep their
// tickets.
func (a *agent) lookLost(look *Look) {
	a.state = cutOff
	a.failures++
	a.decided = look
	a.lookState = resting
	a.unlooked = append(a.stillInLine(look.covers), a.unlooked...)
	look.covers = nil
	if a.failures == 1 {
		for _, l := range []*line{&a.writers, &a.readers} {
			for p := range l.all {
				a.leaveQueues(p)
			}
		}
	}
	a.informAll(a.unlooked)
	if a.failures >= 3 && a.failures == a.begun {
		a.dismissAll(Unanswered)
	}
	switch {
	case len(a.leaving) > 0:
		a.lookNow()
	case a.calls > 0:
		a.lookBy(a.m.now.Add(a.backOff(a.failures)))
	}
}

func (a *agent) stillInLine(places []*place) (inLine []*place) {
	for _, p := range places {
		if p.inLine() {
			inLine = append(inLine, p)
		}
	}
	return inLine
}

func (a *agent) informAll(places []*place) {
	for _, p := range places {
		a.inform(p)
	}
}

// dismissAll sends the calls away, to make rounds by themselves.
func (a *agent) dismissAll(why Reason) {
	for _, l := range []*line{&a.writers, &a.readers} {
		for p := range l.all {
			a.m.attempt(Wakeup{Call: p.call, Reason: why}, wholeTopic)
		}
	}
}
