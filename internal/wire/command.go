package wire

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// EvictionState is what a client knows about the evictions of a node. A server with an eviction
// policy deletes keys when its memory is full, and a lock may be among them (R9).
//
// The client reads the policy when it connects, and then once a second. Only if there is a policy
// do the scripts read the count of evictions, in the same step as each grant; see evictions.lua.
// So the check costs nothing on a server with noeviction.
type EvictionState string

const (
	// NoEviction is the state of a server that has no memory limit, or the policy noeviction.
	NoEviction EvictionState = ""
	// MayEvict is the state of a server that has an eviction policy.
	MayEvict EvictionState = "may"
	// HasEvicted is the state of a server on which the client has seen an eviction count above zero. It
	// occurs only with the restart guard off. The client then reads the count itself, because its scripts
	// may not be allowed to call INFO.
	HasEvicted EvictionState = "has"
)

// Encoder turns requests into commands. Call Configure before Encode. An Encoder reuses its
// memory, and is not safe for concurrent use.
type Encoder struct{ codec argumentCodec }

// Configure sets the client's and the fleet's settings, which later commands pass to the scripts.
func (e *Encoder) Configure(rules protocol.Rules, fleetMaxTTL time.Duration, eviction EvictionState) {
	e.codec.rules = rules
	e.codec.evictionState = eviction
	// The field is assigned only when it changes, because storing a number in an interface allocates.
	if millis := protocol.CeilMillis(fleetMaxTTL); e.codec.fleetMaxTTLMillis != millis {
		e.codec.fleetMaxTTLMillis = millis
	}
}

// Encode returns the words of one Redis command for the requests. Pass several requests only if
// [CanShareCommand] allows it. If withSource is true, the command contains the script's source (EVAL).
// Otherwise it contains only the script's hash (EVALSHA).
func (e *Encoder) Encode(requests []*protocol.Request, withSource bool) []any {
	first := requests[0]
	op := &operations[first.Op]
	if op.infoSection != "" {
		return []any{"info", op.infoSection}
	}

	c := &e.codec
	if withSource {
		c.commandWords = append(c.commandWords[:0], "eval", op.script.source, nil)
	} else {
		c.commandWords = append(c.commandWords[:0], "evalsha", op.script.hashAsInterface, nil)
	}
	for _, kind := range op.keys {
		c.writeKeys(kind, requests)
	}
	c.commandWords[headerWordCount-1] = len(c.commandWords) - headerWordCount
	if op.arguments != nil {
		c.prepared = protocol.EnsurePrepared(first)
		op.arguments(c, first)
	}
	if op.argumentsPerLock != nil {
		for _, req := range requests {
			c.prepared = protocol.EnsurePrepared(req)
			op.argumentsPerLock(c, req)
		}
	}
	command := slices.Clone(c.commandWords)
	clear(c.commandWords)
	c.prepared = nil
	return command
}

// headerWordCount is the number of words before the keys: EVALSHA, the hash, and the number of keys.
const headerWordCount = 3

// keyKind stands for one or more of the KEYS of a script.
type keyKind uint8

const (
	// lockKeys stands for the Key of each request in the command.
	lockKeys keyKind = iota
	// entryKeys stands for the keys of an AcquireAll.
	entryKeys
	// queueKey stands for the queue of the lock or semaphore.
	queueKey
	// guardKeys stands for the two keys keyspace.Epoch and keyspace.Counters. They are omitted if both the
	// restart guard and fencing are off, so that a Redis Cluster can run the script.
	guardKeys
	epochKey
	countersKey
	identityKey
)

func (c *argumentCodec) writeKeys(kind keyKind, requests []*protocol.Request) {
	first := requests[0]
	switch kind {
	case lockKeys:
		for _, req := range requests {
			c.write(protocol.EnsurePrepared(req).Key)
		}
	case entryKeys:
		c.commandWords = append(c.commandWords, protocol.EnsurePrepared(first).All.Keys...)
	case queueKey:
		if first.Slots > 0 {
			c.write(keyspace.SemaphoreQueue(keyspace.Family(first.Key)))
		} else {
			c.write(keyspace.Queue(first.Key))
		}
	case guardKeys:
		if c.rules.Guard || c.rules.Fencing {
			c.commandWords = append(c.commandWords, keyspace.Epoch, keyspace.Counters)
		}
	case epochKey:
		c.write(keyspace.Epoch)
	case countersKey:
		c.write(keyspace.Counters)
	case identityKey:
		c.write(keyspace.Identity)
	}
}

// Command is one call of a script, as [ParseCommand] reads it from the wire.
type Command struct {
	// Op is the operation of all Requests.
	Op protocol.Op
	// Rules are the client's rules, as far as the script needs them.
	Rules protocol.Rules
	// Requests has more than one element only for an operation that takes several locks at once.
	Requests []protocol.Request
}

// ParseCommand is the reverse of [Encoder.Encode]. The words may be strings or numbers. ok is false
// if they are not the command of an operation.
func ParseCommand(words []any) (command Command, ok bool) {
	op, keys, args, ok := splitCommand(words)
	if !ok {
		return Command{}, false
	}
	command.Op = op
	row := &operations[op]
	shared := protocol.Request{Op: op}
	switch row.keys[0] {
	case lockKeys:
		shared.Key = wordToText(keys[0])
	case entryKeys:
		shared.All = entriesWithKeys(keys)
	}
	c := &argumentCodec{decoding: true, commandWords: args}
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

// splitCommand identifies the script that a command calls, and separates its keys from its arguments.
func splitCommand(words []any) (op protocol.Op, keys, args []any, ok bool) {
	if len(words) < headerWordCount {
		return 0, nil, nil, false
	}
	name := wordToText(words[0])
	if !strings.EqualFold(name, "evalsha") && !strings.EqualFold(name, "eval") {
		return 0, nil, nil, false
	}
	op, found := operationOfScript(wordToText(words[1]))
	keyCount := int(wordToNumber(words[2]))
	rest := words[headerWordCount:]
	if !found || keyCount < 1 || keyCount > len(rest) {
		return 0, nil, nil, false
	}
	return op, rest[:keyCount], rest[keyCount:], true
}

// entriesWithKeys returns an Entry without a value for each lock key of an AcquireAll command.
func entriesWithKeys(keys []any) []protocol.Entry {
	var entries []protocol.Entry
	for _, key := range keys {
		if key == keyspace.Epoch {
			break // The library's own keys come after the lock keys.
		}
		entries = append(entries, protocol.Entry{Key: wordToText(key)})
	}
	return entries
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
	switch command.Op {
	case protocol.OpSurvey, protocol.OpScan, protocol.OpVouch, protocol.OpSettle, protocol.OpAdmit:
		return command.Op, nil, false // These operations carry a cursor or a time in Request.Value.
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
