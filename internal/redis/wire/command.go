package wire

import (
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
	// occurs only without the restart guard or with a witness. The client then reads the count itself,
	// because its scripts may not be allowed to call INFO.
	HasEvicted EvictionState = "has"
)

// Encoder turns requests into commands. Call Configure before Encode. An Encoder reuses its
// memory, and is not safe for concurrent use.
type Encoder struct{ codec argumentCodec }

// Configure sets the client's and the fleet's settings, which later commands pass to the scripts.
// rules.Witness must be set only for a server whose scripts cannot call INFO.
func (e *Encoder) Configure(rules protocol.Rules, fleetMaxTTL time.Duration, eviction EvictionState) {
	space := protocol.NodeSpaceOf(&rules)
	if e.codec.namespaceWords.prefix == nil || e.codec.space != space {
		e.codec.space = space
		e.codec.namespaceWords = newNamespaceWords(space)
	}
	e.codec.rules = rules
	e.codec.evictionState = eviction
	// The field is assigned only when it changes, because storing a number in an interface allocates.
	if millis := protocol.CeilMillis(fleetMaxTTL); e.codec.fleetMaxTTLMillis != millis {
		e.codec.fleetMaxTTLMillis = millis
	}
}

// namespaceWords holds the prefix of all keys on a node, and the keys that exist once there. They are stored as
// interface values, so that writing them does not allocate.
type namespaceWords struct {
	prefix      any
	epochKey    any
	countersKey any
	identityKey any
}

func newNamespaceWords(space keyspace.NodeSpace) namespaceWords {
	return namespaceWords{
		prefix:      space.Prefix(),
		epochKey:    space.Qualify(keyspace.Epoch),
		countersKey: space.Qualify(keyspace.Counters),
		identityKey: space.Qualify(keyspace.Identity),
	}
}

// Encode returns the words of one Redis command for the requests. Pass several requests only if
// [CanShareCommand] allows it. If withSource is true, the command contains the script's source (EVAL).
// Otherwise it contains only the script's hash (EVALSHA). A request must not have changed since it was prepared.
func (e *Encoder) Encode(requests []*protocol.Request, withSource bool, receipt Receipt) []any {
	return e.Append(nil, requests, withSource, receipt)
}

// Append is like Encode, but appends the command to words.
func (e *Encoder) Append(words []any, requests []*protocol.Request, withSource bool, receipt Receipt) []any {
	first := requests[0]
	op := &operations[first.Op]
	if op.infoSection != "" {
		return append(words, "info", op.infoSection)
	}

	c := &e.codec
	variant := variantFor(&c.rules)
	script := op.script[variant]()
	if withSource {
		c.commandWords = append(c.commandWords[:0], "eval", script.source, nil)
	} else {
		c.commandWords = append(c.commandWords[:0], "evalsha", script.hashAsInterface, nil)
	}
	for _, kind := range op.keys {
		c.writeKeys(kind, requests)
	}
	c.commandWords[headerWordCount-1] = len(c.commandWords) - headerWordCount
	if op.arguments != nil {
		c.prepared = protocol.Prepared(first)
		op.arguments(c, first)
	}
	if op.argumentsPerLock != nil {
		for _, req := range requests {
			c.prepared = protocol.Prepared(req)
			op.argumentsPerLock(c, req)
		}
	}
	if variant.takesNamespace() {
		c.write(c.namespaceWords.prefix)
	}
	c.write(receipt.word())
	words = append(words, c.commandWords...)
	clear(c.commandWords)
	c.prepared = nil
	return words
}

// EncodeLoad returns a load command, which only makes the server cache the script of an operation. It is an EVAL without
// keys, so it needs no right to SCRIPT LOAD, and no ACL rule about keys can refuse it.
func (e *Encoder) EncodeLoad(op protocol.Op) []any {
	script := operations[op].script[variantFor(&e.codec.rules)]()
	return []any{"eval", script.source, 0}
}

// headerWordCount is the number of words before the keys: EVALSHA, the hash, and the number of keys.
const headerWordCount = 3

// keyKind stands for one or more of the KEYS of a script.
type keyKind uint8

const (
	// lockKeys stands for the Key of each request in the command.
	lockKeys keyKind = iota
	// entryKeys stands for the keys of an AcquireAll or an ExtendMany.
	entryKeys
	// longLockKeys stands for the keys of a CopyLongLocks or a CopyPlaceholders.
	longLockKeys
	// queueKey stands for the queue of the lock or semaphore.
	queueKey
	// guardKeys stands for the two keys keyspace.Epoch and keyspace.Counters. They are omitted if both the
	// restart guard and fencing are off, so that a whole Redis Cluster can be one node.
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
			c.writeLockKey(protocol.Prepared(req).Key)
		}
	case entryKeys:
		for _, key := range protocol.Prepared(first).All.Keys {
			c.writeLockKey(key)
		}
	case longLockKeys:
		for _, lock := range protocol.LongLocksIn(first) {
			c.writeLockKey(lock.Key)
		}
	case queueKey:
		if first.Slots > 0 {
			c.write(c.space.Qualify(keyspace.SemaphoreQueue(c.space.ToNode(keyspace.Family(first.Key)))))
		} else {
			c.write(c.space.Qualify(keyspace.Queue(c.space.ToNode(first.Key))))
		}
	case guardKeys:
		if c.rules.Guard || c.rules.Fencing {
			c.commandWords = append(c.commandWords, c.namespaceWords.epochKey, c.namespaceWords.countersKey)
		}
	case epochKey:
		c.write(c.namespaceWords.epochKey)
	case countersKey:
		c.write(c.namespaceWords.countersKey)
	case identityKey:
		c.write(c.namespaceWords.identityKey)
	}
}

// writeLockKey writes the prepared key of a lock. Only a node that renames keys needs a copy of its own.
func (c *argumentCodec) writeLockKey(key any) {
	if c.space.RenamesKeys() {
		key = c.space.ToNode(key.(string))
	}
	c.write(key)
}
