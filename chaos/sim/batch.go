package sim

import (
	"syscall"

	"github.com/quorumlock/redlock/node"
)

// batch is a pipeline that is on its way. This file has its way to the master and back, and conn.go the client's end.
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

	// written receives true when isWritten is set, and is closed when the batch is over.
	written   chan bool
	isWritten bool
	// deadline is when the client gives up. It is postponed by the time for which waitsForEarlier is set.
	deadline int64
	// waitsForEarlier says that an earlier batch on the connection is unanswered.
	waitsForEarlier bool
	// early is the outcome that was known before the batch could have it, or nil.
	early *outcome
	// isHeldUp says that the batch has reached its master before an earlier one was executed.
	isHeldUp bool
}

type outcome struct {
	answers []node.Result
	err     error
}

// send puts a batch on the wire.
func (b *batch) send() {
	c := b.conn
	now := b.n.now()
	if c.m == nil {
		c.m = b.m
		c.resets = b.resets
	}
	b.era = b.resets
	b.sentAt = now
	if b.p.dead() {
		return // The batch of a killed process reaches nobody.
	}
	b.draw = mix(b.n.plan.Seed, b.id, uint64(now), uint64(len(b.commands)), c.number)
	there, lost := b.weather.there(b.draw)
	b.lost = lost
	c.unexecuted = append(c.unexecuted, b)
	b.at(now+there+int64(c.m.slow), b.draw, b.arrive)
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
	case !b.extra && c.unexecuted[0] != b:
		b.isHeldUp = true
	case m.stopped: // it goes on connection by connection, in no certain order of these
		m.later = append(m.later, func() { b.at(b.n.now()+int64(mix(b.draw, uint64(b.n.now()))%4096)*slots, b.draw, b.arrive) })
	default:
		b.execute()
	}
}

func (b *batch) execute() {
	c := b.conn
	m := c.m
	c.boot = m.boot
	faultHasBegun := b.n.reached(b, false)
	if faultHasBegun {
		// The fault that was waiting for this batch may now be in its way.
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
	if !b.extra {
		b.admitNext()
		b.maybeDeliverAgain()
	}
	// A fault that was waiting for the execution begins here, so it may keep the reply from leaving.
	b.n.reached(b, true)
	switch {
	case b.extra || c.boot != m.boot:
	case m.stopped:
		m.later = append(m.later, func() { b.reply(answers) })
	default:
		b.reply(answers)
	}
}

// admitNext lets the master go on to the batch behind this one, which it has executed.
func (b *batch) admitNext() {
	c := b.conn
	c.unexecuted = c.unexecuted[1:]
	if len(c.unexecuted) > 0 && c.unexecuted[0].isHeldUp {
		next := c.unexecuted[0]
		b.at(b.n.now()+1, next.draw, next.arrive)
	}
}

// maybeDeliverAgain has an executed batch arrive once more, if the weather says so. The copy keeps no order with later
// batches, like one that a proxy repeats.
func (b *batch) maybeDeliverAgain() {
	after, again := b.weather.twice(b.draw)
	if !again {
		return
	}
	second := *b
	second.extra = true
	b.ill = true // What was released may come back.
	b.at(b.n.now()+after, b.draw, second.arrive)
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
