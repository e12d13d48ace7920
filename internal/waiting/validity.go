package waiting

import (
	"time"

	"github.com/quorumlock/redlock/node"
)

// sighting ties the clock of a node to the Locker's, by the last poll that the node answered. The
// validity of a hand-over rests on it, since the waiter sent no request from which it could count.
type sighting struct {
	began    time.Time // when the poll began
	answered time.Time // when the answer arrived
	clock    uint64    // the node's time in the answer, in µs; 0 before the first answer
	holder   string    // the value that the key of a name had then
	setBack  time.Time // when an answer last showed that the node's clock was set back
}

// nextSighting returns the sighting that follows from a node's answer to a poll.
func (a *agent) nextSighting(last sighting, poll *Poll, reply node.Reply) sighting {
	next := sighting{began: poll.began, answered: a.m.now, clock: reply.Now, holder: reply.Holder, setBack: last.setBack}
	passed := poll.began.Sub(last.answered)
	if last.clock > 0 && last.until(reply.Now) < passed-a.m.clocks.tolerance(passed.Abs()) {
		next.setBack = a.m.now
	}
	return next
}

// until is the time from the sighting to another time of the node's clock.
func (s sighting) until(nodeClock uint64) time.Duration {
	return time.Duration(int64(nodeClock-s.clock)) * time.Microsecond
}

// grantedSince returns a time from which the key that a node has handed over lives for a TTL. It
// returns zero if the key may be gone already.
//
// The arrival of the message would be too late: the lock would be valid for longer than the node
// keeps the key. But the node's clock showed s.clock some time after the poll began. If the key was
// set later than that, it lives for a TTL from the poll. If it was set earlier, the difference is
// used up already. If the clock was set meanwhile, only the age of the place is certain: nobody knew
// its stem before it was created.
func (a *agent) grantedSince(s sighting, p *place, msg node.Message) time.Time {
	afterPoll := s.until(msg.At)
	if a.topic.Slots == 0 && s.clock > 0 && afterPoll < 0 && s.holder != msg.Value {
		return time.Time{} // A later poll has found another value there.
	}
	sincePoll := a.m.now.Sub(s.began)
	fromTheFuture := afterPoll > sincePoll+a.m.clocks.tolerance(sincePoll)
	wasSetBack := !s.setBack.Before(p.created)
	since := s.began.Add(min(afterPoll, 0))
	if s.clock == 0 || fromTheFuture || wasSetBack || since.Before(p.created) {
		return p.created
	}
	return since
}
