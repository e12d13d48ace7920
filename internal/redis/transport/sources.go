package transport

// This file decides which commands carry the source of their script in place of its hash.

import (
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// mustSendScriptSource reports whether a pipeline must carry an operation's full script rather than its hash. A hash needs
// a second try if the server lacks the script. For a release, the program may exit before that try. For a Resume,
// that try would come after the release of the old value, and find nothing. For a Fence or a Poll, it would
// add a round trip to a call that needs several anyway. The script of an Echo is short.
func (p *pipeline) mustSendScriptSource(op protocol.Op) bool {
	switch op {
	case protocol.OpEcho:
		return true
	case protocol.OpResume, protocol.OpFence, protocol.OpPoll:
		return !p.loadedScripts[op].Load()
	}
	return protocol.IsRelease(op) && !p.loadedScripts[op].Load()
}

func requestsNotSafeToRepeat(calls []sentCall) (requests []*protocol.Request) {
	for _, sent := range calls {
		if !wire.IsSafeToRepeat(sent.req.Op) {
			requests = append(requests, sent.req)
		}
	}
	return requests
}

// concernsAny reports whether a call has one of the requests that are never repeated, or must keep its order with one. Its
// command must find its script at the first try.
func concernsAny(calls []sentCall, neverRepeated []*protocol.Request) bool {
	for _, req := range neverRepeated {
		for _, sent := range calls {
			if sent.req == req || mustKeepOrder(sent.req, req) {
				return true
			}
		}
	}
	return false
}

// canLoadScriptFor reports whether later requests need the script of an operation too, and one server runs them all. A load
// command then sends it once, because a batch full of large scripts could outlast the node timeout. The first request cannot
// carry the script for the others, since a server that forbids its key would not cache it.
func (p *pipeline) canLoadScriptFor(op protocol.Op, later []sentCall) bool {
	hasSameOp := func(sent sentCall) bool { return sent.req.Op == op }
	return !p.keysOnManyServers && !p.serverIsUnknown && slices.ContainsFunc(later, hasSameOp)
}
