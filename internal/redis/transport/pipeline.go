package transport

import (
	"slices"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// sentCall is a call with what was sent for it, and the result of that. The three stay together, so that the order of
// calls and batches cannot give a result to the wrong call.
type sentCall struct {
	call   *call
	req    *protocol.Request
	result wire.Result
}

// sentCommand says for which calls a command was sent, and with which receipt. A load command has neither.
type sentCommand struct {
	calls   []sentCall
	receipt wire.Receipt
}

// pipeline turns requests into commands, and the results of those into one result for each request. Neighbouring requests
// share a command where their script allows it. Its memory is reused by every pass over a batch.
type pipeline struct {
	encoder wire.Encoder
	// client decides whether commands get receipts.
	client driver.Client
	// keysOnManyServers says that requests can share neither a command nor a load command, as on a Redis Cluster.
	keysOnManyServers bool
	// serverIsUnknown says that the commands may run on different servers, as with a wrapper that hides a cluster client.
	serverIsUnknown bool
	loadedScripts   *loadedScripts
	// reusesWords says that no code of the program sees the commands. A hook or a user's Client may keep them.
	reusesWords bool

	// words is the memory of the commands if reusesWords is set.
	words    []any
	commands [][]any
	// sentCommands and commandResults have an element for each of the commands.
	sentCommands   []sentCommand
	commandResults []wire.Result
	// requests is scratch space for encodeCommand.
	requests []*protocol.Request
}

// loadedScripts says for each operation whether its script has succeeded on a connection, so that the server has it cached.
type loadedScripts [protocol.OpCount]atomic.Bool

// encoding says how a pass writes its commands.
type encoding struct {
	// withSources gives every command the full text of its script.
	withSources bool
	// unshared gives every request a command of its own.
	unshared bool
}

// firstEncoding returns the encoding of the first pass over a batch.
func (p *pipeline) firstEncoding() encoding { return encoding{unshared: p.keysOnManyServers} }

// encode fills p.commands, and makes room for their results.
func (p *pipeline) encode(calls []sentCall, how encoding) {
	p.commands = p.commands[:0]
	p.sentCommands = p.sentCommands[:0]
	var hasLoadCommand [protocol.OpCount]bool
	neverRepeated := requestsNotSafeToRepeat(calls)
	for len(calls) > 0 {
		first := calls[0].req
		count := 1
		for !how.unshared && count < len(calls) && wire.CanShareCommand(first, calls[count].req) {
			count++
		}
		cannotRiskHash := p.mustSendScriptSource(first.Op) || concernsAny(calls[:count], neverRepeated)
		needsScript := !how.withSources && !hasLoadCommand[first.Op] && cannotRiskHash
		if needsScript && p.canLoadScriptFor(first.Op, calls[count:]) {
			p.add(p.encoder.EncodeLoad(first.Op), sentCommand{})
			hasLoadCommand[first.Op] = true
			needsScript = false
		}
		withSource := how.withSources || needsScript
		sent := sentCommand{calls: calls[:count], receipt: upstream.NewReceipt(p.client)}
		p.add(p.encodeCommand(sent, withSource), sent)
		calls = calls[count:]
	}
	p.commandResults = append(p.commandResults[:0], make([]wire.Result, len(p.commands))...)
}

func (p *pipeline) encodeCommand(sent sentCommand, withSource bool) []any {
	p.requests = p.requests[:0]
	for i := range sent.calls {
		p.requests = append(p.requests, sent.calls[i].req)
	}
	defer clear(p.requests)
	if !p.reusesWords {
		return p.encoder.Encode(p.requests, withSource, sent.receipt)
	}
	start := len(p.words)
	p.words = p.encoder.Append(p.words, p.requests, withSource, sent.receipt)
	return slices.Clip(p.words[start:])
}

func (p *pipeline) add(command []any, sent sentCommand) {
	p.commands = append(p.commands, command)
	p.sentCommands = append(p.sentCommands, sent)
}

// splitResults gives each of the encoded calls its result, and empties the pipeline.
func (p *pipeline) splitResults() {
	for i, sent := range p.sentCommands {
		if len(sent.calls) == 0 {
			continue
		}
		result := p.commandResults[i]
		isLoaded := &p.loadedScripts[sent.calls[0].req.Op]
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
func (s sentCommand) splitResult(whole wire.Result) {
	if len(s.calls) > 1 && whole.Err != nil && nodeerror.MayConcernOneKey(whole.Err) {
		whole.Err = sharedFailure{serverErr: whole.Err}
	}
	for i := range s.calls {
		sent := &s.calls[i]
		sent.result = s.receipt.CheckPart(whole, sent.req, i, len(s.calls))
	}
}
