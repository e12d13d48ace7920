package transport

import (
	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// The lanes of a wrapped client use the program's pool, which can spare only a few connections. Keys on a server that
// hangs would soon have them all, and the locks on healthy servers would expire. So an extension that has met silence is
// sent again over a bypass: a lane with a connection of its own, made as the client inside the wrapper would make it.
//
// A bypass may reach another server or key than the wrapper does. Three rules allow for that:
//
//   - It carries no request that sets or deletes a key.
//   - Only its grant counts, since that proves that it has found the lock's random value.
//   - It is taken only while the way through the wrapper is silent, since the program may have switched the wrapper to a
//     server that lacks that value. Such a switch stays unnoticed until that silence ends.

// mayTakeBypass reports whether a request is sent again over a bypass if it meets silence.
func (r *Router) mayTakeBypass(req *protocol.Request) bool {
	if req.Op != protocol.OpExtend || req.Repair || r.Placement() != keyspace.ByProxy {
		return false
	}
	wrapped, ok := r.client.(driver.Wrapped)
	return ok && wrapped.HasBypass()
}

// withBypassAfterSilence returns the reply callback for a request that may take a bypass.
func (r *Router) withBypassAfterSilence(req protocol.Request, onReply func(protocol.Reply)) func(protocol.Reply) {
	// The request will have used up its time for a stall, so the bypass gets only the node timeout.
	protocol.SetPatience(&req, nil)
	return func(wrappersReply protocol.Reply) {
		var bypass *shard
		if isSilence(wrappersReply.Err) {
			bypass = r.reserveBypass(&req)
		}
		if bypass == nil {
			onReply(wrappersReply)
			return
		}
		defer bypass.senders.Add(-1)
		bypass.node.Send(req, func(reply protocol.Reply) {
			if reply.Vote != quorum.Granted {
				reply = wrappersReply
			}
			onReply(reply)
		})
	}
}

// reserveBypass returns the bypass for a request, or nil. The caller must decrement its senders.
func (r *Router) reserveBypass(req *protocol.Request) *shard {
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
