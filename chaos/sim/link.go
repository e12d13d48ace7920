package sim

import (
	"syscall"

	"github.com/quorumlock/redlock/node"
)

// link is one Locker's way to one master: a node.Client on a simulated network.
type link struct {
	n         *network
	p         *process
	ledger    *ledger // of its Locker
	m         *master
	id, first uint64 // its own, and that of its Locker's first
	weather   weather
	boot      int    // of the master, when the link was made
	ill       bool   // something on it was lost, late, doubled or out of order
	locker    string // with which the values of its Locker begin; "" before there is one

	conns  uint64   // that were made
	resets int      // connections from before them are gone
	flying []*batch // not answered yet
}

func (l *link) Target() node.Target { return node.Target{Name: l.n.addrs[l.m.number-1]} }
func (l *link) Closed() bool        { return false }
func (l *link) Close()              {}

func (l *link) Connect() node.Conn {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	l.conns++
	c := &conn{l: l, number: l.conns}
	if hasDuplexConns(l.n.plan) {
		return duplexConn{c}
	}
	return c
}

// slots is how many links can have nanoseconds of their own: whatever happens
// on a link happens at a time that is its number modulo slots.
const slots = 1024

// slot is the first nanosecond from at on that is this link's own.
func (l *link) slot(at int64) int64 { return at + int64((l.id+slots-uint64(at)%slots)%slots) }

// at plans an event of this link. tie is what it is about.
func (l *link) at(at int64, tie uint64, run func()) { l.until(at, tie, nil, run) }

// until is at, for what need not happen if void is set by then.
func (l *link) until(at int64, tie uint64, void *bool, run func()) {
	l.n.schedule(&event{l.slot(at), l.n.now(), tie, run, void})
}

// held says whether the process is stopped, and then has run happen when it continues.
func (l *link) held(run func()) bool {
	if l.p.gate == nil {
		return false
	}
	l.ill = true
	l.p.later = append(l.p.later, func(turn int) {
		l.n.mu.Lock()
		defer l.n.mu.Unlock()
		l.at(l.n.now()+int64(turn+1)*slots, uint64(turn), run)
	})
	return true
}

// cutIn says whether requests vanish on the way to a master, and cutOut whether its replies do.
func (l *link) cutIn(m *master) bool {
	return m.cuts.in+l.p.cuts[m.number].in+l.weather.cuts(l.n.now()).in > 0
}

func (l *link) cutOut(m *master) bool {
	return m.cuts.out+l.p.cuts[m.number].out+l.weather.cuts(l.n.now()).out > 0
}

// astray says whether the master cannot be heard.
func (l *link) astray() bool { return l.m.stopped || l.cutIn(l.m) || l.cutOut(l.m) }

// reset ends all connections for batches, with what is out on them.
func (l *link) reset() {
	l.resets++
	for _, b := range l.flying {
		if b.conn.m != nil { // else it has not been sent yet
			b.fail(syscall.ECONNRESET)
		}
	}
}

// hangUp ends the subscription too.
func (l *link) hangUp() {
	l.reset()
	for channel, e := range l.m.ears {
		if now := l.n.now(); e.link == l {
			delete(l.m.ears, channel)
			e.say(now+l.weather.back(uint64(now)), said{err: syscall.ECONNRESET})
		}
	}
}
