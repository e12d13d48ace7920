package sim

import (
	"context"
	"os"
	"slices"
	"syscall"

	"github.com/quorumlock/redlock/node"
)

// link is one client's way to one master: a node.Client on a simulated network.
type link struct {
	w       *world
	p       *process
	m       *master
	id      uint64
	addr    string // of the first master: the one after it has the same
	weather weather
	boot    int  // of the master, when the process began
	ill     bool // something on it was lost, late, or doubled

	turns  turns
	conns  uint64   // that were made
	resets int      // connections from before them are gone
	flying []*batch // not answered yet
}

// Target implements node.Client.
func (l *link) Target() node.Target { return node.Target{Name: l.addr} }

// Closed implements node.Client.
func (l *link) Closed() bool { return false }

// Close implements node.Client.
func (l *link) Close() {}

// Connect implements node.Client.
func (l *link) Connect() node.Conn {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	l.conns++
	return &conn{l: l, number: l.conns}
}

// at plans an event of this link. tie is what it is about.
func (l *link) at(at int64, tie uint64, run func()) { l.w.at(l.slot(at), tie, run) }

// slot is the first nanosecond from at on that is this link's own.
func (l *link) slot(at int64) int64 {
	return at + int64((l.id+slots-uint64(at)%slots)%slots)
}

// cut says whether requests, or replies, vanish on the way.
func (l *link) cut(m *master, now int64, in bool) bool {
	if in {
		return m.cutIn > 0 || l.p.reach.In(m.number) || l.weather.cut(now, true)
	}
	return m.cutOut > 0 || l.p.reach.Out(m.number) || l.weather.cut(now, false)
}

