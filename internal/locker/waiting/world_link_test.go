package waiting

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// link is the two connections between a Locker and a node: one for requests and their replies, and
// one for messages.
type link struct {
	w      *world
	locker *locker
	node   int

	requests, replies, messages lane

	// latency is the time that a packet takes in each direction.
	latency time.Duration
	// lag is the extra time that messages take.
	lag time.Duration
	// dropsMessages is true if messages are lost.
	dropsMessages bool
	// partitioned is true if all traffic is lost.
	partitioned bool
	// rejectsPolls is true if the node answers polls with a permanent error.
	rejectsPolls bool
	// refuses is true if the node refuses every acquire, although it reports the key as free to polls.
	refuses bool
	// behind is true if the node does not vote until it has caught up.
	behind bool
	// votesFrom is when the node's quarantine ends.
	votesFrom time.Time
	// repeats holds the releases that are sent again when the link recovers.
	repeats []protocol.Request
}

var errTimeout = errors.New("no answer")

// send simulates node.Node.Send: done is called once, and a release is repeated until it arrives.
func (conn *link) send(req protocol.Request, done func(protocol.Reply)) {
	w := conn.w
	releases := req.Op == protocol.OpRelease || req.Op == protocol.OpHandoff
	timeOut := func() { conn.reply(nodeTimeout, req, protocol.Reply{Vote: quorum.Unknown, Err: errTimeout}, done) }
	e := &event{lane: &conn.requests, link: conn, kind: requestEvent, lose: timeOut}
	if releases {
		e.kind = releaseEvent
	}
	e.describe = func() string { return fmt.Sprintf("%v of %s to node %d", req.Op, conn.locker.name, conn.node+1) }
	e.do = func() {
		switch {
		case conn.partitioned && releases:
			conn.repeats = append(conn.repeats, req)
		case conn.partitioned:
			timeOut()
		case conn.rejectsPolls && req.Op == protocol.OpPoll:
			conn.reply(conn.latency, req, protocol.Reply{Vote: quorum.Unknown, Permanent: true}, done)
		case w.now.Before(conn.votesFrom) && !releases:
			conn.reply(conn.latency, req, protocol.Reply{Vote: quorum.Unknown, Left: conn.votesFrom.Sub(w.now)}, done)
		case conn.behind && !releases:
			conn.reply(conn.latency, req, protocol.Reply{Vote: quorum.Unknown, Behind: true}, done)
		case conn.refuses && (req.Op == protocol.OpAcquire || req.Op == protocol.OpAcquireAll):
			conn.reply(conn.latency, req, protocol.Reply{Vote: quorum.Refused}, done)
		default:
			conn.reply(conn.latency, req, w.answer(conn.node, req), done)
		}
	}
	w.schedule(conn.latency, e)
}

func (conn *link) reply(after time.Duration, req protocol.Request, reply protocol.Reply, done func(protocol.Reply)) {
	if done == nil {
		return
	}
	conn.w.schedule(after, &event{
		lane: &conn.replies,
		link: conn,
		kind: replyEvent,
		do:   func() { done(reply) },
		lose: func() { conn.reply(nodeTimeout, req, protocol.Reply{Vote: quorum.Unknown, Err: errTimeout}, done) },
		describe: func() string {
			return fmt.Sprintf("reply of node %d to %v of %s", conn.node+1, req.Op, conn.locker.name)
		},
	})
}

func (conn *link) publish(msg protocol.Message) {
	lose := func() { conn.w.checker.recordLostMessage(msg) }
	if conn.dropsMessages || conn.partitioned {
		lose()
		return
	}
	conn.w.schedule(conn.latency+conn.lag, &event{
		lane:     &conn.messages,
		link:     conn,
		kind:     messageEvent,
		do:       func() { conn.locker.handleMessage(conn.node, msg) },
		lose:     lose,
		describe: func() string { return fmt.Sprintf("%q of node %d to %s", msg.Kind, conn.node+1, conn.locker.name) },
	})
}

func (conn *link) isFaulty() bool {
	return conn.partitioned || conn.dropsMessages || conn.refuses || conn.lag > 0
}

// heal ends the faults of a link.
func (conn *link) heal() {
	if conn.isFaulty() {
		conn.w.checker.recordDisturbance(severityLoss)
	}
	conn.partitioned = false
	conn.dropsMessages = false
	conn.rejectsPolls = false
	conn.behind = false
	conn.refuses = false
	conn.lag = 0
	for _, req := range conn.repeats {
		conn.send(req, nil)
	}
	conn.repeats = nil
}
