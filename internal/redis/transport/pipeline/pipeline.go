// Package pipeline turns a batch of requests into Redis commands, gives each request its part of the results, and
// selects the requests that may be resent (rules R6 and R21 in docs/internals/rules.md). It does no I/O.
//
// A batch is a slice of [Entry]. In one pass over a batch, the caller calls [Pipeline.Encode], sends the commands,
// stores their results, and calls [Pipeline.SplitResults]. If requests have failed, [AfterEncodingFailure] or
// [AfterBrokenConnection] selects the entries for another pass, and [Resend.MergeResults] updates the original batch.
package pipeline

import (
	"slices"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Entry is one request of a batch. It keeps the request together with its call and its result, so that reordering or
// merging batches cannot give a result to the wrong call.
type Entry[C any] struct {
	// Call is the caller's own record of the request. This package never inspects it.
	Call   *C
	Req    *protocol.Request
	Result wire.Result
}

// IsUnanswered reports whether the server has replied neither to the request nor to a command that it shared.
func (e *Entry[C]) IsUnanswered() bool {
	return !wire.HasResult(e.Result) && !isSharedFailure(e.Result)
}

// anyResult reports whether a condition holds for the result of any of the entries.
func anyResult[C any](entries []Entry[C], condition func(wire.Result) bool) bool {
	return slices.ContainsFunc(entries, func(entry Entry[C]) bool { return condition(entry.Result) })
}

// entryGroup holds the entries that share one command, and the receipt that the command's result must contain. It is
// empty for a load command, which only puts a script into the server's cache.
type entryGroup[C any] struct {
	entries []Entry[C]
	receipt wire.Receipt
}

// Pipeline encodes requests as commands, and splits the results of the commands into one result per request. Adjacent
// requests share a command if their script allows it. A Pipeline reuses its buffers for every pass, and is not safe for
// concurrent use.
type Pipeline[C any] struct {
	// Encoder must be configured before the first call of Encode.
	Encoder wire.Encoder
	// KeysOnManyServers is true if keys are spread over several servers, as in a Redis Cluster. Requests can then share
	// neither a command nor the loading of a script.
	KeysOnManyServers bool
	// ServerIsUnknown is true if the commands may run on different servers, as with a wrapper that hides a cluster
	// client. A command then cannot rely on an earlier command to load its script.
	ServerIsUnknown bool
	// LoadedScripts belongs to the connection on which the commands are sent. It must not be nil.
	LoadedScripts *LoadedScripts
	// ReusesWords lets each pass overwrite the command arguments (words) of the previous pass. It must be false if
	// application code sees the commands, because a hook or a custom Client may retain them.
	ReusesWords bool

	// words is the backing array of the commands if ReusesWords is set.
	words    []any
	commands [][]any
	// groups and commandResults have one element for each command.
	groups         []entryGroup[C]
	commandResults []wire.Result
	// requests is scratch space for encodeCommand.
	requests []*protocol.Request
}

// Encoding holds the options with which one pass encodes its commands. Encodings can be compared with ==.
type Encoding struct {
	// withSources gives every command the full text of its script.
	withSources bool
	// unshared gives every request a command of its own.
	unshared bool
}

// FirstEncoding returns the encoding of the first pass over a batch.
func (p *Pipeline[C]) FirstEncoding() Encoding { return Encoding{unshared: p.KeysOnManyServers} }

// NextEncoding returns the encoding for resending entries that failed with the encoding last. It adds the script
// sources after a NOSCRIPT error, and separates the requests after a shared command has failed. It returns last if no
// other encoding would help.
func NextEncoding[C any](last Encoding, entries []Entry[C]) Encoding {
	return Encoding{
		withSources: last.withSources || anyResult(entries, wire.IsUnknownScript),
		unshared:    last.unshared || anyResult(entries, isSharedFailure),
	}
}

// Encode returns the commands for the entries, and the slice in which the caller must store their results. Both are
// valid until SplitResults.
func (p *Pipeline[C]) Encode(entries []Entry[C], encoding Encoding) (commands [][]any, results []wire.Result) {
	p.commands = p.commands[:0]
	p.groups = p.groups[:0]
	var hasLoadCommand [protocol.OpCount]bool
	neverResent := requestsNotSafeToRepeat(entries)
	for len(entries) > 0 {
		first := entries[0].Req
		count := 1
		mayShare := !encoding.unshared && !isResumeWithSuccessor(entries)
		for mayShare && count < len(entries) && wire.CanShareCommand(first, entries[count].Req) && !isResumeWithSuccessor(entries[count:]) {
			count++
		}
		cannotRiskHash := p.mustSendScriptSource(entries[:count]) || includesOrAffects(entries[:count], neverResent)
		needsScript := !encoding.withSources && !hasLoadCommand[first.Op] && cannotRiskHash
		if needsScript && p.canLoadScriptFor(first.Op, entries[count:]) {
			p.add(p.Encoder.EncodeLoad(first.Op), entryGroup[C]{})
			hasLoadCommand[first.Op] = true
			needsScript = false
		}
		withSource := encoding.withSources || needsScript
		group := entryGroup[C]{entries: entries[:count], receipt: wire.NewReceipt()}
		p.add(p.encodeCommand(group, withSource), group)
		entries = entries[count:]
	}
	p.commandResults = append(p.commandResults[:0], make([]wire.Result, len(p.commands))...)
	return p.commands, p.commandResults
}

// isResumeWithSuccessor reports whether the first entry is a Resume, and a later one has the same key. That Resume needs a
// command of its own: if another key made the command fail, the release of its old value would run before the retry.
func isResumeWithSuccessor[C any](entries []Entry[C]) bool {
	hasSameKey := func(later Entry[C]) bool { return later.Req.Key == entries[0].Req.Key }
	return entries[0].Req.Op == protocol.OpResume && slices.ContainsFunc(entries[1:], hasSameKey)
}

func (p *Pipeline[C]) encodeCommand(group entryGroup[C], withSource bool) []any {
	p.requests = p.requests[:0]
	for i := range group.entries {
		p.requests = append(p.requests, group.entries[i].Req)
	}
	defer clear(p.requests)
	if !p.ReusesWords {
		return p.Encoder.Encode(p.requests, withSource, group.receipt)
	}
	start := len(p.words)
	p.words = p.Encoder.Append(p.words, p.requests, withSource, group.receipt)
	return slices.Clip(p.words[start:])
}

func (p *Pipeline[C]) add(command []any, group entryGroup[C]) {
	p.commands = append(p.commands, command)
	p.groups = append(p.groups, group)
}

// SplitResults sets the Result of each entry that was passed to Encode, updates LoadedScripts, and clears the buffers.
// A result that lacks the receipt of its command becomes [nodeerror.ErrStrayReply].
func (p *Pipeline[C]) SplitResults() {
	for i, group := range p.groups {
		if len(group.entries) == 0 {
			continue
		}
		result := p.commandResults[i]
		p.LoadedScripts.record(group.entries[0].Req.Op, result)
		group.splitResult(result)
	}
	clear(p.words)
	p.words = p.words[:0]
	clear(p.commands)
	clear(p.groups)
	clear(p.commandResults)
}

// splitResult checks the receipt in a command's result, and gives each entry its part. This is the only path from a
// client library's result to an entry, so no result can skip the check (R21).
func (g entryGroup[C]) splitResult(whole wire.Result) {
	if len(g.entries) > 1 && whole.Err != nil && nodeerror.MayConcernOneKey(whole.Err) {
		whole.Err = sharedFailure{serverErr: whole.Err}
	}
	for i := range g.entries {
		entry := &g.entries[i]
		entry.Result = g.receipt.CheckPart(whole, entry.Req, i, len(g.entries))
	}
}
