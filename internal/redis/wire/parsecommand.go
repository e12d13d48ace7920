package wire

import (
	"strings"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Command is a script invocation decoded by [ParseCommand].
type Command struct {
	// Op is the operation shared by all Requests.
	Op protocol.Op
	// Rules contains the client settings that the script uses.
	Rules protocol.Rules
	// Requests has more than one element only for operations that apply to multiple locks.
	Requests []protocol.Request
}

// ParseCommand is the reverse of [Encoder.Encode]. The words may be strings or numbers. ok is false
// if they are not the command of an operation.
func ParseCommand(words []any) (command Command, ok bool) {
	call, ok := splitCommand(words)
	if !ok {
		return Command{}, false
	}
	op, keys := call.op, call.keys
	command.Op = op
	row := &operations[op]
	shared := protocol.Request{Op: op}
	switch row.keys[0] {
	case lockKeys:
		shared.Key = wordToText(keys[0])
	case entryKeys:
		shared.All = entriesWithKeys(keys, call.namespace)
	case longLockKeys:
		shared.Parameters = protocol.CopyLongLocks{Locks: longLocksWithKeys(keys)}
		if op == protocol.OpCopyPlaceholders {
			shared.Parameters = protocol.CopyPlaceholders{Placeholders: longLocksWithKeys(keys)}
		}
	}
	c := &argumentCodec{decoding: true, commandWords: call.args}
	c.rules.Namespace = string(call.namespace)
	if row.arguments != nil {
		row.arguments(c, &shared)
	}
	if c.ranOutOfArguments {
		return command, false
	}
	command.Rules = c.rules
	if row.argumentsPerLock == nil {
		command.Requests = []protocol.Request{shared}
		return command, true
	}
	for {
		req := shared
		row.argumentsPerLock(c, &req)
		if c.ranOutOfArguments {
			return command, len(command.Requests) > 0
		}
		if len(command.Requests) == len(keys) {
			return Command{Op: op}, false
		}
		req.Key = wordToText(keys[len(command.Requests)])
		command.Requests = append(command.Requests, req)
	}
}

// ReceiptOf returns the Receipt of a command that [ParseCommand] accepts.
func ReceiptOf(words []any) Receipt { return Receipt(wordToNumber(words[len(words)-1])) }

// ParseLoad is the reverse of [Encoder.EncodeLoad]. ok is false if the words are not a load command.
func ParseLoad(words []any) (op protocol.Op, ok bool) {
	if len(words) != headerWordCount || !strings.EqualFold(wordToText(words[0]), "eval") || wordToNumber(words[2]) != 0 {
		return 0, false
	}
	op, _, ok = operationOfScript(wordToText(words[1]))
	return op, ok
}

// scriptCall is a command that calls the script of an operation, divided into its parts.
type scriptCall struct {
	op        protocol.Op
	namespace keyspace.Namespace
	keys      []any
	// args are the arguments without the namespace and the receipt.
	args []any
}

// splitCommand identifies the script that a command calls, and separates its keys from its arguments.
func splitCommand(words []any) (call scriptCall, ok bool) {
	if len(words) <= headerWordCount {
		return scriptCall{}, false
	}
	name := wordToText(words[0])
	if !strings.EqualFold(name, "evalsha") && !strings.EqualFold(name, "eval") {
		return scriptCall{}, false
	}
	op, variant, found := operationOfScript(wordToText(words[1]))
	keyCount := int(wordToNumber(words[2]))
	rest := words[headerWordCount : len(words)-1]
	call = scriptCall{op: op}
	if variant.takesNamespace() && len(rest) > 0 {
		call.namespace = keyspace.Namespace(wordToText(rest[len(rest)-1]))
		rest = rest[:len(rest)-1]
	}
	if !found || keyCount < 1 || keyCount > len(rest) {
		return scriptCall{}, false
	}
	call.keys = rest[:keyCount]
	call.args = rest[keyCount:]
	return call, true
}

// entriesWithKeys returns an Entry without a value for each lock key of an AcquireAll command.
func entriesWithKeys(keys []any, namespace keyspace.Namespace) []protocol.Entry {
	var entries []protocol.Entry
	for _, key := range keys {
		if key == namespace.Qualify(keyspace.Epoch) {
			break // The library's own keys come after the lock keys.
		}
		entries = append(entries, protocol.Entry{Key: wordToText(key)})
	}
	return entries
}

// longLocksWithKeys returns a LongLock without a value for each key of a CopyLongLocks command but the last, which is
// the epoch.
func longLocksWithKeys(keys []any) []protocol.LongLock {
	var locks []protocol.LongLock
	for _, key := range keys[:len(keys)-1] {
		locks = append(locks, protocol.LongLock{Entry: protocol.Entry{Key: wordToText(key)}})
	}
	return locks
}

// ValuesInCommand returns the operation of a command on the wire, and the holders' values that the
// command is about. ok is false if the command is about no value.
func ValuesInCommand(words []string) (op protocol.Op, values []string, ok bool) {
	boxed := make([]any, len(words))
	for i, word := range words {
		boxed[i] = word
	}
	command, ok := ParseCommand(boxed)
	if !ok {
		return command.Op, nil, false
	}
	for _, req := range command.Requests {
		for _, entry := range req.All {
			values = append(values, entry.Value)
		}
		if req.Value != "" {
			values = append(values, req.Value)
		}
	}
	return command.Op, values, len(values) > 0
}
