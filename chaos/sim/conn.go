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

// These keys of Result.Seen count the batches that were written while an earlier one on their connection was unanswered.
const (
	seenFollower = "written behind an unanswered batch"
	// seenFollowedMissingScript counts those that were in flight when the one before them came back with NOSCRIPT.
	seenFollowedMissingScript = "followed a missing script"
	// seenFollowedBreak and seenFollowedSilence count those that ended because an earlier one failed or timed out.
	seenFollowedBreak   = "followed on a broken connection"
	seenFollowedSilence = "followed on a silent connection"
)

// conn is one connection, which is opened with its first batch. It keeps order as TCP does: the master executes the
// batches in the order in which they were written, and the client gets their outcomes in that order. So a batch or a
// reply that is late or lost holds up all that is behind it.
type conn struct {
	l      *link
	number uint64  // two may send at one moment
	m      *master // at its other end: not the one of its link for ever
	boot   int     // of the server there; 0 before there was an answer
	resets int     // of its link, before it was opened

	// unexecuted has the written batches that the master has not executed, the oldest first. One that it will never
	// execute stays here, and so blocks the others for good.
	unexecuted []*batch
	// unanswered has the written batches for which the client still waits, the oldest first.
	unanswered []*batch
	// failure is the first error with which a batch has ended. All later batches end with it too.
	failure error
}

// duplexConn is a conn that takes a batch while earlier ones are unanswered: a node.DuplexConn.
type duplexConn struct{ *conn }

// hasDuplexConns reports whether the clients of a plan may have several batches in flight. One seed in five stands for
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
	if c.l.n.plan.Leases {
		for _, words := range commands {
			c.l.ledger.noteCommand(words)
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

// begin makes a batch, and writes it now or after a while. Until it is written, another batch could overtake it.
func (c *conn) begin(ctx context.Context, commands [][]any, mayWriteSlowly bool) *batch {
	n, l := c.l.n, c.l
	n.mu.Lock()
	defer n.mu.Unlock()
	b := &batch{
		link: l, conn: c, commands: slices.Clone(commands), deadline: n.now() + int64(n.timeout),
		written: make(chan bool, 1), done: make(chan outcome, 1), recalled: new(false),
	}
	if at, ok := ctx.Deadline(); ok {
		b.deadline = min(b.deadline, int64(at.Sub(n.start)))
	}
	l.flying = append(l.flying, b)
	writeTime := l.weather.writeTime(mix(n.plan.Seed, l.id, uint64(n.now()), c.number))
	if mayWriteSlowly && writeTime > 0 {
		l.until(n.now()+writeTime, c.number, &b.over, b.write)
	} else {
		b.write()
	}
	b.watchDeadline()
	return b
}

// write gives a batch its place on the connection, as soon as its process runs.
func (b *batch) write() {
	c := b.conn
	switch {
	case b.over, b.held(b.write):
		return
	case c.failure != nil:
		b.until(b.n.now()+1, c.number, &b.over, func() { b.end(outcome{err: c.failure}) })
		return
	}
	b.waitsForEarlier = len(c.unanswered) > 0
	if b.waitsForEarlier {
		b.n.seen[seenFollower]++
	}
	c.unanswered = append(c.unanswered, b)
	b.send()
	b.isWritten = true
	b.written <- true
}

// watchDeadline has the batch time out, unless it ends before or its deadline is postponed.
func (b *batch) watchDeadline() {
	if b.waitsForEarlier {
		return
	}
	// The node itself gives up at the deadline, and must always be the first to do so.
	at := b.deadline + 2*slots
	b.until(at, b.conn.number, &b.over, func() {
		if !b.waitsForEarlier && b.n.now() >= b.deadline+2*slots {
			b.end(outcome{err: os.ErrDeadlineExceeded})
		}
	})
}

// cancel ends a batch whose context has ended, and with it all that are unanswered on its connection.
func (b *batch) cancel(why error) {
	b.n.mu.Lock()
	defer b.n.mu.Unlock()
	now := b.n.now()
	isAboutToTimeOut := !b.waitsForEarlier && now >= b.deadline
	if b.over || isAboutToTimeOut {
		return
	}
	for _, each := range append(slices.Clone(b.conn.unanswered), b) {
		*each.recalled = each.sentAt == now
		each.finish(outcome{err: why})
	}
}

// hear is what has come to the client. The batch gets it when all earlier ones have ended.
func (b *batch) hear(o outcome) {
	switch {
	case b.p.dead(), b.held(func() { b.hear(o) }):
	case b.waitsForEarlier:
		b.early = cmp.Or(b.early, &o)
	default:
		b.end(*cmp.Or(b.early, &o))
	}
}

// end ends a batch, once, and gives the next on its connection its turn.
func (b *batch) end(o outcome) {
	if b.over {
		return
	}
	c := b.conn
	b.finish(o)
	if !b.isWritten || len(c.unanswered) == 0 {
		return
	}
	if slices.ContainsFunc(o.answers, isMissingScript) {
		b.n.seen[seenFollowedMissingScript]++
	}
	c.unanswered[0].takeTurn()
}

func isMissingScript(r node.Result) bool {
	return r.Err != nil && strings.HasPrefix(r.Err.Error(), "NOSCRIPT")
}

// takeTurn makes a batch the one whose outcome the client reads next. An outcome that is known already comes at a
// nanosecond of its own, so that the goroutines of two batches never wake together.
func (b *batch) takeTurn() {
	c, now := b.conn, b.n.now()
	b.waitsForEarlier = false
	b.deadline += now - b.sentAt
	if c.failure != nil {
		if os.IsTimeout(c.failure) {
			b.n.seen[seenFollowedSilence]++
		} else {
			b.n.seen[seenFollowedBreak]++
		}
		b.early = &outcome{err: c.failure}
		b.until(now+1, b.draw, &b.over, func() { b.end(*b.early) })
		return
	}
	b.watchDeadline()
	if b.early != nil {
		b.until(now+1, b.draw, &b.over, func() { b.hear(*b.early) })
	}
}

// finish hands a batch's outcome to the goroutine that waits for it, once.
func (b *batch) finish(o outcome) {
	if b.over {
		return
	}
	c := b.conn
	b.over = true
	b.ill = b.ill || o.err != nil
	c.failure = cmp.Or(c.failure, o.err)
	isThis := func(other *batch) bool { return other == b }
	b.flying = slices.DeleteFunc(b.flying, isThis)
	c.unanswered = slices.DeleteFunc(c.unanswered, isThis)
	close(b.written)
	b.done <- o
}
