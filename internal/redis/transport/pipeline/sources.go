package pipeline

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
func (p *Pipeline[C]) mustSendScriptSource(op protocol.Op) bool {
	switch op {
	case protocol.OpEcho:
		return true
	case protocol.OpResume, protocol.OpFence, protocol.OpPoll:
		return !p.LoadedScripts[op].Load()
	}
	return protocol.IsRelease(op) && !p.LoadedScripts[op].Load()
}

func requestsNotSafeToRepeat[C any](entries []Entry[C]) (requests []*protocol.Request) {
	for _, sent := range entries {
		if !wire.IsSafeToRepeat(sent.Req.Op) {
			requests = append(requests, sent.Req)
		}
	}
	return requests
}

// concernsAny reports whether a call has one of the requests that are never repeated, or must keep its order with one. Its
// command must find its script at the first try.
func concernsAny[C any](entries []Entry[C], neverRepeated []*protocol.Request) bool {
	for _, req := range neverRepeated {
		for _, sent := range entries {
			if sent.Req == req || mustKeepOrder(sent.Req, req) {
				return true
			}
		}
	}
	return false
}

// canLoadScriptFor reports whether later requests need the script of an operation too, and one server runs them all. A load
// command then sends it once, because a batch full of large scripts could outlast the node timeout. The first request cannot
// carry the script for the others, since a server that forbids its key would not cache it.
func (p *Pipeline[C]) canLoadScriptFor(op protocol.Op, later []Entry[C]) bool {
	hasSameOp := func(sent Entry[C]) bool { return sent.Req.Op == op }
	return !p.KeysOnManyServers && !p.ServerIsUnknown && slices.ContainsFunc(later, hasSameOp)
}
