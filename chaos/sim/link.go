package sim

import (
	"context"
	"os"
	"slices"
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
	return &conn{l: l, number: l.conns}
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

// conn is one connection. It is opened with its first batch.
type conn struct {
	l      *link
	number uint64  // two may send at one moment
	m      *master // at its other end: not the one of its link for ever
	boot   int     // of the server there; 0 before there was an answer
	resets int     // of its link, before it was opened
}

func (c *conn) Close(bool) {}

// batch is a pipeline that is on its way.
type batch struct {
	*link
	conn     *conn
	commands [][]any
	era      int    // the resets of its link, when it was sent
	draw     uint64 // what befalls it
	tries    int    // retransmissions
	lost     bool   // for good
	extra    bool   // a second delivery: nobody waits for its answer
	over     bool   // nobody waits any more
	done     chan outcome
	sentAt   int64
	recalled *bool // its client was closed at that very moment: it never left
}

type outcome struct {
	answers []node.Result
	err     error
}

func (c *conn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	n, l := c.l.n, c.l
	if n.plan.Leases {
		for _, words := range commands {
			l.ledger.noteCommand(words)
		}
	}
	n.mu.Lock()
	b := &batch{link: l, conn: c, commands: slices.Clone(commands), done: make(chan outcome, 1), recalled: new(false)}
	if l.flying = append(l.flying, b); !l.held(b.send) {
		b.send()
	}
	ends := n.now() + int64(n.timeout)
	if at, ok := ctx.Deadline(); ok {
		ends = min(ends, int64(at.Sub(n.start)))
	}
	// The node itself gives up at that time, and must always be the first to do so.
	l.until(ends+2*slots, c.number, &b.over, func() { b.end(outcome{err: os.ErrDeadlineExceeded}) })
	n.mu.Unlock()
	defer context.AfterFunc(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !b.over && n.now() < ends { // as above
			*b.recalled = b.sentAt == n.now()
			b.end(outcome{err: ctx.Err()})
		}
	})()
	o := <-b.done
	copy(results, o.answers)
	return o.err
}

// send puts a batch on the wire.
func (b *batch) send() {
	c, now := b.conn, b.n.now()
	if c.m == nil {
		c.m, c.resets = b.m, b.resets
	}
	if b.era, b.sentAt = b.resets, now; b.p.dead() || b.over {
		return // and nobody knows of it
	}
	b.draw = mix(b.n.plan.Seed, b.id, uint64(now), uint64(len(b.commands)), c.number)
	there, lost := b.weather.there(b.draw)
	arrives := now + there + int64(c.m.slow)
	b.lost = lost
	b.at(arrives, b.draw, b.arrive)
	if after, again := b.weather.twice(b.draw); again && !lost {
		second := *b
		second.extra, b.ill = true, true // what was released may come back
		b.at(arrives+after, b.draw, second.arrive)
	}
}

// arrive is a batch at its master, unless something is in the way.
func (b *batch) arrive() {
	c, m := b.conn, b.conn.m
	switch {
	case *b.recalled:
	case b.lost, b.cutIn(m) && (b.tries == 4 || b.extra):
		b.n.seen["lost"]++
	case b.cutIn(m): // TCP sends it again, later and later, also when its connection was given up long ago
		b.tries++
		rto := b.weather.rto
		b.at(b.n.now()+rto<<(b.tries-1)+int64(mix(b.draw, uint64(b.tries))%uint64(rto)), b.draw, b.arrive)
	case c.resets != b.era, c.boot != 0 && c.boot != m.boot: // a connection that is no more
		b.fail(syscall.ECONNRESET)
	case m.downs > 0:
		b.fail(syscall.ECONNREFUSED)
	case b.era != b.resets && b.draw&1 == 0: // it was reset meanwhile, and what was on it arrives or not
	case m.stopped: // it goes on connection by connection, in no certain order of these
		m.later = append(m.later, func() { b.at(b.n.now()+int64(mix(b.draw, uint64(b.n.now()))%4096)*slots, b.draw, b.arrive) })
	default:
		b.execute()
	}
}

func (b *batch) execute() {
	c, m := b.conn, b.conn.m
	if c.boot = m.boot; b.n.reached(b, false) { // and the fault that was waiting for it has begun
		b.arrive()
		return
	}
	if b.extra {
		b.n.seen["executed twice"]++
	} else if b.over {
		b.n.seen["executed late"]++
	}
	answers := m.execute(b.commands)
	b.excusePrunedCopies()
	switch b.n.reached(b, true); {
	case b.extra || c.boot != m.boot:
	case m.stopped:
		m.later = append(m.later, func() { b.reply(answers) })
	default:
		b.reply(answers)
	}
}

// reply takes the answers back to the client.
func (b *batch) reply(answers []node.Result) {
	if b.cutOut(b.conn.m) || b.weather.loses(b.draw) {
		b.n.seen["lost"]++
		return // it comes too late for anybody
	}
	b.at(b.n.now()+b.weather.back(b.draw)+int64(b.conn.m.slow), b.draw, func() { b.hear(outcome{answers: answers}) })
}

// fail tells the client that the connection is gone, unless that is lost too.
func (b *batch) fail(why error) {
	if !b.extra && !b.cutOut(b.conn.m) {
		b.at(b.n.now()+b.weather.back(b.draw), b.draw, func() { b.hear(outcome{err: why}) })
	}
}

// hear is what has come to the client.
func (b *batch) hear(o outcome) {
	if !b.p.dead() && !b.held(func() { b.hear(o) }) {
		b.end(o)
	}
}

// end ends a batch, once.
func (b *batch) end(o outcome) {
	if !b.over {
		b.over, b.ill = true, b.ill || o.err != nil
		b.flying = slices.DeleteFunc(b.flying, func(other *batch) bool { return other == b })
		b.done <- o
	}
}
