package pipeline

// This file decides which commands carry the source of their script in place of its hash.

import (
	"slices"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// LoadedScripts records what a connection has shown about the script cache of its server.
type LoadedScripts struct {
	// isLoaded is true for each operation whose script has succeeded, which means that the server has cached it.
	isLoaded [protocol.OpCount]atomic.Bool
	// anyWasMissing is true once the server has answered NOSCRIPT.
	anyWasMissing atomic.Bool
}

func (s *LoadedScripts) record(op protocol.Op, result wire.Result) {
	if result.Err == nil && result.Value != nil {
		s.isLoaded[op].Store(true)
	} else if wire.IsUnknownScript(result) {
		s.isLoaded[op].Store(false)
		s.anyWasMissing.Store(true)
	}
}

// probablyHasRelease reports whether an earlier client has acquired a lock on the server, and presumably released it.
func (s *LoadedScripts) probablyHasRelease() bool {
	return s.isLoaded[protocol.OpAcquire].Load() && !s.anyWasMissing.Load()
}

// mustSendScriptSource reports whether the command that the entries share must carry its full script rather than the
// hash. A hash needs a retry if the server lacks the script. For a release, the application may exit before the retry.
// For a Resume, the retry would follow the release of the old value, and find nothing. For a Fence or a Poll, it would add
// a round trip to an operation that already needs several. The script of an Echo is short enough to send every time.
func (p *Pipeline[C]) mustSendScriptSource(entries []Entry[C]) bool {
	op := entries[0].Req.Op
	if op == protocol.OpEcho {
		return true
	}
	if p.LoadedScripts.isLoaded[op].Load() {
		return false
	}
	switch op {
	case protocol.OpResume, protocol.OpFence, protocol.OpPoll:
		return true
	case protocol.OpRelease:
		// The script would be most of what a short-lived process sends, and a caller that waits also waits for a retry.
		callerWaits := len(entries) == 1 && entries[0].Req.AllowsDirectSend
		return !callerWaits || !p.LoadedScripts.probablyHasRelease()
	}
	return protocol.IsRelease(op)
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
