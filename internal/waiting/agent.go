package waiting

import (
	"math"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
)

// agent acts for all places of a Locker at one topic. Only the first of them stand in the queues of
// the nodes, and one poll keeps them all there. So thousands of calls cost the nodes no more than
// a few dozen do. The others keep their tickets, and enter as the first are served.
type agent struct {
	m     *Machine
	topic Topic
	state agentState
	calls int

	// Readers have a line of their own. Otherwise a writer behind many readers would be in no
	// queue, and would not keep later readers out.
	writers, readers line
	withdrawn        []*place // of sets that yield
	departed         []*place // the oldest first; a late hand-over for one of them serves another

	views      []view // by node
	anyFree    bool   // whether a majority of the views had something free that went to no own call
	leftFree   []int  // the slots that were free after the last poll, and went to no own call
	stall      stall
	leadingSet *place // the place in line whose prospect is not waits

	// triedSlots has the slots that own calls have tried to take, each with the number of the last
	// poll that may have missed the outcome. Such a poll may call the slot free, wrongly.
	triedSlots     map[int]int
	readerAttempts int
	losses         int // rounds that were lost since a call last departed from an attempt

	named       map[string]time.Time // waiters that a release has named as its successor, and when
	lastLapse   time.Time            // when a call last departed because its time was up
	lastRelease time.Time            // of a permit, by this Locker
	openGrants  []*grant

	polls
}

type agentState int

const (
	joining  agentState = iota // No poll has been decided yet.
	standing                   // A majority answers its polls, and keeps its places.
	cutOff                     // Too few nodes vote. It has withdrawn its places, which would only hold others up.
)

func (s agentState) String() string { return [...]string{"joining", "standing", "cut off"}[s] }

const (
	// wholeTopic is the slot of an attempt that may take any: that of a name, or of a set.
	wholeTopic = -1
	// underWay stands in triedSlots until the attempt has ended.
	underWay = math.MaxInt
	// depth is how many places of each line stand in the queues while nothing is free.
	depth = 32
)

func newAgent(m *Machine, topic Topic) *agent {
	a := &agent{
		m:          m,
		topic:      topic,
		views:      make([]view, m.cfg.Nodes),
		triedSlots: make(map[int]int),
		named:      make(map[string]time.Time),
	}
	a.pollTimer.fire = a.requestPoll
	return a
}

func (a *agent) lineOf(p *place) *line {
	if p.call.Kind == Reader {
		return &a.readers
	}
	return &a.writers
}

// add gives a call its place.
func (a *agent) add(c *Call, value string) *place {
	if a.topic.Slots > 0 {
		value = node.SlotWaiter(value, a.topic.Slots)
	}
	if c.Kind == Set {
		value = node.SetWaiter(value, c.Size)
	}
	p := &place{call: c, agent: a, created: a.m.now}
	p.setValue(value)
	a.m.places[node.Stem(value)] = p
	a.calls++
	a.enterLine(p)
	a.inform(p)
	a.topUp()
	return p
}

// enterLine puts a place in line. It gets no turn before a later poll, since the views may be older
// than waiters that came before it.
func (a *agent) enterLine(p *place) {
	a.lineOf(p).insert(p)
	p.polled = false
	p.pollsBefore = a.begun
	p.prospect = waits
	a.unlooked = append(a.unlooked, p)
}

func (a *agent) leaveLine(p *place) {
	a.lineOf(p).remove(p)
	if a.leadingSet == p {
		a.leadingSet = nil
	}
}

// topUp polls at once if too few places stand in the queues to outlast the round trips of a poll.
func (a *agent) topUp() {
	const writers = 4 // A name serves one in a round trip, and a busy semaphore has polls anyway.
	if !a.haveEntered(&a.writers, writers) || !a.haveEntered(&a.readers, depth/2) {
		a.pollNow()
	}
}

// haveEntered reports whether the first n places of a line stand in the queues.
func (a *agent) haveEntered(l *line, n int) bool {
	for p := range a.foremost(l, n) {
		if !p.entered {
			return false
		}
	}
	return true
}

// beginAttempt takes a place out of its line, and forgets that the slot was free.
func (a *agent) beginAttempt(p *place, slot int) {
	a.leaveLine(p)
	p.slot = slot
	for i := range a.views {
		a.views[i].take(slot, p.call.Kind == Reader)
	}
	if p.call.Kind == Reader {
		a.readerAttempts++
	} else {
		a.triedSlots[slot] = underWay
	}
}