// reset ends all connections, with what is out on them.
func (l *link) reset() {
	l.resets++
	for _, b := range slices.Clone(l.flying) {
		if b.conn.m != nil { // else it has not been sent yet
			b.fail(syscall.ECONNRESET)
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

// Close implements node.Conn.
func (c *conn) Close(bool) {}

// batch is a pipeline that is on its way.
type batch struct {
	conn     *conn
	commands [][]any
	resets   int    // of its link, when it was sent
	draw     uint64 // what befalls it
	tries    int    // retransmissions
	extra    bool   // a second delivery: nobody waits for its answer
	over     bool   // nobody waits any more
	done     chan outcome

	first    *batch // itself, or that of which it is the second delivery
	sentAt   int64
	recalled bool // its client was closed at that very moment: it never left
}

type outcome struct {
	answers []node.Result
	err     error
}

// Do implements node.Conn.
func (c *conn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	w, l := c.l.w, c.l
	w.mu.Lock()
	b := &batch{conn: c, commands: slices.Clone(commands), done: make(chan outcome, 1)}
	b.first = b
	l.flying = append(l.flying, b)
	if l.p.stopped {
		l.p.later = append(l.p.later, held{l, b.send})
	} else {
		b.send()
	}
	ends := w.now() + int64(w.timeout)
	if at, ok := ctx.Deadline(); ok {
		ends = min(ends, int64(at.Sub(w.start)))
	}
	// The node itself gives up at that time, and must always be the first to do so.
	w.until(l.slot(ends+2*slots), c.number, &b.over, func() { b.end(outcome{err: os.ErrDeadlineExceeded}) })
	w.mu.Unlock()

	late := ctx.Done()
	for {
		select {
		case o := <-b.done:
			copy(results, o.answers)
			return o.err
		case <-late:
			w.mu.Lock()
			if w.now() >= ends { // as above
				w.mu.Unlock()
				late = nil
				continue
			}
			l.ill, b.recalled = true, b.sentAt == w.now()
			b.leave()
			w.mu.Unlock()
			return ctx.Err()
		}
	}
}

// send puts a batch on the wire.
func (b *batch) send() {
	c, l := b.conn, b.conn.l
	now := l.w.now()
	if c.m == nil {
		c.m, c.resets = l.m, l.resets
	}
	b.resets, b.sentAt = l.resets, now
	b.draw = mix(l.w.plan.Seed, l.id, uint64(now), uint64(len(b.commands)), c.number)
	there, lost := l.weather.there(b.draw)
	switch {
	case l.p.dead || b.over:
		return // and nobody knows of it
	case lost:
		l.at(now+there, b.draw, func() {
			if !b.recalled {
				l.w.stats.Lost++
			}
		})
		return
	}
	arrives := now + there + int64(c.m.slow)
	l.at(arrives, b.draw, b.arrive)
	if after, again := l.weather.twice(b.draw); again {
		l.ill = true // what was released may come back
		second := *b
		second.extra = true
		l.at(arrives+after, b.draw, second.arrive)
	}
}

// arrive is a batch at its master.
func (b *batch) arrive() {
	c, m, l := b.conn, b.conn.m, b.conn.l
	now := l.w.now()
	switch {
	case b.first.recalled:
		return
	case l.cut(m, now, true):
		b.lose(now)
		return
	case c.resets != b.resets, c.boot != 0 && c.boot != m.boot: // a connection that is no more
		b.fail(syscall.ECONNRESET)
		return
	case m.downs > 0:
		b.fail(syscall.ECONNREFUSED)
		return
	case b.resets != l.resets && b.draw&1 == 0: // it was reset meanwhile, and what was on it arrives or not
		return
	case m.stopped:
		m.inbox = append(m.inbox, b)
		return
	}
	c.boot = m.boot
	if l.w.reached(b, false) { // and the fault that was waiting for it has begun
		b.arrive()
		return
	}
	switch {
	case b.extra:
		l.w.stats.Duplicates++
	case b.over:
		l.w.stats.Late++
	}
	answers := m.execute(b.commands)
	l.w.reached(b, true)
	if b.extra || c.boot != m.boot {
		return
	}
	if m.stopped {
		m.outbox = append(m.outbox, func() { b.reply(answers) })
		return
	}
	b.reply(answers)
}

// lose is what TCP does about a packet that was lost: it is sent again, a few times, later
// and later, also when its connection was given up long ago.
func (b *batch) lose(now int64) {
	l := b.conn.l
	if b.tries++; b.tries > 4 || b.extra {
		l.w.stats.Lost++
		return
	}
	rto := l.weather.rto
	l.at(now+rto<<(b.tries-1)+int64(mix(b.draw, uint64(b.tries))%uint64(rto)), b.draw, b.arrive)
}

// reply takes the answers back to the client.
func (b *batch) reply(answers []node.Result) {
	l := b.conn.l
	now := l.w.now()
	if l.cut(b.conn.m, now, false) || l.weather.loses(b.draw) {
		l.w.stats.Lost++
		return // it comes too late for anybody
	}
	l.at(now+l.weather.back(b.draw)+int64(b.conn.m.slow), b.draw, func() { b.hear(outcome{answers: answers}) })
}

// fail tells the client that the connection is gone, unless that is lost too.
func (b *batch) fail(why error) {
	l := b.conn.l
	l.w.stats.Refused++
	if now := l.w.now(); !b.extra && !l.cut(b.conn.m, now, false) {
		l.at(now+l.weather.back(b.draw), b.draw, func() { b.hear(outcome{err: why}) })
	}
}

// hear is what has come to the client.
func (b *batch) hear(o outcome) {
	p := b.conn.l.p
	switch {
	case p.dead:
	case p.stopped:
		p.later = append(p.later, held{b.conn.l, func() { b.hear(o) }})
	default:
		b.end(o)
	}
}

// end ends a batch, once.
func (b *batch) end(o outcome) {
	if !b.over {
		b.leave()
		b.conn.l.ill = b.conn.l.ill || o.err != nil
		b.done <- o
	}
}

func (b *batch) leave() {
	b.over = true
	l := b.conn.l
	l.flying = slices.DeleteFunc(l.flying, func(other *batch) bool { return other == b })
}
