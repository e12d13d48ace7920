package node

import (
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// finishBatch takes the replies to the batch in flight. results is nil if the batch was
// not sent.
func (r *Redis) finishBatch(results []Result, failed error) {
	now := time.Now()
	batch := r.flight
	r.flight = nil
	r.endWriting()
	r.writing.yes = true // the worker looks at the queue next
	for i, c := range batch {
		if results == nil || !results[i].replied() {
			c.sent = results != nil
			err, permanent := r.explain(failed)
			r.giveUp(c, err, permanent, now)
			continue
		}
		if operations[c.req.Op].infoSection != "" {
			r.finishInfo(c, results[i])
			continue
		}
		reply := c.req.reply(results[i], &r.rules)
		if reply.Vote != quorum.Unknown && r.worker.bound.Sub(c.queued) > r.timeout { // it may have voted on this for another node (R8)
			reply = Reply{Vote: quorum.Unknown, Sent: true, Err: errMoved}
		}
		if reply.Err == errNew {
			r.worker.stale = true // a new connection starts its quarantine
			if c.req.Op == watch {
				r.accept(&call{req: c.req}) // send it again at once
			}
		}
		if reply.Err == errEvicted && c.req.Op == watch {
			// Only the watcher starts this quarantine, and on the same connection. A server that
			// evicts all the time would otherwise get a new connection for every batch.
			r.accept(&call{req: r.admitRequest()})
		}
		elsewhere := reply.Err == ErrReplica || r.deposed(results[i].Err) ||
			reply.Err == errAlone && now.Sub(r.worker.since) > time.Second // this may go on for long
		if elsewhere && !r.worker.stale && r.worker.conn != nil {
			r.worker.stale, r.worker.unfit = true, true // another server may have the address by now
		}
		r.finish(c, reply, now)
	}
	if failed != nil {
		r.failure(failed)
		r.expire(now) // the socket may time out before the timer does, and what is due must not be sent
		return
	}
	r.health.misses, r.stalls, r.heard = 0, 0, now
}

// finish ends a call that the node has answered.
func (r *Redis) finish(c *call, reply Reply, now time.Time) {
	r.forget(c) // if it may set the key: what it did is known
	r.note(c.req.Op, &reply)
	if c.req.Op.releases() {
		reply = r.released(c.req, reply, now)
	}
	if c.req.Op == Vouch && reply.Vote == quorum.Granted {
		r.wanted.Store(true) // the node belongs to a fleet now, as in admit
	}
	switch op, yes := c.req.Op, reply.Vote == quorum.Granted; {
	case (op == watch || op == admit || op == Mark) && reply.Err == nil:
		r.learnFrom(reply)
	case (op == Acquire || op == AcquireAll) && yes && r.rules.Guard && c.req.TTL > r.MaxTTL():
		r.learn(c.req.TTL, true) // it was raised
	}
	if c.req.Op == watch && r.behind != nil && (reply.Behind || reply.Vote == quorum.Refused && reply.MaxTTL != 0 && reply.MaxTTL != r.MaxTTL()) {
		r.ready = append(r.ready, answer{done: func(Reply) { r.behind() }})
	}
	r.answer(c, reply)
	c.free()
}

// giveUp ends a call without an answer. If it was sent, the node may still execute it.
func (r *Redis) giveUp(c *call, err error, permanent bool, now time.Time) {
	switch {
	case c.req.Op.releases():
		r.releaseLater(c.req, c.sent)
	case !c.creates():
	case c.sent:
		c.lost = now
		r.repeatBy(now.Add(c.req.TTL))
		for value := range c.sets {
			r.acquires[value] = c
		}
	default:
		r.forget(c)
	}
	r.answer(c, Reply{Vote: quorum.Unknown, Sent: c.sent, Err: err, Permanent: permanent})
}
