package waiting

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// polls is the part of an agent that plans its polls. At most one is undecided at a time.
type polls struct {
	pollState pollState
	nextPoll  time.Time // zero if none is planned
	pollTimer timer

	// The next poll carries these.
	leaving    []string // waiters to remove from the queues
	unlooked   []*place // places in line whose polled is not set
	wakeOthers bool     // whether something is free that other Lockers may not know of
	firstSlot  int      // where nodes are to begin to list free slots
	extraDepth int      // how many more places to keep in the queues, because that many slots are free

	enrolled   bool          // whether the last poll kept any place, without which nodes hand the agent nothing
	begun      int           // polls so far
	unanswered int           // replies that are still to come, to any poll
	failures   int           // polls in a row that found no quorum
	decided    *Poll         // the last poll that was decided
	roundTrip  time.Duration // how long a majority took to answer the last poll
}

type pollState int

const (
	resting   pollState = iota // No poll is undecided.
	requested                  // The owner has been asked to call StartPoll.
	sent                       // A poll is under way, and not decided yet.
)

// Poll is one request of an agent to all nodes. Its owner sends the Request, and passes each node's
// reply to PollAnswered.
type Poll struct {
	Request node.Request

	agent    *agent
	number   int
	began    time.Time
	interval time.Duration // the longest time until the next poll
	covers   []*place      // the places that came before it began, and have seen no poll
	replies  []node.Reply
}

func (a *agent) pollNow() { a.pollBy(a.m.now) }

// pollSoon is pollNow, except that a busy agent makes one poll for the hand-overs of several round trips.
func (a *agent) pollSoon() {
	if a.busy() && !a.anyFree {
		a.pollBy(a.m.now.Add(a.grace()))
	} else {
		a.pollNow()
	}
}

// pollBy plans a poll for that time at the latest.
func (a *agent) pollBy(at time.Time) {
	if a.nextPoll.IsZero() || at.Before(a.nextPoll) {
		a.nextPoll = at
	}
	switch {
	case a.pollState != resting:
	case a.nextPoll.After(a.m.now):
		a.m.timers.set(&a.pollTimer, a.nextPoll)
	default:
		a.requestPoll()
	}
}

func (a *agent) requestPoll() {
	a.m.timers.stop(&a.pollTimer)
	a.pollState = requested
	a.m.effects.Polls = append(a.m.effects.Polls, a.topic)
}

