package transport

import (
	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// The lanes of a wrapped client use the program's pool, which can spare only a few connections. Keys on a server that
// hangs would soon have them all, and the locks on healthy servers would expire. So an extension first takes a bypass: a
// lane that connects as the client inside the wrapper does.
//
// A bypass may reach another server or key than the wrapper. Therefore it carries no request that sets or deletes a key,
// and only its grant counts: that proves that it has found the lock's random value.

// sendOverBypass returns false if the request gets no bypass. Otherwise it sends the request there, and after any reply
// but a grant also through the wrapper.
func (r *Router) sendOverBypass(req protocol.Request, onReply func(protocol.Reply)) bool {
	bypass := r.reserveBypass(&req)
	if bypass == nil {
		return false
	}
	defer bypass.senders.Add(-1)
	bypass.node.Send(req, func(reply protocol.Reply) {
		if reply.Vote == quorum.Granted {
			onReply(reply)
			return
		}
		r.sendToShard(req, onReply)
	})
	return true
}

// reserveBypass returns the bypass for a request, or nil. The caller must decrement its senders.
func (r *Router) reserveBypass(req *protocol.Request) *shard {
	wrapped, ok := r.client.(driver.Wrapped)
	if !ok || !wrapped.HasBypass() || req.Op != protocol.OpExtend || req.Repair {
		return nil
	}
	r.shardsMu.Lock()
	defer r.shardsMu.Unlock()
	if r.shards == nil {
		return nil
	}
	bypass := r.chooseLaneLocked(req, req.Key, bypassLane)
	if bypass != nil {
		bypass.reserveLocked(req.Key)
	}
	return bypass
}
