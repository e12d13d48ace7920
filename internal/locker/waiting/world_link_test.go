package waiting

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// link is the two connections between a Locker and a node: one for requests and their replies, and
// one for messages.
type link struct {
	w      *world
	locker *locker
	node   int

	requests, replies, messages lane

	// distance is the time that a packet takes in each direction.
	distance time.Duration
	// lag is the extra time that messages take.
	lag time.Duration
	// deaf is true if messages are lost.
	deaf bool
	// cut is true if all traffic is lost.
	cut bool
	// broken is true if the node answers polls with a permanent error.
	broken bool
	// refuses is true if the node refuses every acquire, although it reports the key as free to polls.
	refuses bool
	// behind is true if the node does not vote until it has caught up.
	behind bool
	// votesFrom is when the node's quarantine ends.
	votesFrom time.Time
	// repeats holds the releases that are sent again when the link is mended.
	repeats []node.Request
}

var errTimeout = errors.New("no answer")

// send simulates node.Node.Send: done is called once, and a release is repeated until it arrives.
func (k *link) send(req node.Request, done func(node.Reply)) {
	w := k.w
	releases := req.Op == node.Release || req.Op == node.Pass
	timeOut := func() { k.reply(nodeTimeout, req, node.Reply{Vote: quorum.Unknown, Err: errTimeout}, done) }
	e := &event{lane: &k.requests, link: k, kind: requestEvent, lose: timeOut}
	if releases {
		e.kind = releaseEvent
	}
	e.what = func() string { return fmt.Sprintf("%v of %s to node %d", req.Op, k.locker.name, k.node+1) }
	e.do = func() {
		switch {
		case k.cut && releases:
			k.repeats = append(k.repeats, req)
		case k.cut:
			timeOut()
		case k.broken && req.Op == node.Poll:
			k.reply(k.distance, req, node.Reply{Vote: quorum.Unknown, Permanent: true}, done)
		case w.now.Before(k.votesFrom) && !releases:
			k.reply(k.distance, req, node.Reply{Vote: quorum.Unknown, Left: k.votesFrom.Sub(w.now)}, done)
		case k.behind && !releases:
			k.reply(k.distance, req, node.Reply{Vote: quorum.Unknown, Behind: true}, done)
		case k.refuses && (req.Op == node.Acquire || req.Op == node.AcquireAll):
			k.reply(k.distance, req, node.Reply{Vote: quorum.Refused}, done)
		default:
			k.reply(k.distance, req, w.answer(k.node, req), done)
		}
	}
	w.plan(k.distance, e)
}

func (k *link) reply(after time.Duration, req node.Request, reply node.Reply, done func(node.Reply)) {
	if done == nil {
		return
	}
	k.w.plan(after, &event{
		lane: &k.replies,
		link: k,
		kind: replyEvent,
		do:   func() { done(reply) },
		lose: func() { k.reply(nodeTimeout, req, node.Reply{Vote: quorum.Unknown, Err: errTimeout}, done) },
		what: func() string { return fmt.Sprintf("reply of node %d to %v of %s", k.node+1, req.Op, k.locker.name) },
	})
}

func (k *link) publish(msg node.Message) {
	lose := func() { k.w.judge.lostMessage(msg) }
	if k.deaf || k.cut {
		lose()
		return
	}
	k.w.plan(k.distance+k.lag, &event{
		lane: &k.messages,
		link: k,
		kind: messageEvent,
		do:   func() { k.locker.handleMessage(k.node, msg) },
		lose: lose,
		what: func() string { return fmt.Sprintf("%q of node %d to %s", msg.Kind, k.node+1, k.locker.name) },
	})
}

func (k *link) isFaulty() bool { return k.cut || k.deaf || k.refuses || k.lag > 0 }

// mend ends the faults of a link.
func (k *link) mend() {
	if k.isFaulty() {
		k.w.judge.disturbed(loses)
	}
	k.cut = false
	k.deaf = false
	k.broken = false
	k.behind = false
	k.refuses = false
	k.lag = 0
	for _, req := range k.repeats {
		k.send(req, nil)
	}
	k.repeats = nil
}