func (a *agent) endAttempt(p *place) {
	if p.call.Kind == Reader {
		a.readerAttempts--
	} else {
		a.triedSlots[p.slot] = a.begun
	}
}

// races is how many rounds in a row may be lost by bad luck. After that the nodes may be calling
// something free that they do not grant, and the agent pauses before each poll.
const races = 4

// lost puts a place back after a failed attempt.
func (a *agent) lost(p *place) {
	a.endAttempt(p)
	a.enterLine(p)
	p.canLeaveLater = false
	a.losses++
	a.pollBy(a.m.now.Add(a.backOff(a.losses - races)))
}

// backOff is the pause after the n-th failure in a row. It is 0 before the first.
func (a *agent) backOff(n int) time.Duration {
	if n < 1 {
		return 0
	}
	return min(2*time.Millisecond<<min(n, 10), a.m.cfg.Heartbeat/4)
}

// remove takes the place of a departed call out of the line, and out of the queues.
func (a *agent) remove(p *place, attempted bool) {
	if attempted {
		a.endAttempt(p)
		a.losses = 0
	}
	a.leaveLine(p)
	a.withdrawn = slices.DeleteFunc(a.withdrawn, func(w *place) bool { return w == p })
	a.calls--
	p.left = a.m.now
	a.departed = append(a.departed, p)

	if p.call.lapsedBy(a.m.now) {
		a.lastLapse = a.m.now
	}
	urgent := a.holdsOthersUp(p, attempted)
	a.leaveQueues(p)
	switch {
	case a.calls == 0 && (urgent || a.m.closed):
		a.windDown(a.m.now)
	case a.calls == 0:
		a.windDown(a.m.now.Add(a.grace()))
	case urgent && attempted:
		a.pollSoon()
	case urgent || p.call.Kind == Reader && a.readerAttempts == 0:
		a.pollNow()
	default:
		a.topUp()
	}
}

// holdsOthersUp reports whether the departure of a call takes a poll at once. Needless polls cost
// throughput: a connection carries one batch at a time, so the next hand-over would wait for them.
func (a *agent) holdsOthersUp(p *place, attempted bool) bool {
	c := p.call
	switch {
	case c.Kind == Set:
		return true
	case p.canLeaveLater:
		return false
	case !p.entered:
		return attempted && a.calls > 0 // Its attempt has kept the other calls from their turns.
	case c.lapsedBy(a.m.now) && a.calls > 0 && !attempted:
		return a.anyFree || a.countViews(func(v *view) bool { return v.shared }) > 0
	}
	return true
}

// leaveQueues lets the next poll remove a place from the queues.
func (a *agent) leaveQueues(p *place) {
	if p.entered {
		p.entered = false
		a.leaving = append(a.leaving, p.waiter)
	}
}

// windDown is for an agent without calls. It leaves the queues by that time, and then ends.
func (a *agent) windDown(by time.Time) {
	for a.m.closed && len(a.openGrants) > 0 {
		a.giveBack(a.openGrants[0])
	}
	if len(a.leaving) > 0 {
		a.pollBy(by)
	} else if a.pollState == resting && a.unanswered == 0 && len(a.openGrants) == 0 {
		a.end()
	}
}

func (a *agent) end() {
	a.m.timers.stop(&a.pollTimer)
	a.forgetDeparted(a.m.now)
	delete(a.m.agents, a.topic)
}

// forgetDeparted forgets the places whose calls had departed by then.
func (a *agent) forgetDeparted(by time.Time) {
	for len(a.departed) > 0 && !a.departed[0].left.After(by) {
		delete(a.m.places, node.Stem(a.departed[0].value))
		a.departed[0] = nil
		a.departed = a.departed[1:]
	}
}

// grace is a few round trips: the time in which what one node has said or been sent should be known
// everywhere. All short waits of an agent are measured in it.
func (a *agent) grace() time.Duration {
	return min(max(4*a.roundTrip, 20*time.Millisecond), a.m.cfg.NodeTimeout)
}

// firstIsBlocked reports whether a poll has found that the first place in line has to wait.
func (a *agent) firstIsBlocked() bool {
	writer, reader := a.writers.first(), a.readers.first()
	return writer != nil && writer.polled || reader != nil && reader.polled
}