// StartPoll makes the poll that Effects asked for. now must be before the first request leaves.
func (m *Machine) StartPoll(now time.Time, topic Topic) *Poll {
	m.now = now
	a := m.agents[topic]
	a.begun++
	a.unanswered += m.cfg.Nodes
	a.pollState = sent
	a.nextPoll = time.Time{}
	a.forgetOutdated()

	poll := &Poll{
		Request:  node.Request{Op: node.Poll, Key: topic.Key, Slots: topic.Slots, FirstSlot: a.firstSlot, Value: m.cfg.Locker},
		agent:    a,
		number:   a.begun,
		began:    now,
		interval: m.cfg.Heartbeat,
		covers:   a.unlooked,
		replies:  make([]node.Reply, m.cfg.Nodes),
	}
	a.unlooked = nil

	// A place that leaves may be the only one that was told of a free key.
	poll.Request.Wake = a.wakeOthers || len(a.leaving) > 0
	a.wakeOthers = false
	leaving := make(map[string]bool)
	for _, waiter := range a.leaving {
		leaving[waiter] = true
		poll.Request.QueueEntries = append(poll.Request.QueueEntries, node.QueueEntry{Waiter: waiter})
	}
	a.leaving = nil
	a.enrolled = false

	if a.state == cutOff {
		return poll
	}
	foremost := slices.Collect(a.foremost(&a.writers, depth+a.extraDepth))
	foremost = slices.AppendSeq(foremost, a.foremost(&a.readers, depth+a.extraDepth))
	slices.SortFunc(foremost, (*place).compare)
	a.updateTickets(foremost)
	for _, p := range foremost {
		if !leaving[p.waiter] {
			poll.keep(p)
		}
	}
	return poll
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
// handed a key does not: a poll would put it back after the hand-over has removed it.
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
func (poll *Poll) keep(p *place) {
	a := poll.agent
	if p.call.ticket == 0 {
		return
	}
	entry := p.entry()
	entry.Live = a.timeLeft(p)
	poll.Request.QueueEntries = append(poll.Request.QueueEntries, entry)
	p.entered = true
	p.enteredWith = entry.Ticket
	a.enrolled = true

	// The validity of a hand-over counts from the last poll, so that must be recent.
	poll.interval = min(poll.interval, p.call.TTL/10)
}

// PollAnswered takes the reply of node i. Each node must answer each poll once.
func (m *Machine) PollAnswered(now time.Time, poll *Poll, i int, reply node.Reply) {
	m.now = now
	a := poll.agent
	a.unanswered--
	if reply.Vote != quorum.Granted {
		reply.Vote = quorum.Unknown
	}
	poll.replies[i] = reply
	a.updateView(poll, i, reply)
	if reply.Vote == quorum.Granted {
		m.clocks.read(i, poll.began, reply.Now)
		a.foundHanded(i, reply.Handed)
	}

	undecided := a.pollState == sent && poll.number == a.begun
	switch {
	case undecided && poll.count(voted) >= m.majority():
		a.pollWon(poll)
	case undecided && poll.count(failed) > m.cfg.Nodes-m.majority():
		a.pollLost(poll)
	case poll == a.decided && a.state == standing && reply.Vote == quorum.Granted:
		a.act()
		a.turnPage(poll)
	}
	if a.calls > 0 {
		a.awaitVote(reply)
	}
	if poll.count(failedForGood) > m.cfg.Nodes-m.majority() {
		a.dismissAll(Unsupported)
	}
	if a.calls == 0 {
		a.windDown(now.Add(a.grace()))
	}
}

// awaitVote plans a poll for when a node that has lost its data may vote again. Its vote may be the
// one that is missing, and no message tells of it.
func (a *agent) awaitVote(reply node.Reply) {
	if reply.Behind {
		a.pollBy(a.m.now.Add(a.m.cfg.Heartbeat / 10))
	} else if failed(reply) && reply.Left > 0 {
		a.pollBy(a.m.now.Add(reply.Left))
	}
}

func voted(r node.Reply) bool         { return r.Vote == quorum.Granted }
func failed(r node.Reply) bool        { return r.Vote == quorum.Unknown }
func failedForGood(r node.Reply) bool { return r.Permanent }

func (poll *Poll) count(is func(node.Reply) bool) (n int) {
	for _, reply := range poll.replies {
		if is(reply) {
			n++
		}
	}
	return n
}

// pollWon is called when a majority has answered.
func (a *agent) pollWon(poll *Poll) {
	a.state = standing
	a.failures = 0
	a.roundTrip = a.m.now.Sub(poll.began)
	a.decided = poll
	a.pollState = resting

	var highestToken uint64
	for _, reply := range poll.replies {
		highestToken = max(highestToken, reply.Token)
	}
	for _, p := range poll.covers {
		a.m.clocks.updateTicket(p.call, a.m.now)
		p.polled = p.inLine() && p.call.ticket > 0
		if !p.hasFloor {
			p.tokenFloor = highestToken
			p.hasFloor = true
		}
	}
	a.act()
	a.turnPage(poll)
	a.informAll(poll.covers)
	a.informAll(a.unlooked)
	if a.calls > 0 {
		a.pollBy(a.m.now.Add(poll.interval))
	}
	poll.covers = nil
}

// act serves the places whose turn it is, and plans the poll that the others need.
func (a *agent) act() {
	a.serve()
	a.leftFree = a.freeSlots()
	if a.calls == 0 {
		return
	}
	a.topUp()
	if a.hasLateTicket() {
		a.pollNow()
	}
	if expiry, known := a.nextExpiry(); known {
		a.pollBy(expiry)
	}
	if a.anyFree {
		// Nobody tells when the place of a waiter that does not take its turn lapses.
		a.pollBy(a.m.now.Add(a.m.cfg.Heartbeat / 4))
	}
}

// hasLateTicket reports whether a place stands in the queues with a ticket that is worth a poll to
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

// pollLost is called when too few nodes vote. QueueEntries on the remaining nodes would keep a free
// name from waiters that do reach a majority, so the next poll removes them. The calls keep their
// tickets.
func (a *agent) pollLost(poll *Poll) {
	a.state = cutOff
	a.failures++
	a.decided = poll
	a.pollState = resting
	a.unlooked = append(a.stillInLine(poll.covers), a.unlooked...)
	poll.covers = nil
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
		a.pollNow()
	case a.calls > 0:
		a.pollBy(a.m.now.Add(a.backOff(a.failures)))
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
