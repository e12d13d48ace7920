package broadcast

import (
	"sync"

	"github.com/quorumlock/redlock/node"
)

// forwarder passes the reply of one node on to a ReplyHandler. It is used again after that reply, whereas a closure
// would have to be allocated for each request to each node.
//
// It is only for a *node.Redis, which replies exactly once. If a user's node replied twice by mistake, the second
// reply would count as a vote in whichever broadcast has the forwarder by then.
type forwarder struct {
	handler   ReplyHandler
	nodeIndex int

	// onReply is the method forward, bound to this forwarder. It is kept because binding a method allocates.
	onReply func(node.Reply)
}

var idleForwarders sync.Pool

// forwardOnce returns a function that gives handler the reply of node i. It must not be called more than once.
func forwardOnce(handler ReplyHandler, i int) func(node.Reply) {
	f, ok := idleForwarders.Get().(*forwarder)
	if !ok {
		f = new(forwarder)
		f.onReply = f.forward
	}
	f.handler = handler
	f.nodeIndex = i
	return f.onReply
}

func (f *forwarder) forward(reply node.Reply) {
	f.handler.HandleReply(f.nodeIndex, reply)
	f.handler = nil // An idle forwarder must not keep a Locker in memory.
	idleForwarders.Put(f)
}
