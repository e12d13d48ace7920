package sim

import (
	"syscall"

	"github.com/quorumlock/redlock/node"
)

// batch is a pipeline of commands in flight. It passes through send, arrive, execute and reply, and the network may
// delay or lose it in either direction. This file simulates the network and the master. The client's side is in
// conn.go.
type batch struct {
	*link
	conn     *conn
	commands [][]any
	// resetsAtSend is how often the link had been reset when the batch was sent.
	resetsAtSend int
	// hash determines the latency of the batch, and whether it is lost or duplicated.
	hash            uint64
	retransmissions int
	// lost is true if the batch never reaches the master.
	lost bool
	// isDuplicate is true for the second delivery of a batch, which gets no reply.
	isDuplicate bool
	// isFinished is true once the client has stopped waiting for the batch.
	isFinished bool
	done       chan outcome
	sentAt     int64
	// recalled is set if the batch was cancelled at the moment at which it was sent. It then counts as never sent.
	recalled *bool

	// written receives true when isWritten is set, and is closed when the batch is finished.
	written   chan bool
	isWritten bool
	// deadline is when the client gives up. It is postponed by the time for which waitsForEarlier is set.
	deadline int64
	// waitsForEarlier is true while an earlier batch on the connection is unanswered.
	waitsForEarlier bool
	// earlyOutcome keeps an outcome that was known before it was this batch's turn. It is nil if there is none.
	earlyOutcome *outcome
	// isBlocked is true if the batch reached its master before an earlier batch was executed.
	isBlocked bool
}

// resumeTicks is the number of ticks within which a master serves the connections that have waited during its pause.
const resumeTicks = 4096

type outcome struct {
	answers []node.Result
	err     error
}

// send puts a batch on the wire.
func (b *batch) send() {
	c := b.conn
	now := b.network.now()
	if c.master == nil {
		c.master = b.master
		c.resets = b.resets
	}
	b.resetsAtSend = b.resets
	b.sentAt = now
	if b.process.dead() {
		return // A killed process sends nothing.
	}
	b.hash = mix(b.network.plan.Seed, b.id, uint64(now), uint64(len(b.commands)), c.number)
	delay, lost := b.conditions.requestDelay(b.hash)
	b.lost = lost
	c.unexecuted = append(c.unexecuted, b)
	b.schedule(now+delay+int64(c.master.extraLatency), b.hash, b.arrive)
}

// arrive runs when a batch is due at its master. It executes the batch unless a fault or an earlier batch prevents
// that.
func (b *batch) arrive() {
	c, m := b.conn, b.conn.master
	switch {
	case *b.recalled:
	case b.lost, b.dropsRequests(m) && (b.retransmissions == 4 || b.isDuplicate):
		b.network.seen["lost"]++
	case b.dropsRequests(m):
		// TCP retransmits with exponential backoff, even if the client has long abandoned the connection.
		b.retransmissions++
		rto := b.conditions.rto
		b.schedule(b.network.now()+rto<<(b.retransmissions-1)+int64(mix(b.hash, uint64(b.retransmissions))%uint64(rto)), b.hash, b.arrive)
	case c.resets != b.resetsAtSend, c.boot != 0 && c.boot != m.boot:
		// The connection was reset before the batch was sent, or the server has restarted.
		b.fail(syscall.ECONNRESET)
	case m.downFaults > 0:
		b.fail(syscall.ECONNREFUSED)
	case b.resetsAtSend != b.resets && b.hash&1 == 0:
		// The connection was reset while the batch was in flight. Half of such batches are dropped.
	case !b.isDuplicate && c.unexecuted[0] != b:
		b.isBlocked = true
	case m.stopped:
		// When the master resumes, it serves its connections in random order.
		m.onResume = append(m.onResume, func() {
			delay := int64(mix(b.hash, uint64(b.network.now()))%resumeTicks) * tickPeriod
			b.schedule(b.network.now()+delay, b.hash, b.arrive)
		})
	default:
		b.execute()
	}
}

func (b *batch) execute() {
	c := b.conn
	m := c.master
	c.boot = m.boot
	faultHasBegun := b.network.triggerFaults(b, false)
	if faultHasBegun {
		// The fault that this batch has triggered may now prevent its execution.
		b.arrive()
		return
	}
	if b.isDuplicate {
		b.network.seen["executed twice"]++
	} else if b.isFinished {
		b.network.seen["executed late"]++
	}
	answers := m.execute(b.commands)
	b.recordCopies()
	b.recordLateRequests()
	if !b.isDuplicate {
		b.admitNext()
		b.maybeDeliverAgain()
	}
	// A fault that was waiting for the execution begins here, so it may keep the reply from leaving.
	b.network.triggerFaults(b, true)
	switch {
	case b.isDuplicate || c.boot != m.boot:
	case m.stopped:
		m.onResume = append(m.onResume, func() { b.reply(answers) })
	default:
		b.reply(answers)
	}
}

// admitNext removes an executed batch from the queue of its connection, and schedules the next batch if it was blocked.
func (b *batch) admitNext() {
	c := b.conn
	c.unexecuted = c.unexecuted[1:]
	if len(c.unexecuted) > 0 && c.unexecuted[0].isBlocked {
		next := c.unexecuted[0]
		b.schedule(b.network.now()+1, next.hash, next.arrive)
	}
}

// maybeDeliverAgain schedules a duplicate of an executed batch, at the link's rate of duplicates. Later batches may
// overtake the duplicate, as they may when a proxy repeats a request.
func (b *batch) maybeDeliverAgain() {
	after, again := b.conditions.duplicates(b.hash)
	if !again {
		return
	}
	second := *b
	second.isDuplicate = true
	// The duplicate may set a key again after its release.
	b.mayLeaveKeys = true
	b.schedule(b.network.now()+after, b.hash, second.arrive)
}

// reply sends the results to the client.
func (b *batch) reply(answers []node.Result) {
	if b.dropsReplies(b.conn.master) || b.conditions.losesReply(b.hash) {
		b.network.seen["lost"]++
		// A retransmission is not simulated, because it would arrive after the client has timed out.
		return
	}
	arrival := b.network.now() + b.conditions.replyDelay(b.hash) + int64(b.conn.master.extraLatency)
	b.schedule(arrival, b.hash, func() { b.receive(outcome{answers: answers}) })
}

// fail reports a connection error to the client, unless the master's replies are being dropped.
func (b *batch) fail(why error) {
	if !b.isDuplicate && !b.dropsReplies(b.conn.master) {
		b.schedule(b.network.now()+b.conditions.replyDelay(b.hash), b.hash, func() { b.receive(outcome{err: why}) })
	}
}
