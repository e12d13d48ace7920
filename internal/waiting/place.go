package waiting

import (
	"cmp"
	"container/list"
	"time"

	"github.com/quorumlock/redlock/node"
)

// place is one call at one topic.
type place struct {
	call    *Call
	agent   *agent
	value   string
	waiter  string // its name in the queues of the nodes
	created time.Time

	element     *list.Element // in a line of the agent; nil during an attempt, while withdrawn, and after Depart
	entered     bool          // whether a poll has put it into the queues, and none is to remove it; a hand-over may have done so
	enteredWith uint64        // the ticket that the last poll gave it there
	pollsBefore int           // how many polls had begun when it came into the line
	polled      bool          // whether a majority has answered a poll that began after it came or lost a round

	// tokenFloor is the highest token that a poll found after the call had begun. The token of a
	// permit must be above it. It is valid if hasFloor is set.
	tokenFloor uint64
	hasFloor   bool

	slot          int               // of its present attempt, or wholeTopic
	prospect      prospect          // of a set
	canLeaveLater bool              // whether its departure with a grant needs no poll at once
	grants        map[string]*grant // by value: the hand-overs that were meant for it
	left          time.Time         // when its call departed
}

func (p *place) setValue(value string) {
	p.value = value
	p.waiter = node.Waiter(value, p.call.TTL)
}

// inLine reports whether the place waits for its turn.
func (p *place) inLine() bool { return p.element != nil }

// entry is the place as nodes order it.
func (p *place) entry() node.QueueEntry {
	return node.QueueEntry{Waiter: p.waiter, Ticket: p.call.ticket}
}

func (p *place) before(other *place) bool { return p.compare(other) < 0 }

func (p *place) compare(other *place) int {
	return cmp.Or(p.call.Came.Compare(other.call.Came), cmp.Compare(p.call.arrival, other.call.arrival))
}

// line is places in the order in which their calls came.
type line struct{ list list.List }

// insert tries the front and then searches from the back, since places mostly return first or arrive last.
func (l *line) insert(p *place) {
	if first := l.first(); first == nil || p.before(first) {
		p.element = l.list.PushFront(p)
		return
	}
	e := l.list.Back()
	for p.before(e.Value.(*place)) {
		e = e.Prev()
	}
	p.element = l.list.InsertAfter(p, e)
}

func (l *line) remove(p *place) {
	if p.element != nil {
		l.list.Remove(p.element)
		p.element = nil
	}
}

// first returns nil if the line is empty.
func (l *line) first() *place {
	if l.list.Len() == 0 {
		return nil
	}
	return l.list.Front().Value.(*place)
}

// all yields the places in their order. The one that it yields may be removed.
func (l *line) all(yield func(*place) bool) {
	for e := l.list.Front(); e != nil; {
		next := e.Next()
		if !yield(e.Value.(*place)) {
			return
		}
		e = next
	}
}
