package sim

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/node"
)

// These keys of Result.Seen count the batches that were written while an earlier one on their connection was
// unanswered.
const (
	seenFollower = "written behind an unanswered batch"
	// seenFollowedMissingScript counts the batches that were in flight when the previous batch returned NOSCRIPT.
	seenFollowedMissingScript = "followed a missing script"
	// seenFollowedBreak and seenFollowedTimeout count the batches that ended because an earlier batch failed or timed
	// out.
	seenFollowedBreak   = "followed on a broken connection"
	seenFollowedTimeout = "followed on a silent connection"
)

// conn is one connection, which is opened with its first batch. It keeps order as TCP does: the master executes the
// batches in the order in which they were written, and the client gets their outcomes in that order. So a batch or a
// reply that is delayed or lost blocks everything behind it.
type conn struct {
	link *link
	// number distinguishes the connections of a link, which may send at the same moment.
	number uint64
	// master is the server at the other end. After a failover it differs from the master of the link.
	master *master
	// boot is the master's boot number when the connection first reached it, and 0 until then.
	boot int
	// resets is how often the link had been reset when the connection was opened.
	resets int

	// unexecuted holds the written batches that the master has not executed, the oldest first. A lost batch stays in
	// the list, and so blocks all later batches permanently.
	unexecuted []*batch
	// unanswered holds the written batches for which the client still waits, the oldest first.
	unanswered []*batch
	// unread holds the surplus replies after a MixUp, which the next batch reads as if they were its own.
	unread []*trackedReply
	// failure is the first error with which a batch has ended. All later batches end with it too.
	failure error
}

// duplexConn implements node.DuplexConn. It accepts a batch while earlier batches are unanswered.
type duplexConn struct{ *conn }

// hasDuplexConns reports whether the clients of a plan may have several batches in flight. One seed in five simulates
// a client library that cannot do that.
func hasDuplexConns(p fault.Plan) bool { return mix(p.Seed, 6, 4)%5 > 0 }

func (c *conn) Close(bool) {}

func (c *conn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	return c.roundTrip(ctx, commands, results, nil)
}

func (c duplexConn) Exchange(ctx context.Context, commands [][]any, results []node.Result, onWritten func()) error {
	return c.roundTrip(ctx, commands, results, onWritten)
}

// roundTrip sends a batch and waits for its outcome. onWritten is nil if no other batch may follow meanwhile.
func (c *conn) roundTrip(ctx context.Context, commands [][]any, results []node.Result, onWritten func()) error {
	if c.link.network.plan.Leases {
		for _, words := range commands {
			c.link.ledger.recordCommand(words)
		}
	}
	b := c.begin(ctx, commands, onWritten != nil)
	defer context.AfterFunc(ctx, func() { b.cancel(ctx.Err()) })()
	if <-b.written && onWritten != nil {
		onWritten()
	}
	o := <-b.done
	copy(results, o.answers)
	return o.err
}

// begin creates a batch and writes it, possibly after a delay. Until it is written, another batch could overtake it.
func (c *conn) begin(ctx context.Context, commands [][]any, mayWriteSlowly bool) *batch {
	n, l := c.link.network, c.link
	n.mu.Lock()
	defer n.mu.Unlock()
	b := &batch{
		link: l, conn: c, commands: slices.Clone(commands), deadline: n.now() + int64(n.nodeTimeout),
		written: make(chan bool, 1), done: make(chan outcome, 1), recalled: new(false),
	}
	if at, ok := ctx.Deadline(); ok && n.plan.DefaultTimeout && n.plan.Routine {
		// The batch keeps its connection during a stall. Otherwise its lost reply would exempt the link from the check
		// for leftover keys.
		b.deadline = int64(at.Sub(n.start))
	} else if ok {
		b.deadline = min(b.deadline, int64(at.Sub(n.start)))
	}
	l.inFlight = append(l.inFlight, b)
	writeTime := l.conditions.writeTime(mix(n.plan.Seed, l.id, uint64(n.now()), c.number))
	if mayWriteSlowly && writeTime > 0 {
		l.scheduleUnless(n.now()+writeTime, c.number, &b.isFinished, b.write)
	} else {
		b.write()
	}
	b.watchDeadline()
	return b
}

