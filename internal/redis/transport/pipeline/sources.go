package pipeline

// This file decides which commands carry the source of their script in place of its hash.

import (
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// mustSendScriptSource reports whether a pipeline must carry an operation's full script rather than its hash. A hash
// needs a retry if the server lacks the script. For a release, the application may exit before the retry. For a Resume,
// the retry would follow the release of the old value, and find nothing. For a Fence or a Poll, it would add a round
// trip to an operation that already needs several. The script of an Echo is short enough to send every time.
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
	for _, entry := range entries {
		if !wire.IsSafeToRepeat(entry.Req.Op) {
			requests = append(requests, entry.Req)
		}
	}
	return requests
}

// includesOrAffects reports whether any entry is one of the requests that are never resent, or must keep its order with
// one of them. The command for such an entry must not fail with NOSCRIPT, because a retry is impossible or would change
// the order.
func includesOrAffects[C any](entries []Entry[C], neverResent []*protocol.Request) bool {
	for _, req := range neverResent {
		for _, entry := range entries {
			if entry.Req == req || mustKeepOrder(entry.Req, req) {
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
	hasSameOp := func(entry Entry[C]) bool { return entry.Req.Op == op }
	return !p.KeysOnManyServers && !p.ServerIsUnknown && slices.ContainsFunc(later, hasSameOp)
}
