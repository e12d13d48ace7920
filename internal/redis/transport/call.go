package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/ledger"
	"github.com/quorumlock/redlock/internal/redis/transport/pipeline"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// call is one request that a Node has queued or sent, with its state and its reply callback.
type call struct {
	// req may be shared with other nodes; see ownRequest.
	req *protocol.Request
	// handler receives the reply, with nodeIndex. It is nil once the call was answered, or if nobody wants the reply.
	handler   protocol.ReplyHandler
	nodeIndex int
	queuedAt  time.Time
	// stallDiscount is the part of the wait since queuedAt that discountStall has already accounted for.
	stallDiscount time.Duration
	// sent says that a worker has taken the call, so that the request may reach the server.
	sent bool
	// repeated says that the call was sent a second time, because its connection broke.
	repeated bool
	// waitsOutStall says that the call has outlasted its node timeout, because its request has a StallTimeout.
	waitsOutStall bool
	// cancelledBeforeSend is true if the call was cancelled and answered before it was sent. It stays in its queue
	// until a worker reaches it, because removing it from a long queue would be slow.
	cancelledBeforeSend bool
	// givenUpDuringHandshake says that the call is in flight, but was answered as unsent. The worker must leave it out.
	givenUpDuringHandshake bool
	// record is the ledger's record of this call. It is stored here so that tracking needs no allocation.
	record ledger.Acquire[call]
}

// sentCall is a call with the request that was sent for it, and the result.
type sentCall = pipeline.Entry[call]

// replyFunc lets a function be the handler of a call.
type replyFunc func(protocol.Reply)

func (f replyFunc) HandleReply(_ int, reply protocol.Reply) { f(reply) }

// maxSpareCalls limits the memory that a Node keeps after a burst of calls.
const maxSpareCalls = 512

// callPool holds empty calls. Calls are recycled to reduce garbage: one lock on five nodes needs ten of them.
// Node.mu guards it.
type callPool struct{ spare []*call }

// get returns an empty call.
func (p *callPool) get() *call {
	last := len(p.spare) - 1
	if last < 0 {
		return new(call)
	}
	c := p.spare[last]
	p.spare = p.spare[:last]
	return c
}

// recycle keeps an answered call for a later request. Nothing in the Node may refer to the call any more. So a call
// that has timed out is not recycled, because a worker may still refer to it.
func (p *callPool) recycle(c *call) {
	if len(p.spare) < maxSpareCalls {
		*c = call{}
		p.spare = append(p.spare, c)
	}
}

// ownRequest replaces the call's request by a copy that may be changed, and returns that. Once the call was sent, its
// sentCall needs that copy too, or the result is ignored.
func (c *call) ownRequest() *protocol.Request {
	c.req = new(*c.req)
	return c.req
}

// asAttempt describes a release to the ledger.
func (c *call) asAttempt() ledger.Attempt {
	// discountStall has subtracted stallDiscount from the TTL, so the sum is the TTL that was originally requested.
	placeholderEnd := c.queuedAt.Add(c.stallDiscount + protocol.ExpireOf(c.req).PlaceholderTTL)
	return ledger.Attempt{Req: c.req, PlaceholderEnd: placeholderEnd, IsSent: c.sent, IsAwaited: c.handler != nil}
}

// maySetKey reports whether the request may put its value into a key.
func (c *call) maySetKey() bool { return protocol.MaySetKey(c.req) }

// takesOrExtends reports whether the request asks for a lock, or for more time for one.
func (c *call) takesOrExtends() bool { return c.maySetKey() || protocol.IsExtension(c.req.Op) }

// isForLock reports whether the request serves to acquire or renew a lock, or to wait for one.
func (c *call) isForLock() bool {
	return c.takesOrExtends() || c.req.Op == protocol.OpPoll || c.req.Op == protocol.OpSlots
}

// firstKeyOf returns the key of a request, or that of its first entry. It returns "" if the request has no key.
func firstKeyOf(req *protocol.Request) string {
	if len(req.All) > 0 {
		return req.All[0].Key
	}
	return req.Key
}

// outcomeDecidedByOtherNodes reports whether the other nodes have decided the outcome, so that nobody needs
// the reply to this call.
func (c *call) outcomeDecidedByOtherNodes() bool {
	select {
	case <-c.req.Decided:
		return true
	default:
		return false
	}
}

// isObsoleteForce reports whether the call is a forced unlock that is decided, or whose caller has given up. Sent late,
// it could delete a lock after the caller has been told the result.
func (c *call) isObsoleteForce() bool {
	return c.req.Op == protocol.OpForce && c.outcomeDecidedByOtherNodes()
}

// travelsAlone reports whether the call's batch must be the only one in flight. A request that is not safe to repeat
// would fail behind a batch that finds the connection broken. And if the server lacks the script of a Resume, the
// release of its old value in a later batch would run before the second attempt.
func (c *call) travelsAlone() bool {
	return !wire.IsSafeToRepeat(c.req.Op) || c.req.Op == protocol.OpResume
}