// write queues a batch on its connection and sends it. If the process is stopped, that happens when it resumes.
func (b *batch) write() {
	c := b.conn
	switch {
	case b.isFinished, b.deferIfStopped(b.write):
		return
	case c.failure != nil:
		b.scheduleUnless(b.network.now()+1, c.number, &b.isFinished, func() { b.end(outcome{err: c.failure}) })
		return
	}
	b.waitsForEarlier = len(c.unanswered) > 0
	if b.waitsForEarlier {
		b.network.seen[seenFollower]++
	}
	c.unanswered = append(c.unanswered, b)
	b.send()
	b.isWritten = true
	b.written <- true
}

// watchDeadline schedules the timeout of the batch. The timeout is ignored if the batch ends first or its deadline is
// postponed.
func (b *batch) watchDeadline() {
	if b.waitsForEarlier {
		return
	}
	// The library's own timer fires at the deadline. This timeout comes slightly later, so that their order is fixed.
	at := b.deadline + 2*tickPeriod
	b.scheduleUnless(at, b.conn.number, &b.isFinished, func() {
		if !b.waitsForEarlier && b.network.now() >= b.deadline+2*tickPeriod {
			b.end(outcome{err: os.ErrDeadlineExceeded})
		}
	})
}

// cancel fails a batch whose context was cancelled, and all other unanswered batches on its connection.
func (b *batch) cancel(why error) {
	b.network.mu.Lock()
	defer b.network.mu.Unlock()
	now := b.network.now()
	isAboutToTimeOut := !b.waitsForEarlier && now >= b.deadline
	if b.isFinished || isAboutToTimeOut {
		return
	}
	for _, each := range append(slices.Clone(b.conn.unanswered), b) {
		*each.recalled = each.sentAt == now
		each.finish(outcome{err: why})
	}
}

// receive handles an outcome that has reached the client. The batch ends with it once all earlier batches have ended.
func (b *batch) receive(o outcome) {
	switch {
	case b.process.dead(), b.deferIfStopped(func() { b.receive(o) }):
	case b.waitsForEarlier:
		b.earlyOutcome = cmp.Or(b.earlyOutcome, &o)
	default:
		b.end(*cmp.Or(b.earlyOutcome, &o))
	}
}

// end finishes a batch unless it is finished already, and lets the next batch on the connection take its turn.
func (b *batch) end(o outcome) {
	if b.isFinished {
		return
	}
	c := b.conn
	if b.network.pastReplies != nil && len(o.answers) > 0 {
		o = b.mixUp(o.answers)
	}
	b.finish(o)
	if !b.isWritten || len(c.unanswered) == 0 {
		return
	}
	if slices.ContainsFunc(o.answers, isMissingScript) {
		b.network.seen[seenFollowedMissingScript]++
	}
	c.unanswered[0].takeTurn()
}

func isMissingScript(r node.Result) bool {
	return r.Err != nil && strings.HasPrefix(r.Err.Error(), "NOSCRIPT")
}

// takeTurn makes b the batch whose outcome the client reads next. If that outcome is already known, it is delivered in
// a separate event, so that the goroutines of two batches never wake together.
func (b *batch) takeTurn() {
	c, now := b.conn, b.network.now()
	b.waitsForEarlier = false
	b.deadline += now - b.sentAt
	if c.failure != nil {
		if os.IsTimeout(c.failure) {
			b.network.seen[seenFollowedTimeout]++
		} else {
			b.network.seen[seenFollowedBreak]++
		}
		b.earlyOutcome = &outcome{err: c.failure}
		b.scheduleUnless(now+1, b.hash, &b.isFinished, func() { b.end(*b.earlyOutcome) })
		return
	}
	b.watchDeadline()
	if b.earlyOutcome != nil {
		b.scheduleUnless(now+1, b.hash, &b.isFinished, func() { b.receive(*b.earlyOutcome) })
	}
}

// finish hands a batch's outcome to the goroutine that waits for it, once.
func (b *batch) finish(o outcome) {
	if b.isFinished {
		return
	}
	c := b.conn
	b.isFinished = true
	b.mayLeaveKeys = b.mayLeaveKeys || o.err != nil
	c.failure = cmp.Or(c.failure, o.err)
	isThis := func(other *batch) bool { return other == b }
	b.inFlight = slices.DeleteFunc(b.inFlight, isThis)
	c.unanswered = slices.DeleteFunc(c.unanswered, isThis)
	close(b.written)
	b.done <- o
}
