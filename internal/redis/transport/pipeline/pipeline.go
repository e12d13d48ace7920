// Package pipeline turns a batch of requests into Redis commands, gives each request its part of the results, and
// selects the requests that may be sent again (R6, R21). It does no I/O.
//
// One pass over a batch is [Pipeline.Encode], the caller's round trip, and [Pipeline.SplitResults]. The type parameter
// C is the caller's record of a request, which this package never inspects.
package pipeline

import (
	"slices"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Entry is a call with what was sent for it, and the result of that. The three stay together, so that the order of
// entries and batches cannot give a result to the wrong call.
type Entry[C any] struct {
	Call   *C
	Req    *protocol.Request
	Result wire.Result
}

// sentCommand says for which entries a command was sent, and with which receipt. A load command has neither.
type sentCommand[C any] struct {
	entries []Entry[C]
	receipt wire.Receipt
}

// Pipeline turns requests into commands, and the results of those into one result for each request. Neighbouring requests
// share a command where their script allows it. Its memory is reused by every pass over a batch.
type Pipeline[C any] struct {
	Encoder wire.Encoder
	// Client decides whether commands get receipts.
	Client driver.Client
	// KeysOnManyServers says that requests can share neither a command nor a load command, as on a Redis Cluster.
	KeysOnManyServers bool
	// ServerIsUnknown says that the commands may run on different servers, as with a wrapper that hides a cluster client.
	ServerIsUnknown bool
	LoadedScripts   *LoadedScripts
	// ReusesWords says that no code of the program sees the commands. A hook or a user's Client may keep them.
	ReusesWords bool

	// words is the memory of the commands if ReusesWords is set.
	words    []any
	commands [][]any
	// sentCommands and commandResults have an element for each of the commands.
	sentCommands   []sentCommand[C]
	commandResults []wire.Result
	// requests is scratch space for encodeCommand.
	requests []*protocol.Request
}

// LoadedScripts says for each operation whether its script has succeeded on a connection, so that the server has it cached.
type LoadedScripts [protocol.OpCount]atomic.Bool

// Encoding says how a pass writes its commands.
type Encoding struct {
	// withSources gives every command the full text of its script.
	withSources bool
	// unshared gives every request a command of its own.
	unshared bool
}

// FirstEncoding returns the encoding of the first pass over a batch.
func (p *Pipeline[C]) FirstEncoding() Encoding { return Encoding{unshared: p.KeysOnManyServers} }

// NextEncoding returns an encoding that avoids the failures among the results. It equals last if no other would help.
func NextEncoding[C any](last Encoding, entries []Entry[C]) Encoding {
	return Encoding{
		withSources: last.withSources || anyResult(entries, isUnknownScript),
		unshared:    last.unshared || anyResult(entries, isSharedFailure),
	}
}

// Encode returns the commands for the entries, and the slice in which the caller must store their results. Both are
// valid until SplitResults.
func (p *Pipeline[C]) Encode(entries []Entry[C], how Encoding) (commands [][]any, results []wire.Result) {
	p.commands = p.commands[:0]
	p.sentCommands = p.sentCommands[:0]
	var hasLoadCommand [protocol.OpCount]bool
	neverRepeated := requestsNotSafeToRepeat(entries)
	for len(entries) > 0 {
		first := entries[0].Req
		count := 1
		for !how.unshared && count < len(entries) && wire.CanShareCommand(first, entries[count].Req) {
			count++
		}
		cannotRiskHash := p.mustSendScriptSource(first.Op) || concernsAny(entries[:count], neverRepeated)
		needsScript := !how.withSources && !hasLoadCommand[first.Op] && cannotRiskHash
		if needsScript && p.canLoadScriptFor(first.Op, entries[count:]) {
			p.add(p.Encoder.EncodeLoad(first.Op), sentCommand[C]{})
			hasLoadCommand[first.Op] = true
			needsScript = false
		}
		withSource := how.withSources || needsScript
		sent := sentCommand[C]{entries: entries[:count], receipt: driver.NewReceipt(p.Client)}
		p.add(p.encodeCommand(sent, withSource), sent)
		entries = entries[count:]
	}
	p.commandResults = append(p.commandResults[:0], make([]wire.Result, len(p.commands))...)
	return p.commands, p.commandResults
}

func (p *Pipeline[C]) encodeCommand(sent sentCommand[C], withSource bool) []any {
	p.requests = p.requests[:0]
	for i := range sent.entries {
		p.requests = append(p.requests, sent.entries[i].Req)
	}
	defer clear(p.requests)
	if !p.ReusesWords {
		return p.Encoder.Encode(p.requests, withSource, sent.receipt)
	}
	start := len(p.words)
	p.words = p.Encoder.Append(p.words, p.requests, withSource, sent.receipt)
	return slices.Clip(p.words[start:])
}

func (p *Pipeline[C]) add(command []any, sent sentCommand[C]) {
	p.commands = append(p.commands, command)
	p.sentCommands = append(p.sentCommands, sent)
}

// SplitResults gives each of the encoded entries its result, and empties the pipeline.
func (p *Pipeline[C]) SplitResults() {
	for i, sent := range p.sentCommands {
		if len(sent.entries) == 0 {
			continue
		}
		result := p.commandResults[i]
		isLoaded := &p.LoadedScripts[sent.entries[0].Req.Op]
		if result.Err == nil && result.Value != nil {
			isLoaded.Store(true)
		} else if isUnknownScript(result) {
			isLoaded.Store(false)
		}
		sent.splitResult(result)
	}
	clear(p.words)
	p.words = p.words[:0]
	clear(p.commands)
	clear(p.sentCommands)
	clear(p.commandResults)
}

// splitResult gives each call its part of the command's result, if that has the receipt. No result of a client library
// reaches a call in any other way (R21).
func (s sentCommand[C]) splitResult(whole wire.Result) {
	if len(s.entries) > 1 && whole.Err != nil && nodeerror.MayConcernOneKey(whole.Err) {
		whole.Err = sharedFailure{serverErr: whole.Err}
	}
	for i := range s.entries {
		sent := &s.entries[i]
		sent.Result = s.receipt.CheckPart(whole, sent.Req, i, len(s.entries))
	}
}
